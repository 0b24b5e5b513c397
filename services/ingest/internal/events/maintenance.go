package events

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

const (
	sqlNow = `SELECT clock_timestamp()`

	sqlEnsurePartitions = `SELECT ingest.ensure_event_partitions($1, $2)`

	// Index: events_expiry.
	sqlExpiredCommunities = `
SELECT DISTINCT community_id
FROM (SELECT community_id FROM ingest.events WHERE expires_at <= $1 ORDER BY expires_at LIMIT $2) AS expired`

	// Index: events_expiry.
	sqlExpired = `
SELECT 1::bigint, community_id, raw FROM ingest.events
WHERE expires_at <= $1 AND community_id = $2
ORDER BY expires_at LIMIT $3`
)

// Now returns the database's time, which gives all replicas the same view of what is due.
func (s *Store) Now(ctx context.Context) (time.Time, error) {
	var now time.Time
	if err := s.Pool.QueryRow(ctx, sqlNow).Scan(&now); err != nil {
		return time.Time{}, fmt.Errorf("read database clock: %w", err)
	}
	return now, nil
}

// EnsurePartitions creates the monthly partitions for the given number of months, starting with the
// month of from. It returns the number of tables created. Replicas can call it concurrently.
func (s *Store) EnsurePartitions(ctx context.Context, from time.Time, months int) (int, error) {
	var created int
	if err := s.Pool.QueryRow(ctx, sqlEnsurePartitions, from, months).Scan(&created); err != nil {
		return 0, fmt.Errorf("ensure event partitions: %w", err)
	}
	return created, nil
}

// BackupRunning reports whether a backup or restore is in progress.
func (s *Store) BackupRunning(ctx context.Context) (running bool, err error) {
	if err := s.Pool.QueryRow(ctx, `SELECT ingest.backup_running()`).Scan(&running); err != nil {
		return false, fmt.Errorf("check for a running backup: %w", err)
	}
	return running, nil
}

// BackupAge returns the age of the latest backup of all communities, or of the installation if
// there is none.
func (s *Store) BackupAge(ctx context.Context) (age time.Duration, err error) {
	if err := s.Pool.QueryRow(ctx, `SELECT now() - snapshot_at FROM ingest.backup_state`).Scan(&age); err != nil {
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
func (s *Store) SweepExpired(ctx context.Context, now time.Time, limit int) (int, error) {
	communities, err := s.QueryIDs(ctx, sqlExpiredCommunities, now.Unix(), limit)
	if err != nil {
		return 0, fmt.Errorf("find expired events: %w", err)
	}
	removed := 0
	for _, community := range communities {
		n, err := s.EraseSelected(ctx, community, sqlExpired, now.Unix(), community, limit)
		removed += n
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// EraseSelected erases the events that query returns as (ordinal, community_id, raw) rows, and
// returns their number. It holds the exclusive community lock, so that no address disappears while
// a batch is resolving it. query should therefore have a small LIMIT.
func (s *Store) EraseSelected(ctx context.Context, community int64, query string, args ...any) (int, error) {
	locks := txn.Locks{}
	locks.Exclusive(txn.CommunityLock(community))
	removed := 0
	err := s.InTx(ctx, locks, func(conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, query, args...)
		if err != nil {
			return err
		}
		var list []storedEvent
		if err := collectStored(func(_ int, st storedEvent) { list = append(list, st) })(rows); err != nil {
			return err
		}
		removed = len(list)
		return erase(ctx, conn, list)
	})
	if err != nil {
		return 0, fmt.Errorf("erase events: %w", err)
	}
	return removed, nil
}
