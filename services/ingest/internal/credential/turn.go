package credential

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// runnerTTL is so long that a runner credential ends only by revocation.
	runnerTTL = 100 * 365 * 24 * time.Hour

	// Index: credentials_pkey.
	sqlInsertForAgent = `
INSERT INTO ingest.credentials (community_id, issuer, id, secret_hash, name, scopes, channel_ids, expires_at, parent)
VALUES ($1, $2, $3, $4, $5, $6, $7, now() + $8::interval, nullif($9, ''))`
)

// audienceChannels returns a query for the channels that an agent may read while it answers in a thread's
// channel (P16). The thread's own channel comes first. The others are the agent's open channels that all of the
// thread's readers can read. No other private channel qualifies, because member lists change while a reply lasts.
//
// An open channel is read by everybody but guests, so it matters only whether those are members. Members who
// are banned count as readers, because a ban can end.
//
// Indexes: channels_pkey, channel_members_pubkey, channel_members_pkey, community_members_pkey.
func audienceChannels(community, agent, thread string) string {
	return `
WITH guests AS MATERIALIZED (
    SELECT m.pubkey FROM ingest.channel_members m
    WHERE m.community_id = ` + community + ` AND m.channel_id = ` + thread + `
        AND ` + access.Guest(community, "m.pubkey") + `)
SELECT other.id, other.h FROM ingest.channels own
CROSS JOIN LATERAL (
    SELECT channel_id FROM ingest.channel_members
    WHERE community_id = ` + community + ` AND pubkey = ` + agent + ` OFFSET 0) AS joined
CROSS JOIN LATERAL (
    SELECT * FROM ingest.channels WHERE community_id = ` + community + ` AND id = joined.channel_id OFFSET 0) AS other
WHERE own.community_id = ` + community + ` AND own.id = ` + thread + `
    AND ` + access.InChannel(community, "own.id", agent) + `
    AND (other.id = own.id OR other.visibility = 'open' AND NOT EXISTS (
        SELECT FROM guests WHERE NOT ` + access.InChannel(community, "other.id", "guests.pubkey") + ` OFFSET 0))
ORDER BY other.id <> own.id, other.id`
}

var (
	sqlAudienceChannels = `
SELECT coalesce(array_agg(id), '{}'), coalesce(array_agg(h), '{}')
FROM (` + audienceChannels("$1", "$2", "$3") + ` LIMIT $4) AS q`

	// A credential never gains a channel, so that the harness knows all that a session may have read.
	// Indexes: credentials_pkey, turns_id.
	sqlTurnChannels = `
SELECT ARRAY(SELECT h FROM (` + audienceChannels("$1", "turn.agent", "turn.channel_id") + `) AS q
    WHERE q.id = ANY (t.channel_ids)), cardinality(t.channel_ids)
FROM ingest.credentials t
JOIN ingest.turns turn ON turn.community_id = $1 AND turn.id = $2 AND turn.agent = t.issuer AND turn.state = 'open'
WHERE t.community_id = $1 AND t.id = $2 AND t.expires_at > now()`

	// Looks for a file in $3 that an event by $2 would share, although credential $4 with channels $5 cannot
	// read it. $6 is true if the event has attachments.
	sqlSharesHiddenFile = `
SELECT EXISTS (SELECT FROM unnest($3::bytea[]) AS q (hash)
    WHERE (` + access.UploadedFile("$1", "q.hash", "$2") + `
        OR $6 AND ` + access.ChannelFile("$1", "q.hash") + ` AND ` + access.ReadsFile("$1", "q.hash", "$2") + `)
    AND NOT ` + access.ReadsFileIn("$1", "q.hash", "$2", "$4", "$5::text[]") + `)`
)

// sqlPartner returns the asker of turn $2 if the turn is in a conversation of two, and NULL otherwise. Read
// positions are private, so no turn with another reader sees them.
var sqlPartner = stmt.Query2[tenant.ID, string, []byte](`
SELECT (SELECT t.asker FROM ingest.turns t JOIN ingest.channels ch ON ch.community_id = $1 AND ch.id = t.channel_id
    WHERE t.community_id = $1 AND t.id = $2 AND ch.type = 'dm' AND NOT EXISTS (SELECT FROM ingest.channel_members m
        WHERE m.community_id = $1 AND m.channel_id = t.channel_id AND m.pubkey NOT IN (t.asker, t.agent)))`,
	stmt.Uses("channel_members_pkey"))

