package plan

import (
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
)

// The first statement for Rows reads at most fixedEntries + entriesPerRow * limit index entries for each of
// its driver's values. It overruns if those do not fill its page. Most events are hidden from a guest, so a guest's
// scan of the whole community overruns after guestEntries + limit.
const (
	fixedEntries  = 256
	entriesPerRow = 4
	guestEntries  = 32
)

// Budgets of Walk, in buffers as in Refine.
const (
	// QuickBudget takes a few milliseconds.
	QuickBudget = 4096
	// FullBudget takes up to about a second. Walk adds the cost of the rows that the query asks for.
	FullBudget = 200_000
)

// The ranges of a walk are 2^n seconds long. Each is four times as long as the one before.
const (
	firstWidth = 12
	widthStep  = 2
)

// advantage is the factor by which a scan must be cheaper, or a range more costly, to be worth trying.
const advantage = 8

// NoteOverrun records that the statement of a plan from Rows overran at an event's created_at.
func (p *Plan) NoteOverrun(createdAt int64) { p.request.overrunAt = &createdAt }

// NeedsWalk reports whether p must be run with Walk. That is so after NoteOverrun, and for a statement that
// could not report an overrun, because it returns no events or skips some.
func (p *Plan) NeedsWalk() bool {
	q := p.request
	return p.Shape.Driver.hasBudget() && (q.overrunAt != nil || p.Shape.out != outRows || q.args["offset"].(int64) > 0)
}

// Scope is where a reader's events can be.
type Scope struct {
	// Channels holds the IDs of the channels that the reader can read, and that the filter reaches.
	Channels []string
	// Kinds holds those of the filter's kinds that occur outside channels.
	Kinds []int32
}

// scopeStatement selects a Scope. It finds each kind with one step through events_outside.
var scopeStatement = newStatement("walk.go scope", access.ReaderCTE+readerChannels+`
SELECT ARRAY(SELECT DISTINCT ch.h FROM readable r CROSS JOIN ingest.channels_by_id(@community, r.id) AS ch
    WHERE `+access.ReachedChannel("ch", "@system::boolean")+`), ARRAY(
    WITH RECURSIVE present (kind) AS (
        SELECT -1 UNION ALL
        SELECT (SELECT e.kind + 0 FROM ingest.events e
            WHERE e.community_id + 0 = @community AND e.channel_id IS NULL AND e.kind + 0 > present.kind
            ORDER BY e.kind + 0 LIMIT 1)
        FROM present WHERE present.kind IS NOT NULL
    )
    SELECT kind FROM present WHERE kind >= 0 AND @kinds::int[] IS NULL
    UNION ALL
    SELECT wanted.kind FROM unnest(@kinds::int[]) AS wanted (kind)
    WHERE EXISTS (SELECT FROM ingest.events e WHERE `+outsideAndKind+` OFFSET 0))`)

// Result describes what a statement returned.
type Result struct {
	// Rows is the number of events, or the result of Count.
	Rows int64
	// Bytes is the size of the events' JSON.
	Bytes int64
	// OverrunAt is the argument for NoteOverrun, or nil if the statement did not overrun.
	OverrunAt *int64
}

// Walker runs the statements of a walk. All must see the same snapshot.
type Walker struct {
	Probe Prober
	// ReadScope runs a statement that returns one row with the fields of a Scope.
	ReadScope func(sql string, args []any) (Scope, error)
	// Run runs a plan. Its rows replace those of the earlier calls.
	Run func(*Plan) (Result, error)
}

// Extents of a walk, beside a time.
const (
	// Complete means that the rows of the last Run are the query's result.
	Complete = 0
	// Nowhere means that the walk could not examine any range. The caller must discard all rows.
	Nowhere = math.MaxInt64
)

// Walk runs p within a budget (ADR 192). It runs the query over longer and longer ranges of time, each with the
// driver that is cheapest there, until the page is full. If the next range would cost more than the budget, it
// returns the created_at from which on the rows of the last Run are complete. Otherwise it returns Complete.
//
// The reader's channels are among the drivers, so events in other channels never stop a reader whose own
// channels fit the budget. The ranges start at multiples of their length, and not at any event's time (P5).
func (p *Plan) Walk(w Walker, budget int64) (since int64, err error) {
	q := p.request
	if budget > QuickBudget {
		budget += tagCost * q.args["limit"].(int64)
	}
	if err := q.readScope(w); err != nil {
		return Nowhere, err
	}
	if done, err := q.tryScope(w); done || err != nil {
		return Complete, err
	}
	if done, err := q.tryWhole(w, budget); done || err != nil {
		return Complete, err
	}
	if q.overrunAt != nil {
		if since, err := q.widen(w, *q.overrunAt, budget); since != Nowhere || err != nil {
			return since, err
		}
	}
	return q.widen(w, max(min(q.until, q.now, commitlog.MaxCreatedAt), 0), budget)
}

