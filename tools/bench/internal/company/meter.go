package company

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
)

const (
	// quietTime is how long no client must receive anything before a measurement ends.
	quietTime = 50 * time.Millisecond
	// accessCheck occurs only in the statement with which search checks keys for fanout and the gateways.
	accessCheck = "AS channel_members"

	// The services use SET ROLE, so their statements are not the superuser's. Transaction control counts
	// only with its buffers.
	sqlStatements = `
SELECT queryid, min(query), (sum(calls) FILTER (WHERE query !~* '^\s*(BEGIN|COMMIT|ROLLBACK|SET)\M'))::float8,
    sum(shared_blks_hit + shared_blks_read)::float8
FROM pg_stat_statements
WHERE dbid = (SELECT oid FROM pg_database WHERE datname = $1) AND pg_get_userbyid(userid) <> current_user
GROUP BY queryid`
	sqlBuffers = `
SELECT coalesce(sum(shared_blks_hit + shared_blks_read), 0)::float8 FROM pg_stat_statements(false)
WHERE dbid = (SELECT oid FROM pg_database WHERE datname = $1) AND userid <> current_user::regrole`
)

// cost is what one operation takes, including the background work that it causes.
type cost struct {
	Statements float64 `json:"statements"`
	Buffers    float64 `json:"buffers"`
	// RPCs counts the calls between services.
	RPCs float64 `json:"rpcs"`
	// Bytes and Presences are totals of what all clients received.
	Bytes     float64 `json:"bytes"`
	Presences float64 `json:"presence_events"`
	// CPU is that of Apiary and Postgres, in milliseconds.
	CPU float64 `json:"cpu_ms"`
	// checks and rechecks are the parts of Statements and Buffers that separate access checks used.
	checks, rechecks float64
	// fewestStatements is the minimum of Statements over the calls, which periodic jobs affect least.
	fewestStatements float64
	statements       []statement
}

type statement struct {
	text           string
	calls, buffers float64
}

// sample holds counters, or their increase.
type sample struct {
	seconds               float64
	statements            map[int64]statement
	cpu, bytes, presences float64
	rpcs                  float64
}

// meter reads the counters of a server.
type meter struct {
	db     *database
	relay  *relay
	pids   []int
	server *monitor.Process
	// idle is the increase over a period without requests.
	idle sample
}

func (m *meter) read(ctx context.Context) sample {
	s := sample{
		seconds: float64(time.Now().UnixMicro()) / 1e6, statements: map[int64]statement{},
		bytes: float64(m.relay.bytes.Load()), presences: float64(m.relay.presences.Load()),
	}
	var id int64
	var st statement
	var calls *float64
	// A canceled query would close the connection.
	rows, _ := m.db.server.admin.Query(context.WithoutCancel(ctx), sqlStatements, m.db.name)
	_, err := pgx.ForEachRow(rows, []any{&id, &st.text, &calls, &st.buffers}, func() error {
		st.calls = *cmp.Or(calls, new(float64))
		s.statements[id] = st
		return nil
	})
	m.relay.check(err)
	metrics, err := m.server.Scrape(context.WithoutCancel(ctx))
	m.relay.check(err)
	for _, series := range metrics["rpc_server_call_duration_seconds"].GetMetric() {
		s.rpcs += float64(series.GetHistogram().GetSampleCount())
	}
	for _, pid := range m.pids {
		cpu, err := usage.TreeCPU(ctx, pid)
		m.relay.check(err)
		s.cpu += float64(cpu.Milliseconds())
	}
	return s
}

// buffers returns only the total of the buffers, in a fraction of the time that read takes.
func (m *meter) buffers(ctx context.Context) (total float64) {
	m.relay.check(m.db.server.admin.QueryRow(context.WithoutCancel(ctx), sqlBuffers, m.db.name).Scan(&total))
	return total
}

// minus returns s less a multiple of other. A periodic statement that ran less often than usual does
// not offset the others.
func (s sample) minus(other sample, factor float64) sample {
	d := sample{
		seconds: s.seconds - factor*other.seconds, statements: map[int64]statement{}, cpu: max(s.cpu-factor*other.cpu, 0),
		bytes: s.bytes - factor*other.bytes, presences: s.presences - factor*other.presences,
		rpcs: s.rpcs - factor*other.rpcs,
	}
	for id, st := range s.statements {
		st.calls = max(st.calls-factor*other.statements[id].calls, 0)
		st.buffers = max(st.buffers-factor*other.statements[id].buffers, 0)
		d.statements[id] = st
	}
	return d
}

// settle waits until the server's background work is done and its events have arrived.
func (r *run) settle(ctx context.Context) {
	for last := int64(-1); last != r.relay.events.Load() && ctx.Err() == nil; lifecycle.Sleep(ctx, quietTime) {
		last = r.relay.events.Load()
		r.check(r.db.settle(ctx))
	}
}

