package events

import (
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type insertRepliesArgs struct {
	Communities []tenant.ID
	IDs         [][]byte
	Roots       [][]byte
	Parents     [][]byte
	Depths      []int16
	Broadcasts  []bool
	PubKeys     [][]byte
	Created     []int64
	Expires     []int64
	BegunAt     int64
}

// sqlInsertReplies inserts replies, adds the new ones to the counts of their parent and root, and
// returns the updated counts. summary_at becomes @begun_at, or one second past its old value if that is
// later.
var sqlInsertReplies = stmt.Query[insertRepliesArgs, replyCount](`
WITH created AS (
    INSERT INTO ingest.replies (community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at, expires_at)
    SELECT community_id, id, root_id, parent_id, depth, broadcast, pubkey, created_at, nullif(expires_at, 0)
    FROM unnest(@communities::bigint[], @ids::bytea[], @roots::bytea[], @parents::bytea[], @depths::smallint[],
        @broadcasts::boolean[], @pubkeys::bytea[], @created::bigint[], @expires::bigint[])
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
SELECT community_id, id, replies, descendants, @begun_at::bigint FROM increments
ON CONFLICT (community_id, id) DO UPDATE
SET replies = c.replies + excluded.replies, descendants = c.descendants + excluded.descendants,
    summary_at = greatest(excluded.summary_at, c.summary_at + 1)
RETURNING community_id AS community, id, replies, descendants, summary_at`)

// sqlEraseReplies deletes replies and decrements the counts. A count row is deleted once both its event
// and its last reply are gone. Requires the community lock.
var sqlEraseReplies = stmt.Query3[[]tenant.ID, [][]byte, int64, replyCount](`
WITH deleted AS (
    DELETE FROM ingest.replies r USING unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
    WHERE r.ctid = (SELECT ctid FROM ingest.replies WHERE community_id = q.community_id AND id = q.id)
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
    SELECT decrements.*, c.ctid AS address,
        c.replies = decrements.replies AND c.descendants = decrements.descendants
            AND NOT EXISTS (SELECT FROM ingest.events_by_id(c.community_id, c.id)) AS orphaned
    FROM decrements CROSS JOIN LATERAL (
        SELECT c.ctid, c.* FROM ingest.reply_counts c
        WHERE c.community_id = decrements.community_id AND c.id = decrements.id OFFSET 0) AS c
), orphaned AS (
    DELETE FROM ingest.reply_counts c USING changes
    WHERE changes.orphaned AND c.ctid = changes.address
)
UPDATE ingest.reply_counts c
SET replies = c.replies - decrements.replies, descendants = c.descendants - decrements.descendants,
    summary_at = greatest($3::bigint, c.summary_at + 1)
FROM changes AS decrements
WHERE NOT decrements.orphaned AND c.ctid = decrements.address
RETURNING c.community_id AS community, c.id, c.replies, c.descendants, c.summary_at,
    decrements.descendants > 0 AS root`)

// sqlEraseReplyCounts deletes the count rows of erased events that have no replies left.
var sqlEraseReplyCounts = stmt.Exec2[[]tenant.ID, [][]byte](`
DELETE FROM ingest.reply_counts c USING unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
WHERE c.ctid = (SELECT ctid FROM ingest.reply_counts WHERE community_id = q.community_id AND id = q.id)
    AND c.replies = 0 AND c.descendants = 0`)

// replyCount is a row returned by sqlInsertReplies or sqlEraseReplies. Only the latter sets root.
type replyCount struct {
	policy.EventKey
	Replies, Descendants int
	SummaryAt            int64
	Root                 bool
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
	insert := sqlInsertReplies(insertRepliesArgs{
		Communities: communities, IDs: ids, Roots: roots, Parents: parents, Depths: depths,
		Broadcasts: broadcasts, PubKeys: pubkeys, Created: created, Expires: expires, BegunAt: t.begunAt / 1e6,
	})
	if t.cfg.Key == nil || t.imported {
		insert.Command.Queue(b)
		return
	}
	isRoot := map[policy.EventKey]bool{}
	for _, e := range replies {
		isRoot[policy.EventKey{Community: e.Community, ID: e.Reply.Root}] = true
	}
	insert.QueueEach(b, func(c replyCount) error {
		if isRoot[c.EventKey] {
			t.recordThread(c.EventKey, c.Replies, c.Descendants, c.SummaryAt)
		}
		return nil
	})
	t.queueThreads(b, slices.Collect(maps.Keys(isRoot)))
}

// queueEraseReplies removes messages from their threads.
func queueEraseReplies(b *pgx.Batch, list []storedEvent) {
	if communities, ids := messageColumns(list); len(ids) > 0 {
		sqlEraseReplies(communities, ids, 0).Command.Queue(b)
		sqlEraseReplyCounts(communities, ids).Queue(b)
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
