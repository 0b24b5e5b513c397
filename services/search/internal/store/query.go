package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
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

// Bitmap scans are enabled only for full-text search, because GIN indexes require them.
var sqlEnableBitmapScan = stmt.Exec0(`SET LOCAL enable_bitmapscan = on`)

var sqlDisableBitmapScan = stmt.Exec0(`SET LOCAL enable_bitmapscan = off`)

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
// snapshot, which of channels r can read, and each plan's events.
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
	var results [][]Event
	r.reset = func() { results = make([][]Event, 0, len(r.plans)) }
	r.scan = func(rows pgx.Rows, h *head) (int, error) {
		var events []Event
		var createdAt pgtype.Int8
		var id pgtype.DriverBytes // aliases the read buffer until the next row
		var raw commitlog.JSON
		var readable []string
		columns := []any{&h.standby, &h.Epoch, &h.Seq, &createdAt, &id, &raw, &readable, &h.Admitted}
		_, err := pgx.ForEachRow(rows, columns, func() error {
			h.Readable = append(h.Readable, readable...)
			switch {
			case !createdAt.Valid:
			case len(id) != len(nostr.ID{}):
				return fmt.Errorf("event ID has %d bytes, want 32", len(id))
			default:
				events = append(events, Event{CreatedAt: createdAt.Int64, ID: nostr.ID(id), Raw: raw})
			}
			return nil
		})
		results = append(results, events)
		return len(events), err
	}
	h, err := run(ctx, r)
	if err != nil {
		return Start{}, nil, err
	}
	return h.Start, results, nil
}

// Count returns the number of distinct events that match any plan, capped at limit. If aggregated
// is true, plans must be a single plan from plan.Count. Otherwise they must come from plan.IDs.
func (s *Store) Count(
	ctx context.Context, plans []plan.Plan, aggregated bool, limit int, observe Observer,
) (int, error) {
	count := 0
	var seen map[nostr.ID]struct{}
	err := s.run(ctx, plans, func() {
		count = 0
		seen = make(map[nostr.ID]struct{})
	}, func(rows pgx.Rows) (int, error) {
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
	err = s.run(ctx, []plan.Plan{p}, func() {
		createdAt = nil
		ids = nil
	}, func(rows pgx.Rows) (int, error) {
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
	err = s.run(ctx, []plan.Plan{p}, func() {
		n = 0
		registers = hll.Registers{}
	}, func(rows pgx.Rows) (int, error) {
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

// run is like runBatch for a caller that needs no position.
func (s *Store) run(
	ctx context.Context, plans []plan.Plan, reset func(), scan func(pgx.Rows) (int, error), observe Observer,
) error {
	_, err := s.runBatch(ctx, reading{
		plans: plans, observe: observe, reset: reset,
		scan: func(rows pgx.Rows, _ *head) (int, error) { return scan(rows) },
	})
	return err
}

// reading describes plans to run in one snapshot.
type reading struct {
	reader access.Reader
	// channels are the candidates for Start.Readable.
	channels []string
	// after is an optional position to resolve.
	after *commitlog.Position
	plans []plan.Plan
	// hasHead is true if the plans' rows include the head, which scan must then set.
	hasHead bool
	// reset discards the results of an earlier attempt. It is called before each one.
	reset func()
	// scan reads the rows of the next plan, and returns their number.
	scan    func(pgx.Rows, *head) (int, error)
	observe Observer
}

// runBatch refines the plans of r, runs them in one round trip, and returns the head in its snapshot.
func (s *Store) runBatch(ctx context.Context, r reading) (h head, err error) {
	err = s.readFresh(ctx, func(ctx context.Context, conn *pgx.Conn, onReplica bool) error {
		h = head{}
		r.reset()
		if err := r.refine(ctx, conn); err != nil {
			return err
		}
		alone := r.hasHead && len(r.plans) == 1 && !isFullText(&r.plans[0])
		b := &pgx.Batch{}
		if !alone && !onReplica {
			sqlBegin().Queue(b)
		}
		r.queue(b, &h)
		if !alone || onReplica {
			sqlCommit().Queue(b)
		}
		if err := conn.SendBatch(ctx, b).Close(); err != nil || onReplica {
			return err
		}
		return h.requirePrimary()
	})
	return h, err
}

// refine lets each plan choose its driver.
func (r *reading) refine(ctx context.Context, conn *pgx.Conn) error {
	for i := range r.plans {
		err := r.plans[i].Refine(func(sql string, args []any) (e plan.Extent, err error) {
			//nolint:forbidigo // package plan generates the statement, and tests its plans
			err = conn.QueryRow(ctx, sql, args...).Scan(&e.Entries, &e.Span)
			return e, err
		})
		if err != nil {
			return fmt.Errorf("choose an index for plan %s: %w", r.plans[i].Shape, err)
		}
	}
	return nil
}

// queue adds the statements of r to b.
func (r *reading) queue(b *pgx.Batch, h *head) {
	if !r.hasHead {
		var epoch, seq *int64
		if r.after != nil {
			epoch = &r.after.Epoch
			seq = &r.after.Seq
		}
		args := headArgs{Reader: r.reader, Channels: r.channels, Epoch: epoch, Seq: seq}
		sqlReadHead(args).QueueEach(b, func(row headRow) error {
			h.standby = row.Standby
			h.Epoch = row.Epoch
			h.Seq = row.Seq
			h.start = row.Start
			h.Admitted = row.Admitted
			h.Readable = row.Readable
			return nil
		})
	}
	last := time.Now()
	bitmaps := false
	for i := range r.plans {
		p := &r.plans[i]
		switch {
		case isFullText(p) && !bitmaps:
			sqlEnableBitmapScan().Queue(b)
		case !isFullText(p) && bitmaps:
			sqlDisableBitmapScan().Queue(b)
		}
		bitmaps = isFullText(p)
		//nolint:forbidigo // package plan generates the statement, and tests its plans
		b.Queue(p.SQL, p.Args...).Query(func(rows pgx.Rows) error {
			n, err := r.scan(rows, h)
			if err != nil {
				return fmt.Errorf("run plan %s: %w", p.Shape, err)
			}
			now := time.Now()
			r.observe(p, now.Sub(last), n)
			last = now
			return nil
		})
	}
}

func isFullText(p *plan.Plan) bool { return p.Shape.Driver == plan.DriverText }