// calibrate measures the idle server, whose work later measurements leave out.
func (r *run) calibrate(ctx context.Context) {
	r.settle(ctx)
	before := r.meter.read(ctx)
	lifecycle.Sleep(ctx, time.Duration(r.repeats(10))*time.Second)
	idle := r.meter.read(ctx).minus(before, 1)
	idle.bytes = 0
	idle.presences = 0
	idle.rpcs = 0
	r.meter.idle = idle
}

// awaitRevalidation waits for the gateway's next periodic check, which checks each new session once.
// Nothing else may cause an access check meanwhile.
func (r *run) awaitRevalidation(ctx context.Context) {
	checks := func() (calls float64) {
		for _, st := range r.meter.read(ctx).statements {
			if strings.Contains(st.text, accessCheck) {
				calls += st.calls
			}
		}
		return calls
	}
	before := checks()
	for started := false; !started && ctx.Err() == nil; lifecycle.Sleep(ctx, time.Second) {
		started = checks() > before
	}
}

// repeats returns n, or fewer in a reduced run.
func (r *run) repeats(n int) int {
	if r.reduced {
		return max(n/5, 1)
	}
	return n
}

// take returns the cost of work, which performs an operation n times.
func (r *run) take(ctx context.Context, n int, work func()) cost {
	if ctx.Err() != nil {
		return cost{}
	}
	before := r.meter.read(ctx)
	work()
	r.settle(ctx)
	used := r.meter.read(ctx).minus(before, 1)
	return used.minus(r.meter.idle, used.seconds/r.meter.idle.seconds).per(n)
}

// per returns the cost of one of the n operations that have used s.
func (s sample) per(n int) cost {
	times := float64(n)
	c := cost{CPU: s.cpu / times, Bytes: s.bytes / times, Presences: s.presences / times, RPCs: s.rpcs / times}
	for _, st := range s.statements {
		st.calls /= times
		st.buffers /= times
		c.statements = append(c.statements, st)
		c.Statements += st.calls
		c.Buffers += st.buffers
		if strings.Contains(st.text, accessCheck) {
			c.checks += st.calls
			c.rechecks += st.buffers
		}
	}
	return c
}

func (r *run) record(name string, c cost) {
	r.order = append(r.order, name)
	r.costs[name] = c
	if !r.explain {
		return
	}
	fmt.Fprintf(r.out, "%s: %.0f buffers\n", name, c.Buffers)
	slices.SortFunc(c.statements, func(a, b statement) int { return cmp.Compare(b.buffers, a.buffers) })
	for _, st := range c.statements {
		if st.buffers <= c.Buffers/15 {
			break
		}
		text := strings.Join(strings.Fields(st.text), " ")
		fmt.Fprintf(r.out, "%10.1f calls %9.0f buffers  %.120s\n", st.calls, st.buffers, text)
	}
}

// measure records the cost of work, which performs an operation n times.
func (r *run) measure(ctx context.Context, name string, n int, work func()) {
	r.record(name, r.take(ctx, n, work))
}

// maxCalls is how often a full run repeats an operation.
const maxCalls = 9

// measureEach is measureMedian with fewer calls in a reduced run.
func (r *run) measureEach(ctx context.Context, name string, op func(call int)) {
	r.measureMedian(ctx, name, max(r.repeats(maxCalls), 3), op)
}

// measureMedian records the median cost of the calls of op.
func (r *run) measureMedian(ctx context.Context, name string, calls int, op func(call int)) {
	r.measureRounds(ctx, calls, operation{name, op})
}

// operation is a named step of a round. call counts the rounds from 0.
type operation struct {
	name string
	run  func(call int)
}

// measureRounds runs the operations in order in each round, and records the median cost of each.
func (r *run) measureRounds(ctx context.Context, rounds int, ops ...operation) {
	costs := make([][]cost, len(ops))
	for round := range rounds {
		for i, op := range ops {
			costs[i] = append(costs[i], r.take(ctx, 1, func() { op.run(round) }))
		}
	}
	for i, op := range ops {
		r.record(op.name, medianOf(costs[i]))
	}
}

// medianOf returns the median buffers, statements and rechecks, and the mean CPU time. A mean of the buffers, or
// a single call, would include the catalog reads of each Postgres backend that plans a statement.
func medianOf(costs []cost) cost {
	var cpu float64
	for _, c := range costs {
		cpu += c.CPU
	}
	slices.SortFunc(costs, func(a, b cost) int { return cmp.Compare(a.Buffers, b.Buffers) })
	median := costs[len(costs)/2]
	median.CPU = cpu / float64(len(costs))
	// A periodic job adds many statements but few buffers to the call that it overlaps.
	slices.SortFunc(costs, func(a, b cost) int { return cmp.Compare(a.Statements, b.Statements) })
	median.Statements = costs[len(costs)/2].Statements
	median.fewestStatements = costs[0].Statements
	slices.SortFunc(costs, func(a, b cost) int { return cmp.Compare(a.rechecks, b.rechecks) })
	median.rechecks = costs[len(costs)/2].rechecks
	for _, c := range costs {
		median.RPCs = min(median.RPCs, c.RPCs) // only the periodic calls vary
	}
	return median
}
