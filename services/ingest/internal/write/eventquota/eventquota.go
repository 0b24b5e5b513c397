// Package eventquota counts each community's stored events against its event-size quota (ADR 95).
//
// A commit counts nothing. A job adds the events that were appended since its last run, and a trigger
// subtracts the deleted ones. Package policy rejects new content while a community is marked as full.
package eventquota

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// countPage is the number of log positions that one transaction counts. Deletions wait for it.
const countPage = 10_000

// sqlUsage returns a usage for each active community that has a quota or is still counted. $1 is the
// quota's name and $2 its default.
var sqlUsage = stmt.Query2[string, int64, usage](`
SELECT c.id AS community, q.quota, u.community_id IS NOT NULL AS counted, coalesce(u.bytes, 0) AS bytes,
    coalesce(u.is_full, false) AS is_full,
    coalesce((SELECT h.seq FROM commitlog.heads h WHERE h.community_id = c.id), 0) - coalesce(u.seq, 0) AS backlog,
    coalesce((SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id
        ORDER BY h.is_primary DESC, h.host LIMIT 1), '') AS host
FROM ingest.communities c
CROSS JOIN LATERAL (SELECT coalesce((c.quotas ->> $1::text)::bigint, $2) AS quota) AS q
LEFT JOIN LATERAL (SELECT * FROM ingest.event_usage u WHERE u.community_id = c.id OFFSET 0) AS u ON true
WHERE c.archived_at IS NULL AND (q.quota > 0 OR u.community_id IS NOT NULL)`, stmt.Scans("communities"),
	stmt.Uses("community_hosts_community"))

type claimRow struct {
	Seq  int64
	Upto int64
}

// sqlClaim returns the next range of up to $2 positions.
var sqlClaim = stmt.Query2[tenant.ID, int, claimRow](`
SELECT u.seq, least(u.seq + $2, (SELECT h.seq FROM commitlog.heads h WHERE h.community_id = $1)) AS upto
FROM ingest.event_usage u WHERE u.community_id = $1 FOR NO KEY UPDATE SKIP LOCKED`)

// It is separate from sqlClaim because it needs a snapshot from after the lock.
var sqlCount = stmt.Query3[tenant.ID, int64, int64, int64](`
UPDATE ingest.event_usage SET seq = $3, bytes = bytes + (
    SELECT coalesce(sum(ingest.quota_bytes(e.size)), 0) FROM (
        SELECT size FROM ingest.events WHERE community_id = $1 AND seq > $2 AND seq <= $3
        UNION ALL
        SELECT size FROM ingest.held_events WHERE community_id = $1 AND seq > $2 AND seq <= $3) AS e)
WHERE community_id = $1 RETURNING bytes`, stmt.Uses("events_pkey", "held_events_pkey"))

var sqlMark = stmt.Exec2[tenant.ID, int64](`
INSERT INTO ingest.event_usage AS u (community_id) VALUES ($1)
ON CONFLICT (community_id) DO UPDATE SET is_full = u.bytes >= $2`)

var sqlForget = stmt.Exec1[tenant.ID](`DELETE FROM ingest.event_usage WHERE community_id = $1`)

// usage is a row of sqlUsage.
type usage struct {
	Community    tenant.ID
	Host         string
	Quota, Bytes int64
	Backlog      int64 // log positions that are not counted yet
	Counted      bool  // the community has a row in ingest.event_usage
	IsFull       bool
}

// Counter keeps ingest.event_usage up to date. Any number of replicas can run one.
type Counter struct {
	DB *events.Store
	// DefaultQuota applies to communities without an override, in bytes. Zero is unlimited.
	DefaultQuota int64

	latest atomic.Pointer[[]usage] // nil before the first step
}

// Step counts one page of new events in each community that has a quota, and marks the communities that
// have become full or have room again. It reports whether more events are waiting.
func (c *Counter) Step(ctx context.Context) (more bool, err error) {
	all, err := sqlUsage(quota.EventSize, c.DefaultQuota).All(ctx, c.DB.Pool)
	if err != nil {
		return false, fmt.Errorf("read storage usage: %w", err)
	}
	for i := range all {
		behind, updateErr := c.update(ctx, &all[i])
		more = more || behind
		if updateErr != nil && !errors.Is(updateErr, txn.ErrNoCommunity) {
			err = errors.Join(err, fmt.Errorf("count storage of %s: %w", all[i].Host, updateErr))
		}
	}
	c.latest.Store(&all)
	return more, err
}

// update advances one community, and reports whether it has more to count.
func (c *Counter) update(ctx context.Context, u *usage) (more bool, err error) {
	if u.Quota == 0 {
		return false, c.modify(ctx, u.Community, sqlForget(u.Community))
	}
	if u.Counted && u.Backlog > 0 {
		if more, err = c.count(ctx, u); err != nil {
			return false, err
		}
	}
	if u.Counted && u.IsFull == (u.Bytes >= u.Quota) {
		return more, nil
	}
	return more || !u.Counted, c.modify(ctx, u.Community, sqlMark(u.Community, u.Quota))
}

// count adds one page to u.Bytes, and reports whether the page was full. It skips a community that a
// deletion or another replica is updating.
func (c *Counter) count(ctx context.Context, u *usage) (more bool, err error) {
	var row claimRow
	err = c.DB.InTx(ctx, func(conn *pgx.Conn) error {
		if err := sqlClaim(u.Community, countPage).Scan(ctx, conn, &row); err != nil {
			return err
		}
		return sqlCount(u.Community, row.Seq, row.Upto).Scan(ctx, conn, &u.Bytes)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	return row.Upto-row.Seq == countPage, err
}

// modify runs a statement under the community lock. That invalidates cached permissions, and ensures that
// every deletion either sees a new row of ingest.event_usage or has committed before it.
func (c *Counter) modify(ctx context.Context, community tenant.ID, statement stmt.Command) error {
	_, err := c.DB.ModifyActive(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
		return tx.Run(ctx, "update usage", statement)
	})
	return err
}

// Observe registers the gauges of usage and quota. They show what the latest Step saw.
func (c *Counter) Observe(m metric.Meter) error {
	used, usedErr := m.Int64ObservableGauge("apiary_ingest_quota_used_bytes", metric.WithUnit("By"),
		metric.WithDescription("Stored events that count toward a community's event-size quota, by host."))
	limit, limitErr := m.Int64ObservableGauge("apiary_ingest_quota_limit_bytes", metric.WithUnit("By"),
		metric.WithDescription("The event-size quota in effect, by host."))
	_, err := m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		all := c.latest.Load()
		if all == nil {
			return nil
		}
		for _, u := range *all {
			if u.Quota > 0 {
				labels := metric.WithAttributes(attribute.String("host", u.Host), attribute.String("quota", quota.EventSize))
				o.ObserveInt64(used, u.Bytes, labels)
				o.ObserveInt64(limit, u.Quota, labels)
			}
		}
		return nil
	}, used, limit)
	return errors.Join(usedErr, limitErr, err)
}
