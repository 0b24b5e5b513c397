package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/search/internal/hll"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Event is a stored event.
type Event struct {
	// CreatedAt and ID form the sort key.
	CreatedAt int64
	ID        nostr.ID
	// Raw is the JSON as submitted.
	Raw []byte
}

// Before reports whether e precedes other in NIP-01 order: newest first, then lowest ID.
func (e *Event) Before(other *Event) bool {
	if e.CreatedAt != other.CreatedAt {
		return e.CreatedAt > other.CreatedAt
	}
	return bytes.Compare(e.ID[:], other.ID[:]) < 0
}

// Observer receives each plan's duration and row count, in execution order.
type Observer func(p *plan.Plan, elapsed time.Duration, rows int)

// Statements that wrap the plans in a batch. Under REPEATABLE READ, the first query takes the
// snapshot for all of them.
const (
	begin        = `BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY`
	readSnapshot = `SELECT pg_catalog.pg_current_snapshot()::text, pg_catalog.pg_is_in_recovery(),
    (extract(epoch FROM pg_catalog.clock_timestamp()) * 1000000)::bigint,
    (pg_catalog.pg_control_system()).system_identifier`
	commit = `COMMIT`
	// Bitmap scans are enabled only for full-text search, because GIN indexes require them.
	enableBitmapScan  = `SET LOCAL enable_bitmapscan = on`
	disableBitmapScan = `SET LOCAL enable_bitmapscan = off`
)

var errStandby = errors.New("database is a standby; queries require the primary")

// Query runs plans from plan.Rows in one snapshot and returns the snapshot and each plan's events.
func (s *Store) Query(ctx context.Context, plans []plan.Plan, observe Observer) (Snapshot, [][]Event, error) {
	var snap Snapshot
	var results [][]Event
	err := s.inSnapshot(ctx, plans, func(taken Snapshot) error {
		snap = taken
		results = make([][]Event, 0, len(plans))
		return nil
	}, func(p *plan.Plan, rows pgx.Rows) (int, error) {
		var events []Event
		for rows.Next() {
			var e Event
			var id []byte
			var raw pgtype.DriverBytes // aliases the read buffer until the next row
			if err := rows.Scan(&e.CreatedAt, &id, &raw); err != nil {
				return 0, err
			}
			if copy(e.ID[:], id) != len(e.ID) || len(id) != len(e.ID) {
				return 0, fmt.Errorf("event ID has %d bytes, want 32", len(id))
			}
			e.Raw = bytes.Clone(raw)
			events = append(events, e)
		}
		results = append(results, events)
		return len(events), rows.Err()
	}, observe)
	if err != nil {
		return Snapshot{}, nil, err
	}
	return snap, results, nil
}

// Count returns the number of distinct events that match any plan, capped at limit. If aggregated
// is true, plans must be a single plan from plan.Count. Otherwise they must come from plan.IDs.
func (s *Store) Count(
	ctx context.Context, plans []plan.Plan, aggregated bool, limit int, observe Observer,
) (int, error) {
	count := 0
	var seen map[nostr.ID]struct{}
	err := s.inSnapshot(ctx, plans, func(Snapshot) error {
		count = 0
		seen = make(map[nostr.ID]struct{})
		return nil
	}, func(p *plan.Plan, rows pgx.Rows) (int, error) {
		n := 0
		for ; rows.Next(); n++ {
			if aggregated {
				if err := rows.Scan(&count); err != nil {
					return 0, err
				}
				continue
			}
			var raw pgtype.DriverBytes
			if err := rows.Scan(&raw); err != nil {
				return 0, err
			}
			if len(seen) < limit {
				seen[nostr.ID(raw)] = struct{}{}
			}
		}
		return n, rows.Err()
	}, observe)
	if err != nil {
		return 0, err
	}
	if !aggregated {
		count = len(seen)
	}
	return min(count, limit), nil
}

// Keys runs a plan from plan.Keys and returns the events' timestamps and concatenated IDs.
func (s *Store) Keys(ctx context.Context, p plan.Plan, observe Observer) (createdAt []int64, ids []byte, err error) {
	err = s.inSnapshot(ctx, []plan.Plan{p}, func(Snapshot) error {
		createdAt = nil
		ids = nil
		return nil
	}, func(_ *plan.Plan, rows pgx.Rows) (int, error) {
		var at int64
		var id pgtype.DriverBytes
		_, err := pgx.ForEachRow(rows, []any{&at, &id}, func() error {
			createdAt = append(createdAt, at)
			ids = append(ids, id...)
			return nil
		})
		return len(createdAt), err
	}, observe)
	return createdAt, ids, err
}

