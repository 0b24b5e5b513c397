package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

const (
	// replicaPoll is the delay between checks of a replica that is behind.
	replicaPoll = 2 * time.Millisecond
	// replicaCheckTimeout is how long a replica may take to respond to one check.
	replicaCheckTimeout = time.Second
)

const (
	// readFence runs on the primary. Events are committed synchronously, so every event in the
	// snapshot precedes the flush position.
	readFence = `
SELECT pg_current_snapshot()::text, pg_current_wal_flush_lsn()::text,
    ('x' || pg_walfile_name(pg_current_wal_flush_lsn()))::bit(32)::integer, (pg_control_system()).system_identifier,
    (extract(epoch FROM clock_timestamp()) * 1000000)::bigint`

	// checkFence reports whether a standby streams from cluster $3 on timeline $2, and whether it has
	// replayed position $1. Positions are not comparable across timelines.
	checkFence = `
SELECT EXISTS (SELECT FROM pg_stat_wal_receiver) AND (pg_control_system()).system_identifier = $3
        AND greatest((pg_control_checkpoint()).timeline_id, (pg_control_recovery()).min_recovery_end_timeline) = $2,
    coalesce(pg_last_wal_replay_lsn() >= $1::text::pg_lsn, false)`

	// standbySnapshot returns the xmax of a standby's snapshot and the lower transaction IDs that are
	// currently uncommitted. Only those that were running ($1) or had not started ($2 and up) at the
	// fence can be. xmax is capped to bound the work on an unrelated server.
	standbySnapshot = `
SELECT s.xmax, ARRAY(
    SELECT x FROM (SELECT unnest($1::bigint[]) UNION ALL SELECT generate_series($2::bigint, s.xmax - 1)) AS c (x)
    WHERE CASE WHEN x < s.xmax THEN pg_xact_status(x::text::xid8) <> 'committed' END ORDER BY x)
FROM least(pg_snapshot_xmax(pg_current_snapshot())::text::bigint, $2::bigint + 1000000) AS s (xmax)`
)

// Reasons for running a query on the primary.
var (
	// ErrReplicaBypassed means that the replica was not tried, because it failed recently.
	ErrReplicaBypassed = errors.New("the replica failed recently")
	errReplicaBehind   = errors.New("the replica did not catch up in time")
	errReplicaDiverged = errors.New("the replica is not streaming from the primary's timeline")
)

// Replica configures reads from a Postgres standby.
type Replica struct {
	Pool *pgxpool.Pool
	// MaxWait limits both the wait for a connection and the wait for the standby to catch up.
	MaxWait time.Duration
	// Cooldown is how long the standby is bypassed after a failure.
	Cooldown time.Duration
	// Observe is called for each query: with nil if the standby ran it, and otherwise with the reason.
	Observe func(context.Context, error)

	store       *Store
	bypassUntil atomic.Pointer[time.Time]
}

// UseReplica makes event queries run on r whenever it is current. Call it before using s.
func (s *Store) UseReplica(r *Replica) {
	r.store = New(r.Pool, r.MaxWait, s.queryTimeout)
	s.replica = r
}

// fence is the state of the primary that a standby must reach before it may run a query.
type fence struct {
	snapshot Snapshot
	lsn      string
	timeline int32
	readAt   time.Time // just before the fence was requested
}

// readFunc runs a query. On a standby, conn is already in a transaction that has the given
// snapshot. On the primary, standby is nil.
type readFunc func(ctx context.Context, conn *pgx.Conn, standby *Snapshot) error

// readFresh is like readBulk but prefers the replica. Either way, fn sees every transaction that
// committed before the call.
func (s *Store) readFresh(ctx context.Context, fn readFunc) error {
	if s.replica != nil {
		if done, err := s.readReplica(ctx, fn); done {
			return err
		}
	}
	return s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error { return fn(ctx, conn, nil) })
}

