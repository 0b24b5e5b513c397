package agents

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const (
	// scanPage is the number of log positions that one step searches for prompts.
	scanPage = 250
)

type logRange struct {
	After, Until int64
}

var sqlScanRange = stmt.Query2[tenant.ID, int64, logRange](`
SELECT c.seq AS after, least(h.seq, c.seq + $2) AS until
FROM ingest.prompt_cursors c JOIN commitlog.heads h USING (community_id)
WHERE c.community_id = $1`)

type messagesArgs struct {
	logRange
	Community tenant.ID
	Kinds     []nostr.Kind
}

// sqlMessages returns the messages in a range of the log. A hosted agent's own messages prompt others only
// through handOff. Clients with flat threads always reply to the root, so such a reply also answers the one before
// it. If agents have an unfinished turn for its author in the thread, it answers those agents instead.
var sqlMessages = stmt.Query[messagesArgs, message](`
SELECT e.body, coalesce(e.origin, '') AS origin, e.channel_id, coalesce(r.root_id, e.id) AS thread,
    EXISTS (SELECT FROM ingest.relay_keys k WHERE k.pubkey = e.pubkey) AS by_relay,
    ARRAY(SELECT pubkey FROM ingest.channel_members WHERE community_id = @community AND channel_id = e.channel_id
        AND (SELECT type = 'dm' FROM ingest.channels WHERE community_id = @community AND id = e.channel_id))
        AS participants,
    coalesce((
        SELECT array_agg(agent) FROM ingest.turns t WHERE r.root_id IS NOT NULL AND t.channel_id = e.channel_id
            AND t.community_id = @community AND t.state = 'open' AND t.thread = r.root_id
            AND t.asker IS NOT DISTINCT FROM e.pubkey AND t.template = ''
    ), ARRAY(SELECT pubkey FROM ingest.events WHERE community_id = @community AND id = r.parent_id
        UNION ALL (
            SELECT recent.pubkey FROM (
                SELECT id, pubkey FROM ingest.replies
                WHERE community_id = @community AND root_id = r.root_id AND r.parent_id = r.root_id
                ORDER BY created_at DESC LIMIT 10) AS recent
            CROSS JOIN ingest.events_by_id(@community, recent.id) AS earlier
            WHERE earlier.seq < e.seq ORDER BY earlier.seq DESC LIMIT 1))) AS answered
FROM (SELECT * FROM ingest.events WHERE community_id = @community AND seq > @after AND seq <= @until OFFSET 0) AS e
LEFT JOIN ingest.replies_by_id(@community, e.id) AS r ON true
WHERE e.kind = ANY (@kinds::integer[]) AND NOT e.imported AND e.channel_id IS NOT NULL
    AND `+access.Live("@community", "e", access.DatabaseTime)+`
    AND NOT EXISTS (SELECT FROM ingest.hosted_agents_by_pubkey(@community, e.pubkey))
ORDER BY e.seq`,
	stmt.Uses("events_pkey", "channel_members_pkey", "replies_newest", "turns_channel"))

var sqlAdvance = stmt.Exec3[tenant.ID, int64, int64](`
UPDATE ingest.prompt_cursors SET seq = $3 WHERE community_id = $1 AND seq = $2`)

var sqlWorkflowSource = stmt.Query3[tenant.ID, string, nostr.PubKey, string](`
SELECT v.source FROM workflow.definitions d
CROSS JOIN workflow.versions_by_key(d.key, d.version) AS v
WHERE d.community_id = $1 AND d.id = $2::text::uuid AND d.owner = $3 AND NOT workflow.is_revoked($1, d.made_by)
ORDER BY d.created_at DESC LIMIT 1`,
	stmt.Uses("definitions_id"))

// sqlHosted returns the indexes at which $3 has a hosted agent that posts in the channel in $2.
var sqlHosted = stmt.Query3[tenant.ID, []int64, []nostr.PubKey, int](`
SELECT q.n - 1 FROM unnest($2::bigint[], $3::bytea[]) WITH ORDINALITY AS q (channel_id, pubkey, n)
WHERE EXISTS (SELECT FROM ingest.hosted_agents_by_pubkey($1, q.pubkey))
    AND ` + access.PostingMember("$1", "q.channel_id", "q.pubkey") + ` AND ` + access.Listed("$1", "q.pubkey") + `
ORDER BY q.n`)

var profileLink = regexp.MustCompile(`nostr:((?:npub|nprofile)1\w+)`)

// message is a row of sqlMessages.
type message struct {
	Body      commitlog.JSON
	Origin    origin.Origin
	ChannelID int64
	Thread    nostr.ID
	ByRelay   bool
	// Participants is set in a conversation. Answered holds the authors of the messages that this one follows.
	Participants, Answered []nostr.PubKey

	// event is the decoded Body.
	event *nostr.Event
}

// keepHosted returns the prompts whose agent is hosted, and is a member who posts in the channel.
func keepHosted(ctx context.Context, r txn.Reader, prompts []prompt) ([]prompt, error) {
	if len(prompts) == 0 {
		return nil, nil
	}
	var channels []int64
	var keys []nostr.PubKey
	for _, p := range prompts {
		channels = append(channels, p.Channel)
		keys = append(keys, p.Agent)
	}
	var hosted []prompt
	err := sqlHosted(r.Community, channels, keys).Each(ctx, r.Conn, func(i int) error {
		hosted = append(hosted, prompts[i])
		return nil
	})
	return hosted, err
}

