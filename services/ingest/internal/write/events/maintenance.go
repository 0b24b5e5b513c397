package events

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlExpiredCommunities looks at each community, so that the backlog of one does not hide the others.
var sqlExpiredCommunities = stmt.Query2[clock.Time, int, tenant.ID](`
SELECT c.id FROM ingest.communities c
CROSS JOIN LATERAL (
    SELECT expires_at FROM ingest.events WHERE community_id = c.id AND expires_at <= $1 ORDER BY expires_at LIMIT 1
) AS oldest
ORDER BY oldest.expires_at LIMIT $2`, stmt.Scans("communities"), stmt.Uses("events_expiry"))

var sqlExpired = stmt.Query3[clock.Time, tenant.ID, int, Row](`
SELECT community_id, body FROM ingest.events
WHERE expires_at <= $1 AND community_id = $2
ORDER BY expires_at LIMIT $3`, stmt.Uses("events_expiry"))

var sqlBackupAge = stmt.Query0[time.Duration](`
SELECT now() - snapshot_at FROM ingest.backup_state`, stmt.Scans("backup_state"))

// BackupAge returns the age of the latest backup of all communities, or of the installation if
// there is none.
func (s *Store) BackupAge(ctx context.Context) (age time.Duration, err error) {
	if err := sqlBackupAge().Scan(ctx, s.Pool, &age); err != nil {
		return 0, fmt.Errorf("read backup age: %w", err)
	}
	return age, nil
}

// UnsafeSettings returns the Postgres settings that could lose committed data.
func (s *Store) UnsafeSettings(ctx context.Context) ([]string, error) {
	return postgres.UnsafeSettings(ctx, s.Pool)
}

// SweepExpired erases up to limit expired events (NIP-40) per community. It returns the number
// erased, so 0 means that no work remains.
func (s *Store) SweepExpired(ctx context.Context, now clock.Time, limit int) (int, error) {
	communities, err := sqlExpiredCommunities(now, limit).All(ctx, s.Pool)
	if err != nil {
		return 0, fmt.Errorf("find expired events: %w", err)
	}
	removed := 0
	for _, community := range communities {
		n, eraseErr := s.EraseSelected(ctx, community, sqlExpired(now, community, limit))
		removed += n
		err = errors.Join(err, eraseErr)
	}
	return removed, err
}

// EraseSelected erases the events that query returns as (ordinal, community_id, body) rows, and
// returns their number. It holds the community lock, so query should have a small LIMIT.
func (s *Store) EraseSelected(ctx context.Context, community tenant.ID, query stmt.Rows[Row]) (int, error) {
	return s.eraseLocked(ctx, community, func(b *pgx.Batch, found func(storedEvent)) {
		query.QueueEach(b, collectStored(func(_ int, st storedEvent) { found(st) }))
	})
}

// eraseLocked takes the community lock, and erases the events that the queries of find report.
func (s *Store) eraseLocked(
	ctx context.Context, community tenant.ID, find func(b *pgx.Batch, found func(storedEvent)),
) (int, error) {
	var list []storedEvent
	err := s.InTx(ctx, func(conn *pgx.Conn) error {
		list = nil
		b := &pgx.Batch{}
		txn.QueueLock(b, community)
		find(b, func(st storedEvent) { list = append(list, st) })
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
		return erase(ctx, conn, list)
	})
	if err != nil {
		return 0, fmt.Errorf("erase events: %w", err)
	}
	return len(list), nil
}