// CountWithSketch runs a plan from plan.Authors and returns the event count and a NIP-45 sketch of
// the authors. offset comes from hll.Offset.
func (s *Store) CountWithSketch(
	ctx context.Context, p plan.Plan, offset int, observe Observer,
) (n int, registers hll.Registers, err error) {
	err = s.inSnapshot(ctx, []plan.Plan{p}, func(Snapshot) error {
		n = 0
		registers = hll.Registers{}
		return nil
	}, func(_ *plan.Plan, rows pgx.Rows) (int, error) {
		for ; rows.Next(); n++ {
			var raw pgtype.DriverBytes
			if err := rows.Scan(&raw); err != nil {
				return 0, err
			}
			if len(raw) != len(nostr.PubKey{}) {
				return 0, fmt.Errorf("public key has %d bytes, want 32", len(raw))
			}
			registers.Add(nostr.PubKey(raw), offset)
		}
		return n, rows.Err()
	}, observe)
	return n, registers, err
}

// inSnapshot runs plans in one transaction and one round trip. It calls onSnapshot and then onRows
// for each plan. A retry repeats all of the calls, so onSnapshot must reset any accumulated state.
//
// It fails with Overloaded if the primary turns out to be a standby, where replication lag could
// expose revoked data or leave a gap between history and live delivery.
func (s *Store) inSnapshot(
	ctx context.Context, plans []plan.Plan,
	onSnapshot func(taken Snapshot) error,
	onRows func(*plan.Plan, pgx.Rows) (int, error), observe Observer,
) error {
	return s.readFresh(ctx, func(ctx context.Context, conn *pgx.Conn, standby *Snapshot) error {
		var batch pgx.Batch
		if standby == nil {
			batch.Queue(begin)
			batch.Queue(readSnapshot)
		}
		for i := range plans {
			if isFullText(&plans[i]) {
				batch.Queue(enableBitmapScan)
			}
			batch.Queue(plans[i].SQL, plans[i].Args...)
			if isFullText(&plans[i]) {
				batch.Queue(disableBitmapScan)
			}
		}
		batch.Queue(commit)
		results := conn.SendBatch(ctx, &batch)
		err := reportSnapshot(results, standby, onSnapshot)
		if err == nil {
			err = readResults(results, plans, onRows, observe)
		}
		if closeErr := results.Close(); err == nil && closeErr != nil {
			err = fmt.Errorf("end snapshot: %w", closeErr)
		}
		return err
	})
}

func isFullText(p *plan.Plan) bool { return p.Shape.Driver == plan.DriverText }

// reportSnapshot calls onSnapshot with known or, if that is nil, with the snapshot in results.
func reportSnapshot(results pgx.BatchResults, known *Snapshot, onSnapshot func(Snapshot) error) error {
	if known != nil {
		return onSnapshot(*known)
	}
	if _, err := results.Exec(); err != nil {
		return fmt.Errorf("begin snapshot: %w", err)
	}
	var text string
	var standby bool
	var takenAt, databaseID int64
	if err := results.QueryRow().Scan(&text, &standby, &takenAt, &databaseID); err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	if standby {
		return fault.Wrap(fault.Overloaded, "", errStandby)
	}
	taken, err := parseSnapshot(uint64(databaseID), text)
	if err != nil {
		return err
	}
	taken.TakenAt = takenAt
	return onSnapshot(taken)
}

func readResults(
	results pgx.BatchResults, plans []plan.Plan, onRows func(*plan.Plan, pgx.Rows) (int, error), observe Observer,
) error {
	last := time.Now()
	readSetResult := func(p *plan.Plan) error {
		if !isFullText(p) {
			return nil
		}
		if _, err := results.Exec(); err != nil {
			return fmt.Errorf("prepare plan %s: %w", p.Shape, err)
		}
		return nil
	}
	for i := range plans {
		if err := readSetResult(&plans[i]); err != nil {
			return err
		}
		rows, err := results.Query()
		if err != nil {
			return fmt.Errorf("run plan %s: %w", plans[i].Shape, err)
		}
		n, err := onRows(&plans[i], rows)
		rows.Close()
		if err != nil {
			return fmt.Errorf("read plan %s: %w", plans[i].Shape, err)
		}
		if err := readSetResult(&plans[i]); err != nil {
			return err
		}
		now := time.Now()
		observe(&plans[i], now.Sub(last), n)
		last = now
	}
	if _, err := results.Exec(); err != nil {
		return fmt.Errorf("commit snapshot: %w", err)
	}
	return nil
}
