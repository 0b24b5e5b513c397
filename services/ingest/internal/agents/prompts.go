package agents

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/mention"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/workflow"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	// scanPage is the number of log positions that one step searches for prompts.
	scanPage = 1000
	// maxNamedMembers is the number of a channel's members among whom @Name is resolved.
	maxNamedMembers = "10000"

	// Indexes: prompt_cursors_pkey, heads_pkey.
	sqlScanRange = `
SELECT c.seq, least(h.seq, c.seq + $2) FROM ingest.prompt_cursors c JOIN commitlog.heads h USING (community_id)
WHERE c.community_id = $1`

	// Returns the messages after position $2, up to $3, in the channels of hosted agents. Such an agent's own
	// messages prompt others only through handOff. Indexes: events_pkey, hosted_agents_pkey,
	// channel_members_pubkey, channels_pkey, replies_pkey.
	sqlMessages = `
WITH present AS MATERIALIZED (
    SELECT m.channel_id, array_agg(a.pubkey) AS agents, array_agg(lower(a.name)) AS names FROM ingest.hosted_agents a
    CROSS JOIN LATERAL (
        SELECT channel_id FROM ingest.channel_members WHERE community_id = $1 AND pubkey = a.pubkey OFFSET 0) AS m
    WHERE a.community_id = $1 GROUP BY m.channel_id)
SELECT e.body, e.channel_id, present.agents, present.names, coalesce(r.root_id, e.id), r.parent_id,
    EXISTS (SELECT FROM ingest.relay_keys k WHERE k.pubkey = e.pubkey),
    (SELECT ch.type = 'dm' AND (SELECT count(*) FROM ingest.channel_members m
            WHERE m.community_id = $1 AND m.channel_id = ch.id AND ch.type = 'dm') = 2
        FROM ingest.channels ch WHERE ch.community_id = $1 AND ch.id = e.channel_id) IS TRUE
FROM (SELECT * FROM ingest.events WHERE community_id = $1 AND seq > $2 AND seq <= $3 OFFSET 0) AS e
JOIN present USING (channel_id)
LEFT JOIN LATERAL (SELECT * FROM ingest.replies WHERE community_id = $1 AND id = e.id OFFSET 0) AS r ON true
WHERE e.kind IN (9, 40002, 45001, 45003) AND NOT e.imported
    AND NOT EXISTS (SELECT FROM ingest.hosted_agents WHERE community_id = $1 AND pubkey = e.pubkey OFFSET 0)
ORDER BY e.seq`

	// Index: prompt_cursors_pkey.
	sqlAdvance = `UPDATE ingest.prompt_cursors SET seq = $3 WHERE community_id = $1 AND seq = $2`

	// Returns the authors whom message $2, with parent $3 in thread $4, answers. Clients with flat threads always
	// reply to the root, so such a reply also answers the one before it. Indexes: events_id, replies_newest.
	sqlAnswered = `
SELECT ARRAY(SELECT pubkey FROM ingest.events WHERE community_id = $1 AND id = $3
    UNION ALL (
        SELECT pubkey FROM (
            SELECT r.id, r.pubkey FROM ingest.replies r WHERE r.community_id = $1 AND r.root_id = $4 AND $3 = $4
            ORDER BY r.created_at DESC LIMIT 20) AS recent
        CROSS JOIN LATERAL (SELECT seq FROM ingest.events WHERE community_id = $1 AND id = recent.id OFFSET 0) AS e
        WHERE e.seq < (SELECT seq FROM ingest.events WHERE community_id = $1 AND id = $2)
        ORDER BY e.seq DESC LIMIT 1))`

	// Indexes: channel_members_pkey, names_pkey.
	sqlMemberNames = `
SELECT m.pubkey, n.name FROM (
    SELECT pubkey FROM ingest.channel_members WHERE community_id = $1 AND channel_id = $2
    LIMIT ` + maxNamedMembers + `) AS m
CROSS JOIN LATERAL (SELECT name FROM ingest.names WHERE community_id = $1 AND pubkey = m.pubkey OFFSET 0) AS n
WHERE n.name <> ''`

	// Indexes: definitions_pkey, versions_pkey.
	sqlWorkflowSource = `
SELECT v.source FROM workflow.definitions d JOIN workflow.versions v ON v.definition = d.key AND v.version = d.version
WHERE d.community_id = $1 AND d.id = $2::text::uuid AND d.owner = $3 ORDER BY d.created_at DESC LIMIT 1`
)

var profileLink = regexp.MustCompile(`nostr:((?:npub|nprofile)1\w+)`)

// message is a row of sqlMessages.
type message struct {
	*nostr.Event
	channel int64
	// agents are the channel's hosted agents, and names holds their names in lowercase.
	agents []nostr.PubKey
	names  []string
	// parent is nil unless the message is a reply.
	thread, parent []byte
	byRelay        bool
	// direct is true in a conversation of two.
	direct bool
}