var errHiddenFile = fault.New(fault.Invalid,
	"this credential can share only the files that it uploaded, and those that are attached in its channels")

// ErrLostChannel means that a turn may no longer read one of its channels. The turn must then write nothing,
// because the model could repeat what it has already read there.
var ErrLostChannel = fault.Wrap(fault.AuthRequired, "the turn has lost access to a channel", errEnded).
	WithCode(errcode.CredentialEnded)

// TurnChannels returns the channels that a turn's credential can read, which are never none. It returns
// ErrLostChannel, or another error with the code credential_ended if the turn is not running.
func TurnChannels(ctx context.Context, r txn.Reader, id string) (channels []string, err error) {
	var granted int
	switch err := r.Conn.QueryRow(ctx, sqlTurnChannels, r.Community, id).Scan(&channels, &granted); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, errEnded
	case err != nil:
		return nil, err
	case len(channels) == 0, len(channels) < granted:
		return nil, ErrLostChannel
	}
	return channels, nil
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
	var hidden bool
	err := r.Conn.QueryRow(ctx, sqlSharesHiddenFile,
		r.Community, t.Issuer[:], hashes, t.ID, t.Channels, ev.Tags.Count("imeta") > 0).Scan(&hidden)
	if err == nil && hidden {
		return errHiddenFile
	}
	return err
}

// StartTurn returns a credential, with its secret, for an agent that answers in the channel with the given
// database key. runner is the ID of its parent. It has no ID if the agent is not in that channel.
func StartTurn(ctx context.Context, tx *txn.Tx, agent nostr.PubKey, runner string, thread int64) (api.Token, error) {
	t := api.Token{Name: "turn", Issuer: agent, Parent: runner}
	t.Scopes = []string{
		api.ScopeTurn, api.ScopeMessagesRead, api.ScopeMessagesWrite, api.ScopeFilesRead, api.ScopeFilesWrite,
		api.ScopeReposRead, api.ScopeReposWrite,
	}
	if _, err := usable(ctx, tx.Reader, runner); err != nil {
		return t, err
	}
	var keys []int64
	err := tx.Conn.QueryRow(ctx, sqlAudienceChannels, tx.Community, agent[:], thread, api.MaxTokenChannels).
		Scan(&keys, &t.Channels)
	if err != nil || len(keys) == 0 {
		return t, err
	}
	return insertForAgent(ctx, tx, t, keys, api.TurnLease)
}

// ReplaceRunner revokes a hosted agent's credentials, and returns the secret of a new runner credential. If
// tx.Actor, its owner, has a session, revoking that session revokes the agent.
func ReplaceRunner(ctx context.Context, tx *txn.Tx, agent nostr.PubKey, session string) (string, error) {
	if session != "" {
		if err := recordAgent(ctx, tx, session, agent); err != nil {
			return "", err
		}
	}
	if err := Revoke(ctx, tx, agent, Selection{}); err != nil {
		return "", err
	}
	t := api.Token{Name: "runner", Issuer: agent, Grant: api.Grant{Scopes: []string{api.ScopeAgent}}}
	t, err := insertForAgent(ctx, tx, t, []int64{}, runnerTTL)
	tx.Audit(audit.TokenCreated, object(t.ID).With("scopes", api.ScopeAgent).With("agent", agent.String()))
	return t.Secret, err
}

func insertForAgent(
	ctx context.Context, tx *txn.Tx, t api.Token, channels []int64, ttl time.Duration,
) (api.Token, error) {
	t.Secret = api.TokenPrefix + rand.Text()
	var hash []byte
	t.ID, hash = digest(t.Secret)
	return t, tx.Exec(ctx, "store agent's credential", sqlInsertForAgent,
		tx.Community, t.Issuer[:], t.ID, hash, t.Name, t.Scopes, channels, ttl, t.Parent)
}

// Modify calls fn under the community lock, unless the caller's session has ended.
func (s *Server) Modify(ctx context.Context, c httpapi.Caller, fn func(*txn.Tx) error) error {
	return s.modify(ctx, c, fn)
}
