package events

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type threadRow struct {
	N, ID                int64
	ACLVersion           uint64
	H                    string
	Replies, Descendants int
	CreatedAt            *int64
	ReplyID              nostr.ID
	PubKey               nostr.PubKey
}

// recentReplies is the number of replies whose authors a summary considers.
const recentReplies = 32

// For each stored root, returns its channel, the number of counted replies that have expired by $3, and
// one row for each of its newest unexpired replies.
var sqlThreads = stmt.Query3[[]tenant.ID, [][]byte, int64, threadRow](`
SELECT q.n, c.h, c.id, c.acl_version, x.replies, x.descendants, r.created_at, r.id AS reply_id, r.pubkey
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, id, n)
CROSS JOIN ingest.events_by_id(q.community_id, q.id) AS e
CROSS JOIN ingest.channels_by_id(q.community_id, e.channel_id) AS c
CROSS JOIN LATERAL (
    SELECT count(*) FILTER (WHERE x.parent_id = q.id) AS replies, count(*) AS descendants FROM ingest.replies x
    WHERE x.community_id = q.community_id AND x.root_id = q.id AND x.expires_at <= $3
) AS x
LEFT JOIN LATERAL (
    SELECT r.created_at, r.id, r.pubkey FROM ingest.replies r
    WHERE r.community_id = q.community_id AND r.root_id = q.id AND `+access.Unexpired("r", "$3")+`
    ORDER BY r.created_at DESC, r.id DESC LIMIT `+strconv.Itoa(recentReplies)+`
) AS r ON true`, stmt.Uses("replies_expiring", "replies_root"))

// thread is a thread whose counts the transaction changed.
type thread struct {
	root                 policy.EventKey
	replies, descendants int
	at                   int64 // the summary's created_at
	h                    string
	channel              policy.Channel // zero if the root is no longer stored
	recent               []recentReply
}

type recentReply struct {
	createdAt int64
	id        nostr.ID
	author    nostr.PubKey
}

// threadSummary is the content of a kind 39005 event. Participants lists the authors of recent
// replies, newest first.
type threadSummary struct {
	ReplyCount      int            `json:"reply_count"`
	DescendantCount int            `json:"descendant_count"`
	LastReplyAt     *int64         `json:"last_reply_at"`
	Participants    []nostr.PubKey `json:"participants"`
}

// recordThread records a thread's new counts.
func (t *transaction) recordThread(root policy.EventKey, replies, descendants int, at int64) {
	if t.threads == nil {
		t.threads = make(map[policy.EventKey]*thread)
	}
	t.threads[root] = &thread{root: root, replies: replies, descendants: descendants, at: at}
}

// queueThreads loads the remaining summary fields of the recorded threads among roots.
func (t *transaction) queueThreads(b *pgx.Batch, roots []policy.EventKey) {
	communities := make([]tenant.ID, len(roots))
	ids := make([][]byte, len(roots))
	for i, r := range roots {
		communities[i] = r.Community
		ids[i] = bytesOf(r.ID)
	}
	sqlThreads(communities, ids, t.begunAt/1e6).QueueEach(b, func(row threadRow) error {
		th := t.threads[roots[row.N-1]]
		if th == nil {
			return nil
		}
		if th.channel.ID == 0 { // subtract expired replies once, on the thread's first row
			th.replies -= row.Replies
			th.descendants -= row.Descendants
			th.at += int64(row.Descendants)
		}
		th.h = row.H
		th.channel = policy.Channel{ID: row.ID, ACLVersion: row.ACLVersion}
		if row.CreatedAt != nil {
			th.recent = append(th.recent, recentReply{*row.CreatedAt, row.ReplyID, row.PubKey})
		}
		return nil
	})
}