// to returns a copy of p for each distinct key, up to mention.Max of them.
func (p *prompt) to(keys []nostr.PubKey) (list []prompt) {
	for _, key := range keys {
		if len(list) < mention.Max && !slices.ContainsFunc(list, func(other prompt) bool { return other.Agent == key }) {
			list = append(list, *p)
			list[len(list)-1].Agent = key
		}
	}
	return list
}

// scan queues the prompts in the next part of a community's log. It reads the log after the commit, so
// that hosted agents add nothing to the commit path.
func (s *Server) scan(ctx context.Context, community tenant.ID) error {
	var page logRange
	var prompts []prompt
	err := s.DB.Precheck(ctx, community, nostr.PubKey{}, func(r txn.Reader) error {
		prompts = nil
		if err := sqlScanRange(community, scanPage).Scan(ctx, r.Conn, &page); err != nil {
			return err
		}
		args := messagesArgs{logRange: page, Community: community, Kinds: kind.Messages()}
		messages, err := sqlMessages(args).All(ctx, r.Conn)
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
			_, err = sqlAdvance(community, page.After, page.Until).Exec(ctx, r.Conn)
		}
		return err
	})
	if err == nil && len(prompts) > 0 {
		err = s.enqueueAll(ctx, community, page, prompts)
	}
	if err != nil {
		return err
	}
	return s.endEdited(ctx, community, page)
}

// enqueueAll queues the prompts that are in a part of the log, and advances the cursor past it.
func (s *Server) enqueueAll(ctx context.Context, community tenant.ID, page logRange, prompts []prompt) error {
	_, err := s.DB.ModifyActive(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		tag, err := sqlAdvance(community, page.After, page.Until).Exec(ctx, tx.Conn)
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
	for _, p := range slices.CompactFunc(prompts, func(a, b prompt) bool { return a.ID == b.ID }) {
		s.showQueued(ctx, community, p)
	}
	return nil
}

// prompts returns a prompt for each key that m addresses.
func (m message) prompts(ctx context.Context, r txn.Reader) (list []prompt, err error) {
	if m.event, err = wire.DecodeEvent(m.Body, wire.Limits{}); err != nil {
		return nil, err
	}
	p := prompt{ID: m.event.ID, Chain: m.event.ID, Channel: m.ChannelID, Thread: m.Thread, Asker: m.event.PubKey}
	p.Origin = origin.Of(m.event, m.Origin)
	var addressed []nostr.PubKey
	switch {
	case m.event.Tags.Count(kind.AgentReplyTag) > 0:
	case slices.ContainsFunc(p.Origin.Steps(), isTooNarrowToPrompt):
	case m.ByRelay: // of the relay's messages, only a workflow's have a person's authority
		addressed, err = m.fromWorkflow(ctx, r, &p)
	case len(m.Participants) == 2:
		addressed = m.Participants
	default:
		addressed, err = m.named(ctx, r)
		if err == nil && !slices.ContainsFunc(addressed, func(key nostr.PubKey) bool { return key != m.event.PubKey }) {
			p.implicit = true
			addressed = m.Answered
		}
	}
	return p.to(addressed), err
}

// isTooNarrowToPrompt reports whether a turn would read and do more than the step's credential was granted. That
// is also so if a workflow has passed the step's text on.
func isTooNarrowToPrompt(step origin.Step) bool {
	switch step.Means {
	case origin.Key, origin.Session, origin.Agent, origin.Workflow, origin.Webhook:
		return false
	case origin.Token, origin.Assistant, origin.Runner:
	}
	return true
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
	keys := taggedKeys(m.event, "p")
	for _, link := range profileLink.FindAllStringSubmatch(m.event.Content, mention.Max) {
		if key, err := nip19.ParsePubKey(link[1]); err == nil {
			keys = append(keys, key)
		}
	}
	mentioned, _, err := names.Mentioned(ctx, r, m.ChannelID, m.event.Content)
	return append(keys, mentioned...), err
}

// fromWorkflow returns the keys that the definition of m's workflow addresses, and attributes p to its
// owner. Only the relay can set the tags that it reads.
func (m message) fromWorkflow(ctx context.Context, r txn.Reader, p *prompt) ([]nostr.PubKey, error) {
	steps := slices.Collect(m.event.Tags.All(kind.WorkflowTag)) // name, workflow, run, step and depth
	addressed := taggedKeys(m.event, kind.PromptTag)
	isStep := len(steps) == 1 && len(steps[0]) >= 4 && uuids.Valid(steps[0][1])
	if !isStep || len(addressed) == 0 {
		return nil, nil
	}
	p.Asker = p.Origin.Last().Person
	source, err := sqlWorkflowSource(r.Community, steps[0][1], p.Asker).One(ctx, r.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, err
	}
	if definition, err := workflow.Parse(source); err == nil {
		for _, step := range definition.Steps {
			if step.ID == steps[0][3] && step.CanRender(m.event.Content) {
				p.Template = strings.ReplaceAll(step.Source(), "\x00", "")
				return addressed, nil
			}
		}
	}
	return nil, nil
}
