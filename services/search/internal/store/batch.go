package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// Incomplete returns the error for a read that has used up its budget, and has examined only the events whose
// created_at is since or later. since may be plan.Nowhere. For plan.Complete, Incomplete returns nil.
func Incomplete(since int64) error {
	message := fmt.Sprintf("incomplete result: only events since %d were examined; "+
		"continue with until %d, or narrow the filter", since, since-1)
	switch since {
	case plan.Complete:
		return nil
	case plan.Nowhere:
		message = "incomplete result: too many events to examine; narrow the filter, for example with since and until"
	}
	return fault.New(fault.Invalid, message).WithCode(errcode.Incomplete)
}

// IsIncomplete reports whether err is from [Incomplete].
func IsIncomplete(err error) bool { return err != nil && fault.CodeOf(err) == errcode.Incomplete }

// run is like runBatch for a caller that needs no position, and has no use for an incomplete result. scan
// is like reading.scan, and returns the number of rows.
func (s *Store) run(
	ctx context.Context, plans []plan.Plan, scan func(int, pgx.Rows) (int, error), observe Observer,
) error {
	h, err := s.runBatch(ctx, reading{
		plans: plans, observe: observe, reset: func() {}, ignoresHead: true,
		scan: func(i int, rows pgx.Rows, _ *head) (plan.Result, error) {
			n, err := scan(i, rows)
			return plan.Result{Rows: int64(n)}, err
		},
	})
	if err != nil {
		return err
	}
	return Incomplete(h.since)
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
	// ignoresHead is true if the caller uses none of the head, so that only its field standby is read.
	ignoresHead bool
	// reset discards the results of an earlier attempt. It is called before each one.
	reset func()
	// scan reads the rows of plans[i]. They replace that plan's earlier rows.
	scan    func(i int, rows pgx.Rows, h *head) (plan.Result, error)
	observe Observer
}

// walks returns the number of plans that need to walk.
func (r *reading) walks() (n int64) {
	for i := range r.plans {
		if r.plans[i].NeedsWalk() {
			n++
		}
	}
	return n
}

// budgetDivisor reduces the budget after a walk has exceeded Store.WalkTimeout. That can happen twice before the
// budget is below plan.QuickBudget.
const budgetDivisor = 7

// runBatch runs the plans of r, and returns the head in their snapshot. Nearly all plans take one round trip.
// The others walk, and take a slot for slow work if a short walk is not enough.
func (s *Store) runBatch(ctx context.Context, r reading) (h head, err error) {
	if r.walks() == 0 {
		if h, err = s.runAtOnce(ctx, r); err != nil || r.walks() == 0 {
			return h, err
		}
	}
	walk := func(budget int64, timeout time.Duration) error {
		return s.InSnapshot(ctx, func(ctx context.Context, snapshot Snapshot) (err error) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			h, err = snapshot.walk(ctx, r, budget)
			return err
		})
	}
	if err := walk(min(plan.QuickBudget, s.Budget), s.queryTimeout); err != nil || h.since == plan.Complete {
		return h, err
	}
	err = s.asSlowWork(ctx, r.plans[0].Reader(), func() error {
		// A buffer that comes from disk takes a hundred times as long as a cached buffer. A walk that is too slow
		// has cached the newest events, so a shorter walk is quick. A count has no use for a partial result.
		budget := s.Budget
		for ; r.hasHead && budget > plan.QuickBudget; budget /= budgetDivisor {
			if err := walk(budget, s.WalkTimeout); fault.ReasonOf(err) != fault.Timeout {
				return err
			}
		}
		return walk(budget, s.queryTimeout)
	})
	return h, err
}

// runAtOnce runs all plans in one round trip.
func (s *Store) runAtOnce(ctx context.Context, r reading) (h head, err error) {
	err = s.readFresh(ctx, func(ctx context.Context, conn *pgx.Conn, onReplica bool) error {
		h = head{}
		r.reset()
		if err := refine(ctx, conn, r.plans); err != nil {
			return err
		}
		alone := r.hasHead && len(r.plans) == 1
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

// walk is like runBatch with one budget.
func (s Snapshot) walk(ctx context.Context, r reading, budget int64) (h head, err error) {
	r.reset()
	if err := refine(ctx, s.conn, r.plans); err != nil {
		return h, err
	}
	b := s.newBatch()
	r.queue(b, &h)
	if err := s.conn.SendBatch(ctx, b).Close(); err != nil {
		return h, err
	}
	// The filters share the budget, but each can take a short walk.
	budget = max(budget/max(r.walks(), 1), min(budget, plan.QuickBudget))
	for i := range r.plans {
		p := &r.plans[i]
		if !p.NeedsWalk() {
			continue
		}
		start := time.Now()
		var last plan.Result
		since, err := p.Walk(plan.Walker{
			Probe: prober(ctx, s.conn),
			ReadScope: func(sql string, args []any) (scope plan.Scope, err error) {
				//nolint:forbidigo // package plan generates the statement, and tests its plans
				err = s.conn.QueryRow(ctx, sql, args...).Scan(&scope.Channels, &scope.Kinds)
				return scope, err
			},
			Run: func(p *plan.Plan) (plan.Result, error) {
				rows, err := s.conn.Query(ctx, p.SQL, p.Args...) //nolint:forbidigo // as above
				if err == nil {
					defer rows.Close()
					last, err = r.scan(i, rows, &h)
				}
				return last, err
			},
		}, budget)
		if err != nil {
			return h, fmt.Errorf("walk plan %s: %w", p.Shape, err)
		}
		h.since = max(h.since, since)
		r.observe(p, time.Since(start), int(last.Rows))
	}
	if s.onReplica {
		return h, nil
	}
	return h, h.requirePrimary()
}

// refine lets each plan choose its driver.
func refine(ctx context.Context, conn *pgx.Conn, plans []plan.Plan) error {
	for i := range plans {
		if err := plans[i].Refine(prober(ctx, conn)); err != nil {
			return fmt.Errorf("choose an index for plan %s: %w", plans[i].Shape, err)
		}
	}
	return nil
}

func prober(ctx context.Context, conn *pgx.Conn) plan.Prober {
	return func(sql string, args []any) (e plan.Extent, err error) {
		//nolint:forbidigo // package plan generates the statement, and tests its plans
		err = conn.QueryRow(ctx, sql, args...).Scan(&e.Entries, &e.Span)
		return e, err
	}
}

var sqlIsStandby = stmt.Query0[bool](`SELECT pg_catalog.pg_is_in_recovery()`)

// queue adds the statements of r to b, except for the plans that need to walk.
func (r *reading) queue(b *pgx.Batch, h *head) {
	if r.ignoresHead {
		sqlIsStandby().QueueScan(b, &h.standby)
	} else if !r.hasHead {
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
	for i := range r.plans {
		p := &r.plans[i]
		if p.NeedsWalk() {
			continue
		}
		if isFullText(p) { // it is the only plan of its transaction
			sqlEnableBitmapScan().Queue(b)
		}
		//nolint:forbidigo // package plan generates the statement, and tests its plans
		b.Queue(p.SQL, p.Args...).Query(func(rows pgx.Rows) error {
			result, err := r.scan(i, rows, h)
			if err != nil {
				return fmt.Errorf("run plan %s: %w", p.Shape, err)
			}
			if result.OverrunAt != nil {
				p.NoteOverrun(*result.OverrunAt)
			}
			now := time.Now()
			r.observe(p, now.Sub(last), int(result.Rows))
			last = now
			return nil
		})
	}
}

func isFullText(p *plan.Plan) bool { return p.Shape.Driver == plan.DriverText }
