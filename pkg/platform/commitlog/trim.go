package commitlog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

const (
	// summaryRetention lets fanout repair a gap in live delivery.
	summaryRetention = 10 * time.Minute
	// resumeRetention keeps the rows that a resume needs: due reminders, and the last positions of
	// earlier epochs. It must be at least the TTL of the gateway's cursors.
	resumeRetention = 30 * 24 * time.Hour
	// catchUpTime keeps expired entries for a consumer whose cursor has moved this recently. A restore
	// relies on it, because the backlog in an archive can have any age.
	catchUpTime = time.Hour
)

type trimArgs struct {
	MaxRetention     time.Duration
	Limit            int
	SummaryRetention time.Duration
	ResumeRetention  time.Duration
	CatchUpTime      time.Duration
}

type trimRow struct {
	Trimmed int
	Dropped int
}

// The tables hold only what is short-lived, so they are scanned instead of having indexes on time. For
// that reason, summaries expire by the wall clock. Losing one only closes a subscription as lagged.
var sqlTrim = stmt.Query[trimArgs, trimRow](`
WITH confirmed AS MATERIALIZED (
    SELECT t - @max_retention::interval AS expiry, t - @resume_retention::interval AS resume_expiry,
        t - @catch_up_time::interval AS catch_up
    FROM public.confirmed_now() AS t
), entries AS (
    DELETE FROM commitlog.entries WHERE ctid = ANY (ARRAY(
        SELECT e.ctid FROM commitlog.entries e
        WHERE CASE e.type
            WHEN 'summary' THEN e.committed_at < now() - @summary_retention::interval
            WHEN 'reminder' THEN e.committed_at < (SELECT resume_expiry FROM confirmed)
            ELSE NOT EXISTS (SELECT FROM commitlog.cursors c WHERE c.community_id = e.community_id AND c.seq < e.seq
                AND (e.committed_at >= (SELECT expiry FROM confirmed)
                    OR c.moved_at >= (SELECT catch_up FROM confirmed)
                    OR public.is_backdated(e.committed_at, (SELECT expiry FROM confirmed))))
            END
        LIMIT @limit FOR UPDATE SKIP LOCKED))
    RETURNING community_id, seq, type
), records AS (
    DELETE FROM commitlog.audit_records WHERE ctid = ANY (ARRAY(
        SELECT r.ctid FROM commitlog.audit_records r
        WHERE NOT EXISTS (SELECT FROM commitlog.consumers WHERE wants_audit)
            OR r.created_at < (SELECT expiry FROM confirmed)
            AND NOT public.is_backdated(r.created_at, (SELECT expiry FROM confirmed)) AND NOT EXISTS (
                SELECT FROM commitlog.cursors c JOIN commitlog.consumers k ON k.name = c.consumer
                WHERE c.community_id = r.community_id AND k.wants_audit
                    AND c.moved_at >= (SELECT catch_up FROM confirmed))
        LIMIT @limit FOR UPDATE SKIP LOCKED))
    RETURNING community_id
), letters AS (
    DELETE FROM commitlog.dead_letters WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM commitlog.dead_letters WHERE failed_at < (SELECT expiry FROM confirmed)
            AND NOT public.is_backdated(failed_at, (SELECT expiry FROM confirmed))
            LIMIT @limit FOR UPDATE SKIP LOCKED))
    RETURNING consumer, community_id
), histories AS (
    DELETE FROM commitlog.histories WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM commitlog.histories WHERE ended_at < (SELECT resume_expiry FROM confirmed)
            LIMIT @limit FOR UPDATE SKIP LOCKED))
    RETURNING 1
), lost AS (
    SELECT c.consumer, e.community_id FROM entries e
    JOIN commitlog.cursors c ON c.community_id = e.community_id AND c.seq < e.seq WHERE e.type = 'removed'
    UNION ALL SELECT c.name, r.community_id FROM records r, commitlog.consumers c WHERE c.wants_audit
    UNION ALL SELECT consumer, community_id FROM letters
), reported AS (
    INSERT INTO commitlog.gaps AS g (consumer, community_id, dropped)
    SELECT consumer, community_id, count(*) FROM lost GROUP BY consumer, community_id ORDER BY consumer, community_id
    ON CONFLICT (consumer, community_id) DO UPDATE SET dropped = g.dropped + excluded.dropped
)
SELECT (SELECT count(*) FROM entries) + (SELECT count(*) FROM records) + (SELECT count(*) FROM letters)
        + (SELECT count(*) FROM histories) AS trimmed,
    (SELECT count(*) FROM lost) AS dropped`,
	stmt.Scans("audit_records", "consumers", "cursors", "dead_letters", "entries", "histories"),
	stmt.WallClock("only summaries expire by it"))

