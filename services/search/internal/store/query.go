package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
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

// Size returns the total length of the events' JSON.
func Size(events []Event) (size int64) {
	for i := range events {
		size += int64(len(events[i].Raw))
	}
	return size
}

// Observer receives each plan's duration and row count, in execution order.
type Observer func(p *plan.Plan, elapsed time.Duration, rows int)

// Statements that wrap the plans in a batch. Under REPEATABLE READ, the first query takes the snapshot
// for all of them.

var sqlBegin = stmt.Exec0(`BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY`)

var sqlCommit = stmt.Exec0(`COMMIT`)

// Bitmap scans are enabled only for full-text search, because GIN indexes require them. A bitmap that outgrows
// work_mem keeps only pages, and all of their documents must then be analyzed again. 64 MB hold a million pages.
var sqlEnableBitmapScan = stmt.Exec0(`
SELECT set_config('enable_bitmapscan', 'on', true), set_config('work_mem', '64MB', true)`)

type headArgs struct {
	access.Reader
	Channels []string
	// Epoch and Seq are a position to resolve, or nil.
	Epoch, Seq *int64
}

type headRow struct {
	Standby, Admitted bool
	Epoch, Seq        int64
	Start             *int64
	Readable          []string
}

// sqlReadHead selects what the statements of plan.Rows return beside their events.
var sqlReadHead = stmt.Query[headArgs, headRow](access.ReaderCTE + `
SELECT pg_catalog.pg_is_in_recovery() AS standby, coalesce(h.history, 0) AS epoch, coalesce(h.seq, 0) AS seq,
    commitlog.resolve(@community, @epoch, @seq) AS start,
    ` + access.ReaderAdmitted + ` IS TRUE AS admitted, ` + plan.Readable("@channels") + ` AS readable
FROM (SELECT) AS one LEFT JOIN commitlog.heads h ON h.community_id = @community`)

// Start is the state from which a subscription continues after a query.
type Start struct {
	commitlog.Position
	// Readable lists the requested channels that the reader can read.
	Readable []string
	// Admitted is true if the reader has access to the community.
	Admitted bool
}

var errStandby = errors.New("database is a standby; queries require the primary")

// head is the end of a community's log in a snapshot.
type head struct {
	Start
	standby bool
	// start is the seq of the requested position, or nil if the log does not have it.
	start *int64
	// since is the highest result of plan.Plan.Walk among the snapshot's plans.
	since int64
}

// requirePrimary fails with Overloaded if the primary turns out to be a standby, where replication
// lag could expose revoked data.
func (h *head) requirePrimary() error {
	if h.standby {
		return fault.Wrap(fault.Overloaded, "", errStandby)
	}
	return nil
}

// Query runs plans from plan.Rows in one snapshot. It returns the end of the community's log in that
// snapshot, which of channels r can read, and each plan's events. With an error from [Incomplete], it also
// returns what it has found.
func (s *Store) Query(
	ctx context.Context, r access.Reader, channels []string, plans []plan.Plan, observe Observer,
) (Start, [][]Event, error) {
	return query(ctx, s.runBatch, reading{reader: r, channels: channels, plans: plans, observe: observe})
}

// query completes r for plans from plan.Rows, and passes it to run.
func query(ctx context.Context, run func(context.Context, reading) (head, error), r reading) (Start, [][]Event, error) {
	r.hasHead = len(r.plans) > 0
	if r.hasHead {
		r.plans[0].CheckChannels(r.channels)
	}
	results := make([][]Event, len(r.plans))
	r.reset = func() { clear(results) }
	r.scan = func(i int, rows pgx.Rows, h *head) (result plan.Result, err error) {
		results[i], result.OverrunAt, err = scanEvents(rows, h)
		result.Rows = int64(len(results[i]))
		result.Bytes = Size(results[i])
		return result, err
	}
	h, err := run(ctx, r)
	switch {
	case err != nil:
		return Start{}, nil, err
	case h.since == plan.Nowhere:
		return Start{}, nil, Incomplete(h.since)
	}
	DropBefore(results, h.since)
	return h.Start, results, Incomplete(h.since)
}

// DropBefore removes the events that a client gets when it continues an incomplete result. since is the
// argument of [Incomplete].
func DropBefore(results [][]Event, since int64) {
	for i := range results {
		results[i] = slices.DeleteFunc(results[i], func(e Event) bool { return e.CreatedAt < since })
	}
}

// scanEvents reads the rows of a plan from plan.Rows. If the plan overran, it returns no events.
func scanEvents(rows pgx.Rows, h *head) (events []Event, overrunAt *int64, err error) {
	var createdAt pgtype.Int8
	var id pgtype.DriverBytes // aliases the read buffer until the next row
	var raw commitlog.JSON
	var readable []string
	columns := []any{&h.standby, &h.Epoch, &h.Seq, &createdAt, &id, &raw, &readable, &h.Admitted}
	_, err = pgx.ForEachRow(rows, columns, func() error {
		if len(readable) > 0 {
			h.Readable = readable
		}
		switch {
		case !createdAt.Valid || overrunAt != nil:
		case len(id) == 0:
			overrunAt = new(createdAt.Int64)
			events = nil
		case len(id) != len(nostr.ID{}):
			return fmt.Errorf("event ID has %d bytes, want 32", len(id))
		default:
			events = append(events, Event{CreatedAt: createdAt.Int64, ID: nostr.ID(id), Raw: raw})
		}
		return nil
	})
	return events, overrunAt, err
}

// Count runs a plan from plan.Count.
func (s *Store) Count(ctx context.Context, p plan.Plan, observe Observer) (count int, err error) {
	err = s.run(ctx, []plan.Plan{p}, func(_ int, rows pgx.Rows) (int, error) {
		count, err = pgx.CollectExactlyOneRow(rows, pgx.RowTo[int])
		return count, err
	}, observe)
	return count, err
}

// IDs runs plans from plan.IDs in one snapshot, and returns each plan's IDs.
func (s *Store) IDs(ctx context.Context, plans []plan.Plan, observe Observer) ([][]nostr.ID, error) {
	lists := make([][]nostr.ID, len(plans))
	err := s.run(ctx, plans, func(i int, rows pgx.Rows) (int, error) {
		lists[i] = nil
		var raw pgtype.DriverBytes
		_, err := pgx.ForEachRow(rows, []any{&raw}, func() error {
			lists[i] = append(lists[i], nostr.ID(raw))
			return nil
		})
		return len(lists[i]), err
	}, observe)
	return lists, err
}

// Keys runs a plan from plan.Keys and returns the events' timestamps and concatenated IDs.
func (s *Store) Keys(ctx context.Context, p plan.Plan, observe Observer) (createdAt []int64, ids []byte, err error) {
	err = s.run(ctx, []plan.Plan{p}, func(_ int, rows pgx.Rows) (int, error) {
		createdAt = nil
		ids = nil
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
	err = s.run(ctx, []plan.Plan{p}, func(_ int, rows pgx.Rows) (int, error) {
		registers = hll.Registers{}
		for n = 0; rows.Next(); n++ {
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