// readReplica tries fn on the replica. It returns false if the caller should use the primary.
func (s *Store) readReplica(ctx context.Context, fn readFunc) (done bool, err error) {
	r := s.replica
	if until := r.bypassUntil.Load(); until != nil && time.Now().Before(*until) {
		r.Observe(ctx, ErrReplicaBypassed)
		return false, nil
	}
	var f fence
	if err := s.read(ctx, f.read); err != nil {
		return true, err
	}
	var snapshot *Snapshot
	_, err = r.store.readOnce(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		defer recoverConn(ctx, conn)
		if snapshot, err = f.await(ctx, conn, r.MaxWait); err != nil {
			return err
		}
		return fn(ctx, conn, snapshot)
	})
	if err != nil && (ctx.Err() != nil || snapshot != nil && postgres.IsTimeout(err)) {
		return true, toFault(ctx, err) // the primary would do no better
	}
	r.Observe(ctx, err)
	if err != nil {
		r.bypassUntil.Store(new(time.Now().Add(r.Cooldown)))
	}
	return err == nil, nil
}

func (f *fence) read(ctx context.Context, conn *pgx.Conn) error {
	var text string
	var databaseID, now int64
	f.readAt = time.Now()
	err := conn.QueryRow(ctx, readFence).Scan(&text, &f.lsn, &f.timeline, &databaseID, &now)
	if err != nil {
		return fmt.Errorf("read WAL position: %w", err)
	}
	f.snapshot, err = parseSnapshot(uint64(databaseID), text)
	f.snapshot.TakenAt = now
	return err
}

// await calls enter until the standby has reached f or maxWait has passed.
func (f *fence) await(ctx context.Context, conn *pgx.Conn, maxWait time.Duration) (*Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, maxWait+replicaCheckTimeout)
	defer cancel()
	for deadline := time.Now().Add(maxWait); ; lifecycle.Sleep(ctx, replicaPoll) {
		snapshot, err := f.enter(ctx, conn)
		if !errors.Is(err, errReplicaBehind) || time.Now().After(deadline) {
			return snapshot, err
		}
		recoverConn(ctx, conn)
	}
}

// enter begins a transaction on a standby and returns its snapshot, or an error if the standby has
// not reached f. It uses one pipeline, so that a pooler cannot switch servers after the check.
//
// On a standby, pg_current_snapshot does not list running transactions, so a gateway would mistake
// their events for duplicates. enter lists them itself, just before and just after the snapshot is
// taken. If the two lists are equal, they are also correct for the snapshot.
func (f *fence) enter(ctx context.Context, conn *pgx.Conn) (*Snapshot, error) {
	var streaming, current bool
	var before, after Snapshot
	b := &pgx.Batch{}
	queueSnapshot := func(s *Snapshot) {
		b.Queue(standbySnapshot, f.snapshot.InProgress, f.snapshot.Xmax).
			QueryRow(func(row pgx.Row) error { return row.Scan(&s.Xmax, &s.InProgress) })
	}
	b.Queue(`BEGIN ISOLATION LEVEL READ COMMITTED`)
	b.Queue(checkFence, f.lsn, f.timeline, int64(f.snapshot.DatabaseID)).
		QueryRow(func(row pgx.Row) error { return row.Scan(&streaming, &current) })
	queueSnapshot(&before)
	b.Queue(commit)
	b.Queue(begin)
	queueSnapshot(&after)
	switch err := conn.SendBatch(ctx, b).Close(); {
	case err != nil:
		return nil, fmt.Errorf("check replica: %w", err)
	case !streaming:
		return nil, errReplicaDiverged
	case !current || before.Xmax != after.Xmax || !slices.Equal(before.InProgress, after.InProgress):
		return nil, errReplicaBehind
	}
	after.DatabaseID = f.snapshot.DatabaseID
	after.Xmin = min(f.snapshot.Xmin, after.Xmax)
	after.TakenAt = f.snapshot.TakenAt + time.Since(f.readAt).Microseconds() // on the primary's clock
	return &after, nil
}
