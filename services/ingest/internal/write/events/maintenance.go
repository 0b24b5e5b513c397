package events

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// ErasePage is the number of events that one transaction of bulk work erases. People's messages wait for that
// transaction, so it should take about as long as a few of them do.
const ErasePage = 50

// sqlExpiredCommunities looks at each community, so that the backlog of one does not hide the others.
// A hidden event has its real expiry as a negative number; see ingest.expiry.
var sqlExpiredCommunities = stmt.Query2[clock.Time, int, tenant.ID](`
SELECT c.id FROM ingest.communities c
CROSS JOIN LATERAL (
    SELECT expires_at FROM ingest.events
    WHERE community_id = c.id AND expires_at BETWEEN -$1::bigint AND $1 ORDER BY expires_at LIMIT 1
) AS oldest
ORDER BY oldest.expires_at LIMIT $2`, stmt.Scans("communities"), stmt.Uses("events_expiry"))

var sqlExpired = stmt.Query3[clock.Time, tenant.ID, int, int64](`
SELECT seq FROM ingest.events
WHERE expires_at BETWEEN -$1::bigint AND $1 AND community_id = $2
ORDER BY expires_at LIMIT $3`, stmt.Uses("events_expiry"))

var sqlEventsAt = stmt.Query2[tenant.ID, []int64, Row](`
SELECT $1::bigint AS community_id, e.body FROM unnest($2::bigint[]) AS q (seq)
CROSS JOIN ingest.events_by_seq($1, q.seq) AS e`)

// BackupState describes the latest backup.
type BackupState struct {
	// Age is that of the latest backup of all communities, or of the installation if there is none.
	Age            time.Duration
	DamagedObjects int64
}

var sqlBackupState = stmt.Query0[BackupState](`
SELECT now() - snapshot_at AS age, damaged_objects FROM ingest.backup_state`, stmt.Scans("backup_state"))

// BackupState returns what "apiary backup" has recorded.
func (s *Store) BackupState(ctx context.Context) (BackupState, error) {
	state, err := sqlBackupState().One(ctx, s.Pool)
	if err != nil {
		return state, fmt.Errorf("read backup state: %w", err)
	}
	return state, nil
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
		n, eraseErr := s.eraseExpired(ctx, community, now, limit)
		removed += n
		err = errors.Join(err, eraseErr)
	}
	return removed, err
}

// eraseExpired searches before it takes the lock, because the search passes the index entries of earlier pages.
func (s *Store) eraseExpired(ctx context.Context, community tenant.ID, now clock.Time, limit int) (int, error) {
	positions, err := sqlExpired(now, community, limit).All(ctx, s.Pool)
	if err != nil {
		return 0, fmt.Errorf("find expired events: %w", err)
	}
	return s.EraseSelected(ctx, community, sqlEventsAt(community, positions))
}

// Candidate is an event that a sweep has examined on its way from new events to old ones.
type Candidate struct {
	Ord, Seq int64
	// Covered is true if the sweep erases the event.
	Covered bool
}

// NextPage returns the positions of the covered events in page, and the highest ord that remains to be examined,
// or -1 if none does. page must be sorted by descending ord, and come from FETCH FIRST limit ROWS WITH TIES.
func NextPage(page []Candidate, limit int) (positions []int64, next int64) {
	for _, c := range page {
		if c.Covered {
			positions = append(positions, c.Seq)
		}
	}
	if len(page) < limit {
		return positions, -1
	}
	return positions, page[len(page)-1].Ord - 1
}

// EraseAt erases the events at up to ErasePage positions of the log, and runs advance in the same transaction, so
// that a failover cannot keep a sweep's cursor and lose its deletions. It reports whether advance changed a row.
// It holds the community lock. The commands in before run while the events still exist.
//
// A sweep keeps a cursor because Postgres keeps the index entries of deleted rows until a vacuum.
// Without one, each page would skip the entries of all earlier pages, and the total cost would be
// quadratic. The page size limits the rows that are examined, and the caller finds them before it
// takes the lock. A crash repeats one page at most. If two replicas run the same sweep, the one
// that fails to advance the cursor stops. The deletion of expired events, the deletion of a
// community and the other services' purges have no cursor. They search without the lock, and rely
// on the vacuum.
func (s *Store) EraseAt(
	ctx context.Context, community tenant.ID, positions []int64, advance stmt.Command, before ...stmt.Command,
) (advanced bool, err error) {
	_, err = s.eraseLocked(ctx, community, causeErased, sqlEventsAt(community, positions), func(b *pgx.Batch) {
		for _, command := range before {
			command.Queue(b)
		}
		advance.Queue(b).Exec(func(tag pgconn.CommandTag) error {
			advanced = tag.RowsAffected() > 0
			return nil
		})
	})
	return advanced && err == nil, err
}

// EraseSelected erases the events that query returns, and returns their number. It holds the community lock, so
// query should look up at most ErasePage events by their keys.
func (s *Store) EraseSelected(ctx context.Context, community tenant.ID, query *stmt.Rows[Row]) (int, error) {
	return s.eraseLocked(ctx, community, causeRemoved, query, func(*pgx.Batch) {})
}

// eraseLocked is like EraseSelected, and also sends the statements that queue adds.
func (s *Store) eraseLocked(
	ctx context.Context, community tenant.ID, why cause, query *stmt.Rows[Row], queue func(*pgx.Batch),
) (int, error) {
	var list []storedEvent
	err := s.InTx(ctx, func(conn *pgx.Conn) error {
		list = nil
		b := &pgx.Batch{}
		txn.QueueLock(b, community)
		query.QueueEach(b, collectStored(func(_ int, st storedEvent) { list = append(list, st) }))
		queue(b)
		if err := conn.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
		b = &pgx.Batch{}
		queueRaiseHistory(b, why, list...)
		queueErase(b, list, true)
		return conn.SendBatch(ctx, b).Close()
	})
	if err != nil {
		return 0, fmt.Errorf("erase events: %w", err)
	}
	if len(list) > 0 {
		s.cfg.OnHistoryChange()
	}
	return len(list), nil
}
