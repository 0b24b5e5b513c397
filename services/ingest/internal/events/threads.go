package events

import (
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

const (
	// Inserts replies, adds the new ones to the counts of their parent and root, and
	// returns the updated counts. summary_at becomes $10, or one second past its old value if that is
	// later.
	// Indexes: replies_pkey, reply_counts_pkey.
	sqlInsertReplies = `
WITH created AS (
    INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at, expires_at)
    SELECT community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at, nullif(expires_at, 0)
    FROM unnest($1::bigint[], $2::bytea[], $3::bytea[], $4::bytea[], $5::smallint[], $6::boolean[], $7::bytea[],
        $8::bigint[], $9::bigint[])
        AS q (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at, expires_at)
    ON CONFLICT DO NOTHING
    RETURNING community_id, root_id, parent_id
), increments AS (
    SELECT community_id, id, sum(replies) AS replies, sum(descendants) AS descendants
    FROM (
        SELECT community_id, parent_id, 1, 0 FROM created
        UNION ALL
        SELECT community_id, root_id, 0, 1 FROM created
    ) AS each_reply (community_id, id, replies, descendants)
    GROUP BY community_id, id
)
INSERT INTO ingest.reply_counts AS c (community_id, id, replies, descendants, summary_at)
SELECT community_id, id, replies, descendants, $10::bigint FROM increments
ON CONFLICT (community_id, id) DO UPDATE
SET replies = c.replies + excluded.replies, descendants = c.descendants + excluded.descendants,
    summary_at = greatest(excluded.summary_at, c.summary_at + 1)
RETURNING community_id, id, replies, descendants, summary_at`

	// Deletes replies and decrements the counts. A count row is deleted once both its event and its
	// last reply are gone. Requires the community lock.
	// Indexes: replies_pkey, reply_counts_pkey, events_id.
	sqlEraseReplies = `
WITH deleted AS (
    DELETE FROM ingest.replies r USING unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
    WHERE r.community_id = q.community_id AND r.id = q.id
    RETURNING r.community_id, r.root_id, r.parent_id
), decrements AS (
    SELECT community_id, id, sum(replies) AS replies, sum(descendants) AS descendants
    FROM (
        SELECT community_id, parent_id, 1, 0 FROM deleted
        UNION ALL
        SELECT community_id, root_id, 0, 1 FROM deleted
    ) AS each_reply (community_id, id, replies, descendants)
    GROUP BY community_id, id
), changes AS (
    SELECT decrements.*, c.replies = decrements.replies AND c.descendants = decrements.descendants AND NOT EXISTS (
        SELECT FROM ingest.events e WHERE e.community_id = c.community_id AND e.id = c.id OFFSET 0) AS orphaned
    FROM decrements JOIN ingest.reply_counts c ON c.community_id = decrements.community_id AND c.id = decrements.id
), orphaned AS (
    DELETE FROM ingest.reply_counts c USING changes
    WHERE changes.orphaned AND c.community_id = changes.community_id AND c.id = changes.id
)
UPDATE ingest.reply_counts c
SET replies = c.replies - decrements.replies, descendants = c.descendants - decrements.descendants,
    summary_at = greatest($3::bigint, c.summary_at + 1)
FROM changes AS decrements
WHERE NOT decrements.orphaned AND c.community_id = decrements.community_id AND c.id = decrements.id
RETURNING c.community_id, c.id, c.replies, c.descendants, c.summary_at, decrements.descendants > 0`

	// Deletes the count rows of erased events that have no replies left. Index: reply_counts_pkey.
	sqlEraseReplyCounts = `
DELETE FROM ingest.reply_counts c USING unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
WHERE c.community_id = q.community_id AND c.id = q.id AND c.replies = 0 AND c.descendants = 0`
)

// replyCount is a row returned by sqlInsertReplies or sqlEraseReplies. Only the latter sets root.
type replyCount struct {
	community            tenant.ID
	id                   []byte
	replies, descendants int
	at                   int64
	root                 bool
}

func (c *replyCount) columns() []any {
	return []any{&c.community, &c.id, &c.replies, &c.descendants, &c.at, &c.root}
}

func (c *replyCount) key() policy.EventKey {
	return policy.EventKey{Community: c.community, ID: nostr.ID(c.id)}
}

// queueReplies adds replies to their threads.
func (t *transaction) queueReplies(b *pgx.Batch, entries []*entry) {
	var replies []*entry
	for _, e := range entries {
		if e.Reply != nil && e.Reply.Depth > 0 {
			replies = append(replies, e)
		}
	}
	if len(replies) == 0 {
		return
	}
	n := len(replies)
	communities := make([]tenant.ID, n)
	ids := make([][]byte, n)
	roots := make([][]byte, n)
	parents := make([][]byte, n)
	depths := make([]int16, n)
	broadcasts := make([]bool, n)
	pubkeys := make([][]byte, n)
	created := make([]int64, n)
	expires := make([]int64, n)
	for i, e := range replies {
		communities[i] = e.Community
		ids[i] = e.Event.ID[:]
		roots[i] = bytesOf(e.Reply.Root)
		parents[i] = bytesOf(e.Reply.Parent)
		depths[i] = int16(e.Reply.Depth)
		broadcasts[i] = e.Reply.Broadcast
		pubkeys[i] = e.Event.PubKey[:]
		created[i] = e.Event.CreatedAt
		expires[i] = e.ExpiresAt
	}
	insert := b.Queue(sqlInsertReplies,
		communities, ids, roots, parents, depths, broadcasts, pubkeys, created, expires, t.begunAt/1e6)
	if t.cfg.Key == nil || t.imported {
		return
	}
	isRoot := map[policy.EventKey]bool{}
	for _, e := range replies {
		isRoot[policy.EventKey{Community: e.Community, ID: e.Reply.Root}] = true
	}
	insert.Query(func(rows pgx.Rows) error {
		var c replyCount
		_, err := pgx.ForEachRow(rows, c.columns()[:5], func() error {
			if isRoot[c.key()] {
				t.recordThread(c.key(), c.replies, c.descendants, c.at)
			}
			return nil
		})
		return err
	})
	t.queueThreads(b, slices.Collect(maps.Keys(isRoot)))
}

// queueEraseReplies removes messages from their threads.
func queueEraseReplies(b *pgx.Batch, list []storedEvent) {
	if communities, ids := messageColumns(list); len(ids) > 0 {
		b.Queue(sqlEraseReplies, communities, ids, 0)
		b.Queue(sqlEraseReplyCounts, communities, ids)
	}
}

// messageColumns returns the keys of the events that can be part of a thread.
func messageColumns(list []storedEvent) (communities []tenant.ID, ids [][]byte) {
	for _, st := range list {
		if st.message {
			communities = append(communities, st.community)
			ids = append(ids, bytesOf(st.id))
		}
	}
	return communities, ids
}
