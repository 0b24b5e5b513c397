package agents

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/mention"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/origin"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/ingest/internal/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// scanPage is the number of log positions that one step searches for prompts.
	scanPage = 250

	// Indexes: prompt_cursors_pkey, heads_pkey.
	sqlScanRange = `
SELECT c.seq, least(h.seq, c.seq + $2) FROM ingest.prompt_cursors c JOIN commitlog.heads h USING (community_id)
WHERE c.community_id = $1`

	// Returns the messages after position $2, up to $3. A hosted agent's own messages prompt others only through
	// handOff. Clients with flat threads always reply to the root, so such a reply also answers the one before it.
	// If agents have an unfinished turn for its author in the thread, it answers those agents instead.
	// Indexes: events_pkey, events_id, hosted_agents_pkey, channels_pkey, channel_members_pkey, replies_pkey,
	// replies_newest.
	sqlMessages = `
SELECT e.body, coalesce(e.origin, ''), e.channel_id, coalesce(r.root_id, e.id),
    EXISTS (SELECT FROM ingest.relay_keys k WHERE k.pubkey = e.pubkey),
    ARRAY(SELECT pubkey FROM ingest.channel_members WHERE community_id = $1 AND channel_id = e.channel_id
        AND (SELECT type = 'dm' FROM ingest.channels WHERE community_id = $1 AND id = e.channel_id)),
    coalesce((
        SELECT array_agg(agent) FROM ingest.turns t WHERE r.root_id IS NOT NULL AND t.channel_id = e.channel_id
            AND t.community_id = $1 AND t.state = 'open' AND t.thread = r.root_id AND t.asker = e.pubkey
            AND t.template = ''
    ), ARRAY(SELECT pubkey FROM ingest.events WHERE community_id = $1 AND id = r.parent_id
        UNION ALL (
            SELECT recent.pubkey FROM (
                SELECT id, pubkey FROM ingest.replies
                WHERE community_id = $1 AND root_id = r.root_id AND r.parent_id = r.root_id
                ORDER BY created_at DESC LIMIT 10) AS recent
            CROSS JOIN LATERAL (
                SELECT seq FROM ingest.events WHERE community_id = $1 AND id = recent.id OFFSET 0) AS earlier
            WHERE earlier.seq < e.seq ORDER BY earlier.seq DESC LIMIT 1)))
FROM (SELECT * FROM ingest.events WHERE community_id = $1 AND seq > $2 AND seq <= $3 OFFSET 0) AS e
LEFT JOIN LATERAL (SELECT * FROM ingest.replies WHERE community_id = $1 AND id = e.id OFFSET 0) AS r ON true
WHERE e.kind = ANY ($4::integer[]) AND NOT e.imported AND e.channel_id IS NOT NULL
    AND NOT EXISTS (SELECT FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = e.pubkey OFFSET 0)
ORDER BY e.seq`

	// Index: prompt_cursors_pkey.
	sqlAdvance = `UPDATE ingest.prompt_cursors SET seq = $3 WHERE community_id = $1 AND seq = $2`

	// Indexes: definitions_pkey, versions_pkey.
	sqlWorkflowSource = `
SELECT v.source FROM workflow.definitions d JOIN workflow.versions v ON v.definition = d.key AND v.version = d.version
WHERE d.community_id = $1 AND d.id = $2::text::uuid AND d.owner = $3 ORDER BY d.created_at DESC LIMIT 1`
)

// Returns the indexes at which $3 has a hosted agent that is a member of the channel in $2.
// Indexes: hosted_agents_pkey, channel_members_pkey.
var sqlHosted = `
SELECT q.n - 1 FROM unnest($2::bigint[], $3::bytea[]) WITH ORDINALITY AS q (channel_id, pubkey, n)
WHERE EXISTS (SELECT FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = q.pubkey OFFSET 0)
    AND ` + access.InChannel("$1", "q.channel_id", "q.pubkey") + `
ORDER BY q.n`

var profileLink = regexp.MustCompile(`nostr:((?:npub|nprofile)1\w+)`)

// message is a row of sqlMessages.
type message struct {
	*nostr.Event
	channel int64
	thread  []byte
	origin  origin.Origin
	byRelay bool
	// participants is set in a conversation. answered holds the authors of the messages that this one follows.
	participants, answered [][]byte
}

func scanMessage(row pgx.CollectableRow) (m message, err error) {
	var body eventlog.JSON
	if err := row.Scan(&body, &m.origin, &m.channel, &m.thread, &m.byRelay, &m.participants, &m.answered); err != nil {
		return m, err
	}
	m.Event, err = wire.DecodeEvent(body, wire.Limits{})
	return m, err
}

// keepHosted returns the prompts whose agent is hosted, and is a member of the channel.
func keepHosted(ctx context.Context, r txn.Reader, prompts []prompt) ([]prompt, error) {
	if len(prompts) == 0 {
		return nil, nil
	}
	var channels []int64
	var keys [][]byte
	for _, p := range prompts {
		channels = append(channels, p.channel)
		keys = append(keys, p.agent[:])
	}
	rows, _ := r.Conn.Query(ctx, sqlHosted, r.Community, channels, keys) // CollectRows returns the error
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (prompt, error) {
		var i int
		err := row.Scan(&i)
		return prompts[i], err
	})
}