// addToThreads adds the transaction's own replies, which sqlThreads cannot see yet.
func (t *transaction) addToThreads(stored []*entry) {
	for _, e := range stored {
		if !e.isReply() {
			continue
		}
		if th := t.threads[policy.EventKey{Community: e.Community, ID: e.Reply.Root}]; th != nil {
			th.recent = append(th.recent, recentReply{e.Event.CreatedAt, e.Event.ID, e.Event.PubKey})
		}
	}
}

// summary must agree with what search reads for a window, so that one created_at has one content.
func (th *thread) summary() threadSummary {
	slices.SortFunc(th.recent, func(a, b recentReply) int {
		return cmp.Or(cmp.Compare(b.createdAt, a.createdAt), slices.Compare(b.id[:], a.id[:]))
	})
	s := threadSummary{ReplyCount: th.replies, DescendantCount: th.descendants, Participants: []nostr.PubKey{}}
	for _, r := range th.recent[:min(len(th.recent), recentReplies)] {
		s.LastReplyAt = cmp.Or(s.LastReplyAt, &r.createdAt)
		if len(s.Participants) < policy.MaxParticipants && !slices.Contains(s.Participants, r.author) {
			s.Participants = append(s.Participants, r.author)
		}
	}
	return s
}

// detachReplies removes messages from their threads before they are erased, so that up to limit
// threads get an updated summary. Without a relay key there are no summaries, and queueErase does
// the removal.
func (t *transaction) detachReplies(ctx context.Context, conn *pgx.Conn, list []storedEvent, limit int) error {
	communities, ids := messageColumns(list)
	if t.cfg.Key == nil || len(ids) == 0 {
		return nil
	}
	var roots []policy.EventKey
	err := sqlEraseReplies(communities, ids).Each(ctx, conn, func(c replyCount) error {
		if c.Root && len(roots) < limit {
			roots = append(roots, c.EventKey)
			t.recordThread(c.EventKey, c.Replies, c.Descendants, c.SummaryAt)
		}
		return nil
	})
	if err == nil && len(roots) > 0 {
		b := &pgx.Batch{}
		t.queueThreads(b, roots)
		err = conn.SendBatch(ctx, b).Close()
	}
	if err != nil {
		return fmt.Errorf("detach replies: %w", err)
	}
	return nil
}

// detachDeletedReplies calls detachReplies for the targets of the deletions in entries.
func (t *transaction) detachDeletedReplies(ctx context.Context, conn *pgx.Conn, entries []*entry) error {
	var list []storedEvent
	limit := 0
	for _, e := range entries {
		if e.Deletion != nil {
			list = append(list, e.erase...)
			limit += e.Deletion.Summaries()
		}
	}
	return t.detachReplies(ctx, conn, list, limit)
}

// summaries signs a summary for each changed thread. Summaries are published but not stored.
func (t *transaction) summaries() ([]*entry, error) {
	changed := make([]*thread, 0, len(t.threads))
	for _, th := range t.threads {
		if th.channel.ID != 0 {
			changed = append(changed, th)
		}
	}
	slices.SortFunc(changed, func(a, b *thread) int {
		return cmp.Or(cmp.Compare(a.root.Community, b.root.Community), slices.Compare(a.root.ID[:], b.root.ID[:]))
	})
	list := make([]*entry, len(changed))
	for i, th := range changed {
		content, err := json.Marshal(th.summary())
		if err != nil {
			return nil, fmt.Errorf("encode thread summary: %w", err)
		}
		root := th.root.ID.String()
		ev := &nostr.Event{
			Kind: nostr.KindThreadSummary, CreatedAt: th.at, Content: string(content),
			Tags: nostr.Tags{{"e", root}, {"d", root}, {"h", th.h}},
		}
		if err := ev.Sign(t.cfg.Key); err != nil {
			return nil, fmt.Errorf("sign thread summary: %w", err)
		}
		e := &entry{ValidatedEvent: &policy.ValidatedEvent{Channel: th.h, Event: ev}, channel: th.channel}
		e.Community = th.root.Community
		e.Raw = ev.AppendJSON(nil)
		list[i] = e
	}
	return list, nil
}