// Trim deletes up to limit rows from each of the log's side tables, in one statement, and returns
// how many it deleted in total. More may remain if that is at least limit. pool must use ingest's role.
//
// A removed event is kept until every cursor has passed it. Removed events, audit records and dead
// letters that are older than maxRetention are deleted regardless, unless their consumer is
// catching up. dropped counts them once for each consumer that had not processed them. That
// consumer learns of the loss through Batch.Gap. Stored events never expire this way.
func Trim(
	ctx context.Context, pool *pgxpool.Pool, maxRetention time.Duration, limit int,
) (trimmed, dropped int, err error) {
	var row trimRow
	args := trimArgs{
		MaxRetention: maxRetention, Limit: limit, SummaryRetention: summaryRetention,
		ResumeRetention: resumeRetention, CatchUpTime: min(catchUpTime, maxRetention),
	}
	err = sqlTrim(args).Scan(ctx, pool, &row)
	trimmed = row.Trimmed
	dropped = row.Dropped
	if err != nil {
		return 0, 0, fmt.Errorf("trim commit log: %w", err)
	}
	return trimmed, dropped, nil
}

// Stats describes the commit log of the whole cluster.
type Stats struct {
	// Bytes is the size on disk of the entries that are not stored events, of audit records and of dead
	// letters. It includes free space that Postgres will reuse.
	Bytes int64
	// Consumers is sorted by name.
	Consumers []ConsumerStats
}

// ConsumerStats describes the backlog of a durable consumer.
type ConsumerStats struct {
	Name string
	// Lag is the age of the oldest unprocessed event or audit record, or 0 if there is none.
	Lag           time.Duration
	DeadLetters   int64
	PendingPurges int64
}

var sqlStats = stmt.Query0[Stats](`
SELECT pg_total_relation_size('commitlog.entries') + pg_total_relation_size('commitlog.audit_records')
    + pg_total_relation_size('commitlog.dead_letters') AS bytes,
ARRAY(
    SELECT (c.name,
        greatest(interval '0', now() - least(
            (SELECT min(least(
                (SELECT e.committed_at FROM ingest.events e
                    WHERE e.community_id = k.community_id AND e.seq > k.seq ORDER BY e.seq LIMIT 1),
                (SELECT e.committed_at FROM commitlog.entries e
                    WHERE e.community_id = k.community_id AND e.seq > k.seq AND e.type = 'removed'
                    ORDER BY e.seq LIMIT 1)))
            FROM commitlog.cursors k JOIN commitlog.heads h USING (community_id)
            WHERE c.wants_envelopes AND k.consumer = c.name AND k.seq < h.seq),
            (SELECT min(created_at) FROM commitlog.audit_records WHERE c.wants_audit))),
        (SELECT count(*) FROM commitlog.dead_letters WHERE consumer = c.name),
        (SELECT count(*) FROM commitlog.purges WHERE consumer = c.name))
    FROM commitlog.consumers c ORDER BY c.name) AS consumers`,
	stmt.Scans("audit_records", "consumers", "cursors", "heads"),
	stmt.Uses("dead_letters_pkey", "entries_pkey", "events_pkey", "purges_pkey"),
	stmt.CrossesCommunities("dead_letters", "purges"))

// ReadStats returns the size of the log and each consumer's backlog, using one statement. pool must
// use ingest's role.
func ReadStats(ctx context.Context, pool *pgxpool.Pool) (Stats, error) {
	var stats Stats
	if err := sqlStats().Scan(ctx, pool, &stats); err != nil {
		return Stats{}, fmt.Errorf("read commit log statistics: %w", err)
	}
	return stats, nil
}