// to returns a copy of p for each distinct key, up to mention.Max of them.
func (p *prompt) to(keys []nostr.PubKey) (list []prompt) {
	for _, key := range keys {
		if len(list) < mention.Max && !slices.ContainsFunc(list, func(other prompt) bool { return other.agent == key }) {
			list = append(list, *p)
			list[len(list)-1].agent = key
		}
	}
	return list
}

// scan queues the prompts in the next part of a community's log. It reads the log after the commit, so
// that hosted agents add nothing to the commit path.
func (s *Server) scan(ctx context.Context, community tenant.ID) error {
	var from, to int64
	var prompts []prompt
	err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		prompts = nil
		if err := r.Conn.QueryRow(ctx, sqlScanRange, community, scanPage).Scan(&from, &to); err != nil {
			return err
		}
		rows, _ := r.Conn.Query(ctx, sqlMessages, community, from, to, kind.Messages()) // CollectRows returns the error
		messages, err := pgx.CollectRows(rows, scanMessage)
		if err != nil {
			return err
		}
		for _, m := range messages {
			found, err := m.prompts(ctx, r)
			if err != nil {
				return err
			}
			prompts = append(prompts, found...)
		}
		if prompts, err = keepHosted(ctx, r, prompts); err == nil && len(prompts) == 0 {
			_, err = r.Conn.Exec(ctx, sqlAdvance, community, from, to)
		}
		return err
	})
	if err != nil || len(prompts) == 0 {
		return err
	}
	_, err = s.DB.ModifyActive(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		tag, err := tx.Conn.Exec(ctx, sqlAdvance, community, from, to)
		if err != nil || tag.RowsAffected() == 0 { // another replica was faster
			return err
		}
		for _, p := range prompts {
			if err := s.enqueue(ctx, tx, p); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, p := range slices.CompactFunc(prompts, func(a, b prompt) bool { return a.id == b.id }) {
		s.showQueued(ctx, community, p)
	}
	return nil
}

// prompts returns a prompt for each key that m addresses.
func (m message) prompts(ctx context.Context, r txn.Reader) (list []prompt, err error) {
	p := prompt{id: m.ID, chain: m.ID, channel: m.channel, thread: nostr.ID(m.thread), asker: m.PubKey}
	p.origin = origin.Of(m.Event, m.origin)
	var addressed []nostr.PubKey
	switch {
	case m.Tags.Count(kind.AgentReplyTag) > 0:
	case len(p.origin.Filter(origin.Token, origin.Assistant)) > 0:
		// The turn would read and do more than that credential was granted, also if a workflow passed its text on.
	case m.byRelay: // of the relay's messages, only a workflow's have a person's authority
		addressed, err = m.fromWorkflow(ctx, r, &p)
	case len(m.participants) == 2:
		addressed = keysOf(m.participants)
	default:
		addressed, err = m.named(ctx, r)
		if err == nil && !slices.ContainsFunc(addressed, func(key nostr.PubKey) bool { return key != m.PubKey }) {
			p.implicit = true
			addressed = keysOf(m.answered)
		}
	}
	return p.to(addressed), err
}

func taggedKeys(ev *nostr.Event, name string) (keys []nostr.PubKey) {
	for tag := range ev.Tags.All(name) {
		if key, err := nostr.ParsePubKey(tag.Value()); err == nil {
			keys = append(keys, key)
		}
	}
	return keys
}

// named returns the keys in m's p tags and links (NIP-27). Some clients add no tag for @Name, so it also
// resolves those.
func (m message) named(ctx context.Context, r txn.Reader) ([]nostr.PubKey, error) {
	keys := taggedKeys(m.Event, "p")
	for _, link := range profileLink.FindAllStringSubmatch(m.Content, mention.Max) {
		if key, err := nip19.ParsePubKey(link[1]); err == nil {
			keys = append(keys, key)
		}
	}
	mentioned, err := names.Mentioned(ctx, r, m.channel, m.Content)
	return append(keys, mentioned...), err
}

// fromWorkflow returns the keys that the definition of m's workflow addresses, and attributes p to its
// owner. Only the relay can set the tags that it reads.
func (m message) fromWorkflow(ctx context.Context, r txn.Reader, p *prompt) ([]nostr.PubKey, error) {
	steps := slices.Collect(m.Tags.All(kind.WorkflowTag)) // name, workflow, run, step and depth
	addressed := taggedKeys(m.Event, kind.PromptTag)
	isStep := len(steps) == 1 && len(steps[0]) >= 4 && uuid.Validate(steps[0][1]) == nil
	if !isStep || len(addressed) == 0 {
		return nil, nil
	}
	p.asker = p.origin.Last().Person
	var source string
	switch err := r.Conn.QueryRow(ctx, sqlWorkflowSource, r.Community, steps[0][1], p.asker[:]).Scan(&source); {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, err
	}
	if definition, err := workflow.Parse(source); err == nil {
		for _, step := range definition.Steps {
			if step.ID == steps[0][3] && step.CanRender(m.Content) {
				p.template = strings.ReplaceAll(step.Source(), "\x00", "")
				return addressed, nil
			}
		}
	}
	return nil, nil
}