func (q *request) readScope(w Walker) error {
	q.scope = nil
	if q.channels != nil || q.overrunAt == nil && len(q.tags) > 0 && isReference(q.tags[0].name) {
		return nil
	}
	scope, err := w.ReadScope(scopeStatement.sql, q.args.list(scopeStatement))
	q.scope = &scope
	return err
}

// tryScope runs the first statement again on the reader's channels, if an index has just the wanted events of
// each. It reports whether that gave the result.
func (q *request) tryScope(w Walker) (done bool, err error) {
	scans := q.scans()
	i := slices.IndexFunc(scans, func(c scan) bool { return c.scoped && q.isExact(c) })
	if i < 0 || q.overrunAt == nil {
		return false, nil
	}
	q.restrict(q.since, true)
	result, err := w.Run(new(q.plan(scans[i])))
	if result.OverrunAt != nil {
		q.overrunAt = result.OverrunAt
	}
	return result.OverrunAt == nil, err
}

// tryWhole runs the query over its whole range if a driver can do so cheaply, and reports whether it did.
func (q *request) tryWhole(w Walker, budget int64) (done bool, err error) {
	// A page usually fills long before the end of history, but a count needs all of it.
	if q.shape.out == outRows {
		budget = min(budget, QuickBudget)
	}
	q.restrict(q.since, false)
	scans := q.scans()
	limits := []int64{budget}
	for limits[0] > budgets[0] {
		limits = slices.Insert(limits, 0, limits[0]/16)
	}
	best, found, err := q.cheapest(w.Probe, scans, limits, budgets[0])
	if err == nil && found {
		_, err = w.Run(new(q.plan(best)))
	}
	return found, err
}

// widen probes ranges that reach further and further back from anchor, which is a created_at, and runs the query
// over some of them. A run stops when its page is full, so a long range costs no more than a short one that would
// have been enough. A range is therefore skipped unless it costs several times as much as the last run.
func (q *request) widen(w Walker, anchor, budget int64) (since int64, err error) {
	since = Nowhere
	scans := q.scans()
	var skipped *Plan // the plan for since, unless it has run
	for width := firstWidth; since != q.since; width += widthStep {
		next := (anchor>>width - 1) << width
		if next <= max(q.since, 0) {
			next = q.since
		}
		q.restrict(next, false)
		cost, err := q.putCheapestFirst(w.Probe, scans, budget)
		if err != nil {
			return Nowhere, err
		}
		if cost >= budget {
			break
		}
		since = next
		skipped = new(q.plan(scans[0]))
		if cost < advantage*max(q.lastCost, fixedEntries) {
			continue
		}
		q.lastCost = cost
		if full, err := q.fills(w, skipped); full || err != nil {
			return Complete, err
		}
		skipped = nil
	}
	if skipped != nil {
		if full, err := q.fills(w, skipped); full || err != nil {
			return Complete, err
		}
	}
	if since == q.since {
		return Complete, nil
	}
	return since, nil
}

// fills runs p, and reports whether older events could not add to its result.
func (q *request) fills(w Walker, p *Plan) (bool, error) {
	result, err := w.Run(p)
	return result.Rows >= q.rows || q.shape.out == outRows && result.Bytes >= q.args["bytes"].(int64), err
}

// putCheapestFirst moves the cheapest of scans to the front. It returns its cost, or at least budget if that is
// higher. A probe of an index on an expression reads the table too, so it only asks whether its scan is much
// cheaper.
func (q *request) putCheapestFirst(probe Prober, scans []scan, budget int64) (best int64, err error) {
	best, _, err = q.measure(probe, scans[0], budget, true)
	for i := 1; i < len(scans) && err == nil; i++ {
		limit := min(best, budget)
		if best < budget && (scans[i].byKind || scans[i].byAuthor) {
			limit /= advantage
		}
		var cost int64
		if cost, _, err = q.measure(probe, scans[i], limit, true); cost < limit {
			scans[0], scans[i] = scans[i], scans[0]
			best = cost
		}
	}
	return best, err
}
