package store

import (
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Page selects a page of replies.
type Page struct {
	// Root is the root event's ID.
	Root nostr.ID
	// Depth is the maximum reply depth. Direct replies have depth 1.
	Depth uint32
	// Channel, if set, restricts the replies to that channel.
	Channel string
	// Kinds, if set, restricts the replies to those kinds.
	Kinds []nostr.Kind
	// NewestFirst reverses the default oldest-first order.
	NewestFirst bool
	// AfterCreatedAt and AfterID identify the previous page's last reply. Without AfterID,
	// AfterCreatedAt is an inclusive lower bound in oldest-first order and is otherwise ignored.
	AfterCreatedAt int64
	AfterID        []byte
	// Limit is the maximum number of replies.
	Limit int
}

// MaxPageBytes is a soft limit: the last event may cross it. The gRPC message limit is 8 MiB.
const MaxPageBytes = 6 << 20

// maxDepth is ingest's limit on thread depth. A page with this depth excludes nothing by depth.
const maxDepth = 100

// maxScanRows is the maximum number of replies that one statement scans, including those it filters
// out. It must exceed the largest page size.
const maxScanRows = 1024

type repliesArgs struct {
	access.Reader
	Root                                nostr.ID
	Channel                             string
	Kinds                               []int32
	Depth, AfterTime, MaxRows, MaxBytes int64
	AfterID                             []byte
}

// Statements that scan a thread's replies. The shallow variants avoid reading replies deeper than
// requested. In both directions, ties are ordered by ascending ID.
var (
	oldest = repliesOf(scanAllDepths("(k.created_at, k.id) > (@after_time, @after_id)", oldestFirst), oldestFirst,
		"replies_root")
	newest = repliesOf(scanAllDepths("k.created_at <= @after_time AND (k.created_at < @after_time OR k.id > @after_id)",
		newestFirst), newestFirst, "replies_newest")
	oldestShallow = repliesOf(scanByDepth(
		`(k.depth, k.created_at) >= (d.depth, @after_time) AND k.depth <= d.depth
            AND (k.created_at > @after_time OR k.id > @after_id)`,
		"k.depth, k.created_at", oldestFirst), oldestFirst, "replies_depth")
	newestShallow = repliesOf(scanByDepth(
		`(k.depth, k.created_at) <= (d.depth, @after_time) AND k.depth >= d.depth
            AND (k.created_at < @after_time OR k.id > @after_id)`,
		"k.depth DESC, k.created_at DESC", newestFirst), newestFirst, "replies_depth")
)

// Sort orders for replies.
const (
	oldestFirst = "k.created_at, k.id"
	newestFirst = "k.created_at DESC, k.id"
)

// scanAllDepths selects the keys of the next @max_rows replies after the cursor.
func scanAllDepths(afterCursor, order string) string {
	return `
        SELECT k.created_at, k.id FROM ingest.replies k
        WHERE ` + access.ReaderAdmitted + ` AND ` + readableThread + `
            AND k.community_id = @community AND k.root_id = @root AND k.depth <= @depth
            AND ` + afterCursor + `
        ORDER BY ` + order + ` LIMIT @max_rows`
}

// scanByDepth is like scanAllDepths but scans each depth separately and merges the results. Its
// index omits the ID so that it can serve both directions, which makes WITH TIES necessary. Callers
// express the depth as a range so that no other index can provide the order.
func scanByDepth(afterCursor, indexOrder, order string) string {
	return `
        SELECT k.created_at, k.id FROM (SELECT n::smallint AS depth FROM generate_series(1, @depth::bigint) AS n) AS d
        CROSS JOIN LATERAL (
            SELECT k.created_at, k.id FROM ingest.replies k
            WHERE k.community_id = @community AND k.root_id = @root AND ` + afterCursor + `
            ORDER BY ` + indexOrder + ` FETCH FIRST (@max_rows) ROWS WITH TIES
        ) AS k
        WHERE ` + access.ReaderAdmitted + ` AND ` + readableThread + `
        ORDER BY ` + order + ` LIMIT @max_rows`
}

// repliesOf wraps a key scan in a full statement. For each key, it returns whether the reply is
// readable and matches, and the JSON if it starts within the first @max_bytes bytes.
func repliesOf(scan, order, index string) func(repliesArgs) *stmt.Rows[candidate] {
	return stmt.Query[repliesArgs, candidate](access.ReaderCTE+`
SELECT k.created_at, k.id, k.size IS NOT NULL AS matched, CASE WHEN k.before < @max_bytes THEN k.body END AS raw
FROM (
    SELECT k.created_at, k.id, e.size, e.body,
        coalesce(sum(e.size) OVER (ORDER BY `+order+` ROWS UNBOUNDED PRECEDING) - e.size, 0) AS before
    FROM (`+scan+`
    ) AS k
    LEFT JOIN LATERAL (
        SELECT e.size, e.body FROM ingest.events_by_id(@community, k.id) AS e
        WHERE (@kinds::int[] IS NULL OR e.kind = ANY (@kinds::int[]))
            AND `+access.ReadableEvent+` AND `+access.VisibleInChannel+` OFFSET 0
    ) AS e ON true
) AS k
ORDER BY `+order, stmt.Uses("replies_root", index))
}

// readableThread is true if thread @root is in a readable channel, which must be @channel if that is set.
// Ingest keeps a thread within one channel, so checking one reply is enough. The cost of querying a
// hidden thread therefore does not reveal its length.
var readableThread = `EXISTS (
            SELECT FROM (
                SELECT k.created_at, k.id FROM ingest.replies k
                WHERE k.community_id = @community AND k.root_id = @root ORDER BY k.created_at, k.id LIMIT 1
            ) AS k
            CROSS JOIN ingest.events_by_id(@community, k.id) AS e
            JOIN ingest.channels_by_id(@community, e.channel_id) AS ch ON @channel::text = '' OR ch.h = @channel
            WHERE ` + access.ReachedChannel("ch", "@channel::text <> ''") + ` AND ` + access.ReadableChannel + `)`

// statement returns the query that scans up to maxRows replies after p's cursor.
func (p *Page) statement(r access.Reader, maxRows, maxBytes int) *stmt.Rows[candidate] {
	var kinds []int32 // NULL
	for _, k := range p.Kinds {
		kinds = append(kinds, int32(k))
	}
	at := p.AfterCreatedAt
	sql := oldest
	switch shallow := p.Depth < maxDepth; {
	case p.NewestFirst && shallow:
		sql = newestShallow
	case p.NewestFirst:
		sql = newest
	case shallow:
		sql = oldestShallow

	}
	if p.NewestFirst && len(p.AfterID) == 0 {
		at = math.MaxInt64
	}
	return sql(repliesArgs{
		Reader: r, Root: p.Root, Channel: p.Channel, Kinds: kinds, Depth: int64(min(p.Depth, math.MaxInt16)),
		AfterTime: at, AfterID: append([]byte{}, p.AfterID...), MaxRows: int64(maxRows), MaxBytes: int64(maxBytes),
	})
}

// candidate is a scanned reply.
type candidate struct {
	CreatedAt int64
	ID        []byte
	// Matched is true if the reply belongs in the results. Raw is nil if it does not, or if the byte
	// limit was reached.
	Matched bool
	Raw     commitlog.JSON
}

// scan returns up to maxRows candidates after p's cursor.
func (p *Page) scan(ctx context.Context, s Snapshot, r access.Reader, maxRows, maxBytes int) ([]candidate, error) {
	var found []candidate
	err := s.Send(ctx, func(b *pgx.Batch) {
		p.statement(r, maxRows, maxBytes).QueueAll(b, func(list []candidate) error {
			found = list
			return nil
		})
	})
	if err != nil {
		return nil, fmt.Errorf("read replies: %w", err)
	}
	return found, nil
}

// Replies returns the JSON of a page of replies and reports whether another page follows. The page
// ends early once it reaches 6 MiB.
func (s Snapshot) Replies(ctx context.Context, r access.Reader, page Page) (raws [][]byte, more bool, err error) {
	next := page
	bytesLeft := MaxPageBytes
	for maxRows := page.Limit + 1; ; maxRows = min(2*maxRows, maxScanRows) {
		found, err := next.scan(ctx, s, r, maxRows, bytesLeft)
		if err != nil {
			return nil, false, err
		}
		for _, c := range found {
			if !c.Matched {
				continue
			}
			if len(raws) == page.Limit || c.Raw == nil {
				return raws, true, nil
			}
			raws = append(raws, c.Raw)
			bytesLeft -= len(c.Raw)
		}
		if len(found) < maxRows {
			return raws, false, nil
		}
		last := found[len(found)-1]
		next.AfterCreatedAt = last.CreatedAt
		next.AfterID = last.ID
	}
}
