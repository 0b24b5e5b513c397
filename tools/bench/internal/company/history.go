package company

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	defaultEvents = 3_000_000
	reducedEvents = 40_000
	// readTimeout limits one request, and is longer than the relay's own limits.
	readTimeout = 30 * time.Second
	// readCalls is how often a read is made, unless the calls have already taken repeatTime.
	readCalls  = 5
	repeatTime = 4 * time.Second
	// maxRequests ends a read whose cursor never reaches the end.
	maxRequests = 2000
	// gcPercent trades the loader's memory for CPU time.
	gcPercent = 400
)

// historyOptions holds the flags of RunHistory.
type historyOptions struct {
	options
	from, only                 string
	events                     int
	hold                       time.Duration
	loadOnly, inPlace, destroy bool
}

func (o *historyOptions) parse(args []string) error {
	flags := flag.NewFlagSet("bench history", flag.ContinueOnError)
	flags.StringVar(&o.bin, "bin", "bin", "directory of the binaries")
	flags.StringVar(&o.from, "from", "", "directory of older binaries, which load the data")
	flags.StringVar(&o.data, "data", "", "directory that keeps the data for later runs")
	flags.IntVar(&o.events, "events", 0, "events in the old company, unless -data has one (default 3000000)")
	flags.BoolVar(&o.reduced, "reduced", false, "use 40,000 events, and repeat less")
	flags.BoolVar(&o.loadOnly, "load", false, "only load the data")
	flags.BoolVar(&o.inPlace, "in-place", false, "upgrade and read the saved data instead of a copy")
	flags.BoolVar(&o.destroy, "destroy", false, "like -in-place, but also erase in the old company, and then drop it")
	flags.DurationVar(&o.hold, "hold", 20*time.Second, "time for each row of a colleague's latencies; 0 skips them")
	flags.StringVar(&o.only, "only", "", "run only the operations whose names contain this text")
	flags.BoolVar(&o.explain, "explain", false, "list each operation's most expensive statements")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.reduced {
		o.events = cmp.Or(o.events, reducedEvents)
		o.hold = min(o.hold, 2*time.Second)
	}
	o.events = cmp.Or(o.events, defaultEvents)
	if o.events < reducedEvents {
		return fmt.Errorf("-events must be at least %d", reducedEvents)
	}
	return nil
}

// RunHistory compares one company in its first month and in its third year. It takes command-line arguments.
// It fails if a result is wrong or an operation's buffers have grown, but not for a timeout, which a slow
// machine can cause.
func RunHistory(ctx context.Context, args []string, out io.Writer) (err error) {
	var o historyOptions
	if err := o.parse(args); err != nil {
		return err
	}
	debug.SetGCPercent(gcPercent)
	if o.data == "" {
		o.destroy = true
		if o.data, err = local.TempDir(); err != nil {
			return err
		}
		defer os.RemoveAll(o.data)
	}
	server, err := startDatabase(ctx, o.data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.stop(ctx)) }()
	ages, err := server.loadAges(ctx, cmp.Or(o.from, o.bin), o.events, out)
	if err != nil || o.loadOnly {
		return err
	}
	var report historyReport
	if report.young, err = measureAge(ctx, o, server, ages[0], out); err != nil {
		return fmt.Errorf("young company: %w", err)
	}
	if report.old, err = measureAge(ctx, o, server, ages[1], out); err != nil {
		return fmt.Errorf("old company: %w", err)
	}
	return report.print(out)
}

// ageResults holds the measurements of one age.
type ageResults struct {
	*age
	events int64
	// bytes is by table and index.
	bytes     map[string]int64
	outcomes  []outcome
	migration time.Duration
	// phases is empty for the young company.
	phases []phase
}

// ageRun is the measurement of one age. An operation's failure is a result, and does not end it.
type ageRun struct {
	*run
	ageResults
	flags historyOptions
	*reference
	clients map[int]*client
}

func measureAge(ctx context.Context, o historyOptions, pg *postgres, a *age, out io.Writer) (_ ageResults, err error) {
	fmt.Fprintf(out, "measuring the %s company: %d days of %d events\n", a.Name, a.Days, a.PerDay)
	h := &ageRun{
		run:        &run{results: results{costs: map[string]cost{}}, options: o.options, out: out},
		ageResults: ageResults{age: a}, flags: o, reference: newReference(a.corpus()),
	}
	saved := o.inPlace || o.destroy
	if err := h.open(ctx, pg, saved); err != nil {
		return ageResults{}, err
	}
	defer func() { err = errors.Join(err, h.close(ctx)) }()
	if err := h.migrate(ctx); err != nil {
		return ageResults{}, err
	}
	steps := []func(context.Context){h.meet, h.settle, h.clearScratch, h.weigh, h.readAll, h.readFlood}
	if a.Days < oldDays || o.hold == 0 {
		err = h.serve(ctx, steps...)
		return h.ageResults, err
	}
	steps = append(steps, h.disturb)
	if saved && !o.destroy {
		err = errors.Join(h.serve(ctx, steps...), h.close(ctx))
		steps = []func(context.Context){h.meet}
		if err == nil {
			err = h.open(ctx, pg, false)
		}
	}
	if err == nil {
		err = h.serve(ctx, append(steps, h.erase)...)
	}
	return h.ageResults, err
}

