package page

import (
	"bytes"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Related events beyond these limits are omitted, oldest first, so that nobody can make a channel
// unreadable by adding reactions or edits.
const (
	maxRelated      = 4000
	maxRelatedBytes = 4 << 20
)

// maxParticipants matches the limit in the thread summaries that ingest publishes.
const maxParticipants = 10

// relatedScan holds the parameters of selectRelated.
type relatedScan struct {
	Targets                 []nostr.ID
	Kinds                   []nostr.Kind
	Budget, Limit, MaxBytes int64
}

type relatedRow struct {
	ID   nostr.ID
	Body commitlog.JSON
}

type relatedArgs struct {
	access.Reader
	relatedScan
	Channel string
}

// sqlRelated selects the related events in @channel, or anywhere if that is empty.
var sqlRelated = stmt.Query[relatedArgs, relatedRow](access.ReaderCTE+`,`+selectRelated(access.ReaderAdmitted+` AND CASE
        WHEN @channel::text = '' THEN `+access.VisibleEvent+`
        ELSE e.channel_id = (
                SELECT ch.id FROM ingest.channels_by_h(@community, @channel) AS ch WHERE `+access.ReadableChannel+`)
            AND `+access.VisibleInChannel+` END`), stmt.Uses("event_tags_kind"))

type timelineRelatedArgs struct {
	access.Resolved
	relatedScan
	ChannelID int64
}

// sqlTimelineRelated is sqlRelated for a snapshot in which the reader was found to have access to @channel_id.
var sqlTimelineRelated = stmt.Query[timelineRelatedArgs, relatedRow](
	`WITH`+selectRelated(`e.channel_id = @channel_id AND `+access.ForResolved(access.VisibleInChannel)),
	stmt.Uses("event_tags_kind"))

// selectRelated continues a WITH clause. It selects the visible events of @kinds whose e tag names one of @targets,
// newest first. Every reply names its root, so the scan uses the index that has the kinds. One target can use a tenth
// of the budget, and its edits come before its reactions.
func selectRelated(visible string) string {
	return `
tagged AS (
    SELECT DISTINCT k.ord, k.seq FROM unnest(@targets::bytea[]) AS q (id) CROSS JOIN LATERAL (
        SELECT k.ord, k.seq FROM ingest.event_tags k
        WHERE k.key + 0 = ingest.author_key(sha256(
                (SELECT index_salt FROM ingest.communities WHERE id = @community)
                || 'e'::bytea || ingest.tag_key(q.id)))
            AND nullif(k.kind, 9) IS NOT NULL AND nullif(k.kind, 9) = ANY (@kinds::integer[])
            AND k.community_id = @community
        ORDER BY nullif(k.kind, 9) DESC, k.ord DESC LIMIT @budget::bigint / 10
    ) AS k
    ORDER BY k.ord DESC LIMIT @budget
)
SELECT id, body FROM (
    SELECT e.id, e.body, sum(e.size) OVER (ORDER BY k.ord DESC ROWS UNBOUNDED PRECEDING) - e.size AS bytes_before
    FROM tagged k CROSS JOIN ingest.events_by_seq(@community, k.seq) AS e
    WHERE ` + visible + `
    ORDER BY k.ord DESC LIMIT @limit
) AS related WHERE bytes_before < @max_bytes`
}

// queueRelated adds the events that change how the targets are displayed.
func (b *builder) queueRelated(batch *pgx.Batch) {
	if !b.Related || len(b.targets) == 0 {
		return
	}
	kinds := []nostr.Kind{nostr.KindReaction, nostr.KindMessageEdit}
	if b.History == nil { // no page has a deleted event, but Buzz's protocol includes the deletions
		kinds = append(kinds, nostr.KindDeletion, nostr.KindDeleteEvent)
	}
	scan := relatedScan{
		Targets: b.targets, Kinds: kinds,
		Budget: b.snapshot.Budget(), Limit: maxRelated, MaxBytes: min(b.bytesLeft, maxRelatedBytes),
	}
	var related *stmt.Rows[relatedRow]
	if b.History != nil {
		related = sqlTimelineRelated(timelineRelatedArgs{Resolved: b.resolved, relatedScan: scan, ChannelID: b.channelID})
	} else {
		related = sqlRelated(relatedArgs{Reader: b.Reader, relatedScan: scan, Channel: b.Channel})
	}
	related.QueueEach(batch, func(row relatedRow) error {
		if !slices.Contains(b.targets, row.ID) {
			b.page.Related = append(b.page.Related, row.Body)
		}
		return nil
	})
}

type threadRow struct {
	ID                     []byte
	Replies, Descendants   uint32
	SummaryAt, LastReplyAt int64
	// Authors holds the keys of the newest 32 replies, newest first, without separators.
	Authors []byte
}

type threadsArgs struct {
	Community tenant.ID
	Roots     []nostr.ID
	Now       int64
	// Empty includes the threads that have no replies left.
	Empty bool
}

// sqlThreads summarizes the threads with @roots. It checks no access. The stored counts include
// expired replies until they are purged, so each of those counts as a change.
//
// Our own API returns summaries as plain data, but Buzz's clients expect each as an event that the
// relay has signed. Its created_at is its version: the time of the thread's last change, plus a
// second for each such reply. Every change must raise that sum, even a change back to an earlier
// count. An unchanged summary then has the same ID on every replica, so ingest caches its signature
// and never invalidates it. Signing each summary anew would take two thirds of a page's time. If a
// failover or a restore loses a reply, a client can show the higher count until it reloads or the
// thread changes.
var sqlThreads = stmt.Query[threadsArgs, threadRow](`
SELECT c.id, c.replies - x.replies AS replies, c.descendants - x.descendants AS descendants,
    c.summary_at + x.descendants AS summary_at, newest.last_reply_at, newest.authors
FROM unnest(@roots::bytea[]) WITH ORDINALITY AS q (id, n)
JOIN ingest.reply_counts_by_id(@community, q.id) AS c ON c.descendants > 0 OR @empty
CROSS JOIN LATERAL (
    SELECT count(*) FILTER (WHERE x.parent_id = c.id) AS replies, count(*) AS descendants FROM ingest.replies x
    WHERE x.community_id = @community AND x.root_id = c.id AND x.expires_at <= @now
) AS x
CROSS JOIN LATERAL (
    SELECT coalesce(max(r.created_at), 0) AS last_reply_at, string_agg(r.pubkey, '') AS authors FROM (
        SELECT r.created_at, r.pubkey FROM ingest.replies r
        WHERE r.community_id = @community AND r.root_id = c.id AND `+access.Unexpired("r", "@now")+`
        ORDER BY r.created_at DESC, r.id DESC LIMIT 32
    ) AS r HAVING count(*) > 0 OR @empty
) AS newest
ORDER BY q.n`, stmt.Uses("replies_expiring", "replies_root"))

// queueThreads adds the summaries of the rows, which the reader was found to have access to in this snapshot.
func (b *builder) queueThreads(batch *pgx.Batch) {
	if !b.Summaries || len(b.roots) == 0 {
		return
	}
	args := threadsArgs{Community: b.Reader.Community, Roots: b.roots, Now: b.Reader.Now, Empty: len(b.ThreadsOf) > 0}
	sqlThreads(args).QueueEach(batch, func(row threadRow) error {
		var participants [][]byte
		for key := range slices.Chunk(row.Authors, len(nostr.PubKey{})) {
			isListed := slices.ContainsFunc(participants, func(p []byte) bool { return bytes.Equal(p, key) })
			if !isListed && len(participants) < maxParticipants {
				participants = append(participants, key)
			}
		}
		b.page.Threads = append(b.page.Threads, &searchv1.Thread{
			Root: row.ID, Replies: row.Replies, Descendants: row.Descendants, LastReplyAt: row.LastReplyAt,
			Participants: participants, SummaryAt: row.SummaryAt,
		})
		return nil
	})
}
