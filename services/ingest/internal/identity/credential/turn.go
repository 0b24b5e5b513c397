package credential

import (
	"context"
	"errors"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// runnerTTL is so long that a runner credential ends only by revocation.
const runnerTTL = 100 * 365 * day

// Guests returns a query for the keys of the community's guests in the channel with the given surrogate key.
func Guests(community, channel string) string {
	return `
    SELECT m.pubkey FROM ingest.channel_members m
    WHERE m.community_id = ` + community + ` AND m.channel_id = ` + channel + `
        AND ` + access.Guest(community, "m.pubkey")
}

// audienceChannels returns a query for the channels that an agent may read while it answers in a thread's
// channel (P16). The thread's own channel comes first. The others are the agent's open channels that all of the
// thread's readers can read. No other private channel qualifies, because member lists change while a reply lasts.
//
// An open channel is read by everybody but guests, so it matters only whether those are members. Members who
// are banned count as readers, because a ban can end.
func audienceChannels(community, agent, thread string) string {
	return `
WITH guests AS MATERIALIZED (` + Guests(community, thread) + `)
SELECT other.id, other.h FROM ingest.channels own
CROSS JOIN LATERAL (
    SELECT channel_id FROM ingest.channel_members
    WHERE community_id = ` + community + ` AND pubkey = ` + agent + ` OFFSET 0) AS joined
CROSS JOIN ingest.channels_by_id(` + community + `, joined.channel_id) AS other
WHERE own.community_id = ` + community + ` AND own.id = ` + thread + `
    AND ` + access.PostingMember(community, "own.id", agent) + `
    AND (other.id = own.id OR other.visibility = 'open' AND NOT EXISTS (
        SELECT FROM guests WHERE NOT ` + access.InChannel(community, "other.id", "guests.pubkey") + `))
ORDER BY other.id <> own.id, other.id`
}

// MayAsk returns a SQL condition that is true if agent, the alias of a row of ingest.hosted_agents, may work for the
// key asker in the channel with the given surrogate key. A person who has left the channel no longer limits what the
// turn reads, but could return for the reply. One who may no longer post there must not post through the agent.
func MayAsk(community, agent, channel, asker string) string {
	return `(` + access.MayPrompt(community, agent, asker) + ` AND NOT EXISTS (
        SELECT FROM ingest.channels_by_id(` + community + `, ` + channel + `) AS asked_in
        WHERE NOT ` + access.Posts(community, "asked_in", asker) + `))`
}

// KeepsAsker returns a SQL condition that is true if [MayAsk] still holds for turn, the alias of a row of
// ingest.turns.
func KeepsAsker(community, turn string) string {
	return `EXISTS (SELECT FROM ingest.hosted_agents_by_pubkey(` + community + `, ` + turn + `.agent) AS asked
    WHERE ` + MayAsk(community, "asked", turn+".channel_id", turn+".asker") + `)`
}

// keepsRepositories is true if all readers of the thread may still clone each repository that the row turn of
// ingest.turns began with, in community $1. That includes those on a Git host.
var keepsRepositories = `NOT EXISTS (SELECT FROM unnest(turn.repositories) AS granted (name) WHERE (
    SELECT r.orphaned_at IS NULL AND r.channel_id = ANY (turn.channel_ids)
        AND media.readers_may_clone($1, r.channel_id, turn.channel_id)
    FROM media.repositories r WHERE r.community_id = $1 AND r.name = granted.name) IS NOT TRUE)
    AND (turn.fingerprint IS NULL OR EXISTS (SELECT FROM ingest.channels_by_id($1, turn.channel_id) AS own
        WHERE ` + access.Fingerprint("own") + ` = turn.fingerprint AND media.readers_may_clone($1, own.id, own.id)))`

var sqlKeepsSources = stmt.Query2[tenant.ID, string, bool](`
SELECT turn.channel_ids <@ ARRAY(SELECT id FROM (`+audienceChannels("$1", "turn.agent", "turn.channel_id")+`) AS q)
    AND `+keepsRepositories+`
FROM ingest.turns turn WHERE turn.community_id = $1 AND turn.id = $2`,
	stmt.Uses("channel_members_pubkey", "channel_members_pkey"))

type audienceRow struct {
	IDs      []int64
	Channels []string
}

var sqlAudienceChannels = stmt.Query3[tenant.ID, nostr.PubKey, int64, audienceRow](`
SELECT coalesce(array_agg(id), '{}') AS ids, coalesce(array_agg(h), '{}') AS channels
FROM (`+audienceChannels("$1", "$2", "$3")+` LIMIT `+strconv.Itoa(api.MaxTokenChannels)+`) AS q`,
	stmt.Uses("channel_members_pubkey", "channel_members_pkey"))

type turnRow struct {
	// Channels are those that the turn can still read, and Granted is the number that it began with.
	Channels []string
	Granted  int
	// Clones is false if the turn has lost a repository, and Asked if its asker may no longer prompt it.
	Clones, Asked bool
	// Origin is that of the prompt.
	Origin origin.Origin
	// Asker and Person are as in api.Turn.
	Asker, Person nostr.PubKey
}

// A credential never gains a channel, so that the harness knows all that a session may have read.
var sqlTurnChannels = stmt.Query2[tenant.ID, string, turnRow](`
SELECT ARRAY(SELECT h FROM (`+audienceChannels("$1", "turn.agent", "turn.channel_id")+`) AS q
    WHERE q.id = ANY (t.channel_ids)) AS channels, cardinality(t.channel_ids) AS granted, turn.origin, turn.asker,
    coalesce(turn.person, turn.asker) AS person, `+keepsRepositories+` AS clones, `+KeepsAsker("$1", "turn")+` AS asked
FROM ingest.credentials t
JOIN ingest.turns turn ON turn.community_id = $1 AND turn.id = $2 AND turn.agent IS NOT DISTINCT FROM t.issuer
    AND turn.state = 'open'
WHERE t.community_id = $1 AND t.id = $2 AND t.expires_at > now()`,
	stmt.Uses("channel_members_pubkey", "channel_members_pkey"))

type fileArgs struct {
	api.Token
	Community tenant.ID
	Hashes    [][]byte
	Attaches  bool
}

// sqlSharesHiddenFile looks for a file that the issuer's event would share, although the credential cannot read it.
var sqlSharesHiddenFile = stmt.Query[fileArgs, bool](`
SELECT EXISTS (SELECT FROM unnest(@hashes::bytea[]) AS q (hash)
    WHERE ({{uploaded}} OR @attaches AND {{confined}} AND {{issuerReads}}) AND NOT {{credentialReads}})`,
	stmt.Fragments(map[string]any{
		"uploaded":        access.UploadedFile("@community", "q.hash", "@issuer"),
		"confined":        access.ChannelFile("@community", "q.hash"),
		"issuerReads":     access.ReadsFile("@community", "q.hash", "@issuer"),
		"credentialReads": access.ReadsFileIn("@community", "q.hash", "@issuer", "@id", "@channels::text[]"),
	}), stmt.Uses("uploads_pkey"))

// sqlPartner returns the asker of turn $2 if the turn is in a conversation of two, and NULL otherwise. Read
// positions are private, so no turn with another reader sees them.
var sqlPartner = stmt.Query2[tenant.ID, string, []byte](`
SELECT (SELECT t.asker FROM ingest.turns t
    CROSS JOIN ingest.channels_by_id($1, t.channel_id) AS ch
    WHERE t.community_id = $1 AND t.id = $2 AND ch.type = 'dm' AND NOT EXISTS (SELECT FROM ingest.channel_members m
        WHERE m.community_id = $1 AND m.channel_id = t.channel_id AND array_position(ARRAY[t.asker, t.agent],
            m.pubkey) IS NULL OFFSET 0))`,
	stmt.Uses("channel_members_pkey"))

var errHiddenFile = fault.New(fault.Invalid,
	"this credential can share only the files that it uploaded, and those that it can read in its channels")

// ErrLostChannel means that a turn may no longer read one of its channels or repositories, or that its asker
// has lost access. The turn must then write nothing, because the model could repeat what it has already read.
var ErrLostChannel = fault.Wrap(fault.AuthRequired, "the turn has lost access to a channel", ErrEnded).
	WithCode(errcode.CredentialEnded)

// TurnChannels returns the channels that a turn's credential can read. The list is never empty. It returns
// ErrLostChannel, or another error with the code credential_ended if the turn is not running.
func TurnChannels(ctx context.Context, r txn.Reader, id string) ([]string, error) {
	turn, err := readTurn(ctx, r, id)
	return turn.Channels, err
}

func readTurn(ctx context.Context, r txn.Reader, id string) (turnRow, error) {
	turn, err := sqlTurnChannels(r.Community, id).One(ctx, r.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return turnRow{}, ErrEnded
	case err != nil:
		return turnRow{}, err
	case len(turn.Channels) == 0, len(turn.Channels) < turn.Granted, !turn.Clones, !turn.Asked:
		return turnRow{}, ErrLostChannel
	}
	return turn, nil
}

// KeepsSources reports whether the readers of a turn's thread may still read all that its latest attempt could. That
// attempt has the given ID, and need not be running.
func KeepsSources(ctx context.Context, r txn.Reader, id string) (bool, error) {
	keeps, err := sqlKeepsSources(r.Community, id).One(ctx, r.Conn)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	return keeps, err
}

// TurnOrigin returns the origin of what an agent writes in the turn with the given ID. prompt is the origin of the
// message that it answers.
func TurnOrigin(prompt origin.Origin, id string, asker, agent nostr.PubKey) origin.Origin {
	return prompt.Then(origin.Step{Means: origin.Agent, Credential: id, Person: asker, Instance: agent.String()})
}

// CheckFiles rejects an event that would share a file from beyond the channels of credential t.
func CheckFiles(ctx context.Context, r txn.Reader, t api.Token, ev *nostr.Event) error {
	var hashes [][]byte
	for hash := range policy.MentionedFiles(ev) {
		hashes = append(hashes, hash[:])
	}
	if len(hashes) == 0 || !t.LimitsChannels() {
		return nil
	}
	args := fileArgs{Token: t, Community: r.Community, Hashes: hashes, Attaches: ev.Tags.Count("imeta") > 0}
	hidden, err := sqlSharesHiddenFile(args).One(ctx, r.Conn)
	if err == nil && hidden {
		return errHiddenFile
	}
	return err
}

// StartTurn returns a credential, with its secret, for an agent that answers in the channel with the given
// database key. runner is the ID of its parent. It has no ID if the agent is not in that channel.
func StartTurn(ctx context.Context, tx *txn.Tx, agent nostr.PubKey, runner string, thread int64) (api.Token, error) {
	t := api.Token{Kind: api.TurnCredential, Name: "turn", Issuer: agent, Parent: runner}
	t.Scopes = []string{
		api.ScopeTurn, api.ScopeMessagesRead, api.ScopeMessagesWrite, api.ScopeFilesRead, api.ScopeFilesWrite,
		api.ScopeReposRead, api.ScopeReposWrite,
	}
	if _, err := Usable(ctx, tx.Reader, runner); err != nil {
		return t, err
	}
	audience, err := sqlAudienceChannels(tx.Community, agent, thread).One(ctx, tx.Conn)
	if err != nil || len(audience.IDs) == 0 {
		return t, err
	}
	t, err = insert(ctx, tx, t, audience.IDs, api.TurnLease, Session{})
	t.Channels = audience.Channels // with the thread's own first
	return t, err
}

// ReplaceRunner revokes a hosted agent's credentials, and returns the secret of a new runner credential. If
// tx.Actor, its owner, has a session, revoking that session revokes the agent.
func ReplaceRunner(ctx context.Context, tx *txn.Tx, agent nostr.PubKey, session string) (string, error) {
	if err := RecordAgent(ctx, tx, session, agent); err != nil {
		return "", err
	}
	if err := Revoke(ctx, tx, agent, Selection{}); err != nil {
		return "", err
	}
	t := api.Token{Kind: api.RunnerCredential, Name: "runner", Issuer: agent}
	t.Scopes = []string{api.ScopeAgent}
	t, err := insert(ctx, tx, t, []int64{}, runnerTTL, Session{})
	tx.Audit(audit.TokenCreated, object(t.ID).With("scopes", api.ScopeAgent).With("agent", agent.String()))
	return t.Secret, err
}