// migrate upgrades data that older binaries have loaded, while no server runs.
func (h *ageRun) migrate(ctx context.Context) error {
	start := time.Now()
	//nolint:gosec // not user input
	cmd := exec.CommandContext(ctx, filepath.Join(h.bin, "apiary"), "migrate", "up", "--postgres.url", h.db.url)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("migrate: %w\n%s", err, output)
	}
	h.migration = time.Since(start)
	return nil
}

// open connects to the saved company, or to a new copy of it.
func (h *ageRun) open(ctx context.Context, pg *postgres, saved bool) (err error) {
	if saved {
		h.db, err = pg.connect(ctx, h.Name)
	} else {
		h.db, err = pg.create(ctx, "measured", h.Name)
	}
	return err
}

// close drops the database if it is a copy, or if the erasure has started in it.
func (h *ageRun) close(ctx context.Context) error {
	db := h.db
	h.db = nil
	switch {
	case db == nil:
		return nil
	case db.name != h.Name || !h.Finished:
		return db.drop(ctx)
	}
	return db.Close(context.WithoutCancel(ctx))
}

// meet prepares for a server that has just started.
func (h *ageRun) meet(context.Context) {
	h.relay.keyOf = corpus.Key
	h.clients = map[int]*client{}
}

// errSlow marks a failure that a slow machine can cause.
var errSlow = errors.New("timed out or refused")

// classify returns err in a form that no client retries.
func classify(err error) error {
	if !errors.Is(err, errSlow) && (sdk.IsTemporary(err) || errors.Is(err, context.DeadlineExceeded)) {
		return fmt.Errorf("%w: %.200s", errSlow, err.Error())
	}
	return err
}

// as returns a user's web app, which is connected and does not retry. It must not be called concurrently.
func (h *ageRun) as(ctx context.Context, user int) *client {
	if c := h.clients[user]; c != nil {
		return c
	}
	c := h.relay.client(user)
	c.connect(ctx)
	c.check(c.StartSession(ctx))
	c.Measure = func(ctx context.Context, _ string, attempt func(context.Context) error) error {
		return classify(attempt(ctx))
	}
	context.AfterFunc(ctx, c.Close)
	h.clients[user] = c
	return c
}

// weigh reads the sizes of the tables and indexes.
func (h *ageRun) weigh(ctx context.Context) {
	h.events = one[int64](ctx, h.run, `SELECT seq FROM commitlog.heads WHERE community_id = @community`)
	h.bytes = one[map[string]int64](ctx, h.run, `
SELECT json_object_agg(oid::regclass, pg_table_size(oid)) FROM pg_class
WHERE relkind IN ('r', 'i')
    AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'pg_toast', 'information_schema')`)
}

// outcome is the measurement of a read. Each figure is a median of the calls.
type outcome struct {
	name  string
	whole bool
	err   error

	Buffers      float64 `json:"buffers"`
	Milliseconds float64 `json:"ms"`
	Results      int     `json:"results"`
	// Requests counts the pages. The next two figures belong to the most expensive page and to the first page.
	Requests          int     `json:"requests"`
	MaxBuffers        float64 `json:"max_request_buffers"`
	FirstMilliseconds float64 `json:"first_request_ms"`
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

func (h *ageRun) readAll(ctx context.Context) {
	h.settle(ctx)
	for _, op := range slices.Concat(h.webReads(ctx), h.buzzReads(ctx), h.sdkReads(ctx), h.filters(ctx), h.searches(ctx)) {
		if ctx.Err() == nil && strings.Contains(op.name, h.flags.only) {
			h.outcomes = append(h.outcomes, h.measureRead(ctx, op))
		}
	}
}

// measureRead stops at the first failure. Only the first call's result is compared with the reference.
func (h *ageRun) measureRead(ctx context.Context, op read) outcome {
	var calls []outcome
	for start := time.Now(); len(calls) < max(h.repeats(readCalls), 3) && time.Since(start) < repeatTime; {
		o := outcome{name: op.name, whole: op.whole}
		got, err := op.fetch(ctx, func(request func()) {
			before := h.meter.buffers(ctx)
			sent := time.Now()
			request()
			o.Milliseconds += milliseconds(time.Since(sent))
			buffers := h.meter.buffers(ctx) - before
			o.Requests++
			o.FirstMilliseconds = cmp.Or(o.FirstMilliseconds, o.Milliseconds)
			o.Buffers += buffers
			o.MaxBuffers = max(o.MaxBuffers, buffers)
		})
		o.Results = got.size()
		o.err = err
		if err == nil && len(calls) == 0 {
			o.err = op.check(got)
		}
		if o.err != nil {
			return o
		}
		calls = append(calls, o)
	}
	if h.explain {
		before := h.meter.read(ctx)
		_, _ = op.fetch(ctx, nil) // it has just succeeded
		h.record(op.name, h.meter.read(ctx).minus(before, 1).per(1))
	}
	median := func(figure func(outcome) float64) float64 {
		var values []float64
		for _, o := range calls {
			values = append(values, figure(o))
		}
		return summary.Quantile(values, 0.5)
	}
	o := calls[0]
	o.Buffers = median(func(o outcome) float64 { return o.Buffers })
	o.MaxBuffers = median(func(o outcome) float64 { return o.MaxBuffers })
	o.Milliseconds = median(func(o outcome) float64 { return o.Milliseconds })
	o.FirstMilliseconds = median(func(o outcome) float64 { return o.FirstMilliseconds })
	return o
}