func scanMessage(row pgx.CollectableRow) (m message, err error) {
	var body eventlog.JSON
	var keys [][]byte
	if err := row.Scan(&body, &m.channel, &keys, &m.names, &m.thread, &m.parent, &m.byRelay, &m.direct); err != nil {
		return m, err
	}
	m.agents = keysOf(keys)
	m.Event, err = wire.DecodeEvent(body, wire.Limits{})
	return m, err
}

// scan queues the prompts in the next part of a community's log. It reads the log after the commit, so
// that hosted agents add nothing to the commit path.
func (s *Server) scan(ctx context.Context, community int64) error {
	var from, to int64
	var prompts []prompt
	err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		prompts = nil
		if err := r.Conn.QueryRow(ctx, sqlScanRange, community, scanPage).Scan(&from, &to); err != nil {
			return err
		}
		rows, _ := r.Conn.Query(ctx, sqlMessages, community, from, to) // CollectRows returns the error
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
		if len(prompts) == 0 {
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
	return err
}

// prompts returns a prompt for each agent that m addresses.
func (m message) prompts(ctx context.Context, r txn.Reader) (list []prompt, err error) {
	p := prompt{id: m.ID, chain: m.ID, channel: m.channel, thread: nostr.ID(m.thread), asker: m.PubKey}
	var addressed []nostr.PubKey
	switch {
	case m.Tags.Count(kind.AgentReplyTag) > 0:
	case m.byRelay: // of the relay's messages, only a workflow's have a person's authority
		addressed, err = m.fromWorkflow(ctx, r, &p)
	case m.direct:
		addressed = m.agents
	default:
		addressed, err = m.named(ctx, r)
		if err == nil && !slices.ContainsFunc(addressed, func(key nostr.PubKey) bool { return key != m.PubKey }) {
			p.implicit = true
			addressed, err = m.answered(ctx, r)
		}
	}
	for _, agent := range m.agents {
		if slices.Contains(addressed, agent) {
			p.agent = agent
			list = append(list, p)
		}
	}
	return list, err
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
// resolves the names in a text that has an agent's.
func (m message) named(ctx context.Context, r txn.Reader) ([]nostr.PubKey, error) {
	keys := taggedKeys(m.Event, "p")
	for _, link := range profileLink.FindAllStringSubmatch(m.Content, mention.Max) {
		if key, err := nip19.ParsePubKey(link[1]); err == nil {
			keys = append(keys, key)
		}
	}
	text := strings.ToLower(m.Content)
	for i, name := range m.names {
		if !slices.Contains(keys, m.agents[i]) && strings.Contains(text, "@"+name) {
			mentioned, err := mentions(ctx, r, m.channel, text)
			return append(keys, mentioned...), err
		}
	}
	return keys, nil
}

func (m message) answered(ctx context.Context, r txn.Reader) ([]nostr.PubKey, error) {
	if m.parent == nil {
		return nil, nil
	}
	var keys [][]byte
	err := r.Conn.QueryRow(ctx, sqlAnswered, r.Community, m.ID[:], m.parent, m.thread).Scan(&keys)
	return keysOf(keys), err
}

// mentions returns the members of a channel whom text names as @Name.
func mentions(ctx context.Context, r txn.Reader, channelID int64, text string) ([]nostr.PubKey, error) {
	if !mention.Any(text) {
		return nil, nil
	}
	keysByName := map[string][]nostr.PubKey{}
	var key []byte
	var name string
	rows, _ := r.Conn.Query(ctx, sqlMemberNames, r.Community, channelID) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&key, &name}, func() error {
		name = strings.ToLower(name)
		if !slices.Contains(keysByName[name], nostr.PubKey(key)) {
			keysByName[name] = append(keysByName[name], nostr.PubKey(key))
		}
		return nil
	})
	return mention.Find(strings.ToLower(text), keysByName), err
}

// fromWorkflow returns the keys that the definition of m's workflow addresses, and attributes p to its
// owner. Only the relay can set the tags that it reads.
func (m message) fromWorkflow(ctx context.Context, r txn.Reader, p *prompt) ([]nostr.PubKey, error) {
	steps := slices.Collect(m.Tags.All(kind.WorkflowTag)) // name, workflow, run, step and depth
	owners := taggedKeys(m.Event, "p")
	addressed := taggedKeys(m.Event, kind.PromptTag)
	if len(steps) != 1 || len(steps[0]) < 4 || uuid.Validate(steps[0][1]) != nil || len(owners) == 0 ||
		len(addressed) == 0 {
		return nil, nil
	}
	p.asker = owners[0]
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
