package admin

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

const (
	checkInterval = 5 * time.Second
	checkTimeout  = 3 * time.Second
	// With quickInterval and quickTimeout, a replica notices a silent dependency within five seconds.
	quickInterval = time.Second
	quickTimeout  = 2 * time.Second
	// startInterval separates the first startAttempts of a requirement, while its connection opens.
	startInterval = 100 * time.Millisecond
	startAttempts = 20
	// lostAfter is the number of consecutive failures that change the condition. A single timeout can come from
	// a pause of this process.
	lostAfter = 2
	// outageThreshold is how long a dependency must be down to be logged as an error. It is longer
	// than a failover or an election.
	outageThreshold = 30 * time.Second
)

// Check returns an error if a dependency is currently unusable. It must honor ctx.
type Check func(ctx context.Context) error

// Dependency is the result of the latest check of a dependency.
type Dependency struct {
	Name string `json:"name"`
	// Up is false until the first check succeeds.
	Up bool `json:"up"`
	// Since is when Up last changed; zero before the first check.
	Since time.Time `json:"since,omitzero"`
	// Error describes the latest failure and is empty while Up. It must not be shown to clients.
	Error string `json:"error,omitempty"`
}

// Requirement is a check that must pass once before the process is ready.
type Requirement struct {
	// Check must not fail for overload, because moving the work would overload the other replicas too.
	Check Check
	// Without is the condition of the process while Check fails.
	Without lifecycle.Condition
	// Costly makes Check run every five seconds while it passes, instead of every second.
	Costly bool
}

// monitor is one check and its results, which Health.mu guards.
type monitor struct {
	Requirement
	name     string
	required bool

	err      error
	failures int // consecutive
	passed   bool
}

func (m *monitor) isAwaited() bool { return m.required && !m.passed }

func (m *monitor) condition() lifecycle.Condition {
	switch {
	case !m.passed && m.Without == lifecycle.Broken:
		return lifecycle.Unavailable
	case !m.passed || m.failures >= lostAfter:
		return m.Without
	}
	return lifecycle.Healthy
}

func (m *monitor) interval() time.Duration {
	switch {
	case m.isAwaited() && m.failures < startAttempts:
		return startInterval
	case !m.required || m.Costly && m.err == nil:
		return checkInterval
	}
	return quickInterval
}

// AddCheck registers a check that Run calls every five seconds, and only reports. A dependency is up if all
// checks with its name pass. name becomes a metric label, so it should be a constant such as "postgres".
func (h *Health) AddCheck(name string, check Check) {
	h.add(&monitor{Requirement: Requirement{Check: check, Costly: true}, name: name})
}

// Require is like AddCheck, for a check that also decides readiness and the condition. Call it before Run.
func (h *Health) Require(name string, r Requirement) {
	h.add(&monitor{Requirement: r, name: name, required: true})
}

func (h *Health) add(m *monitor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.monitors = append(h.monitors, m)
	h.states[m.name] = Dependency{Name: m.name}
}

// Dependencies returns the state of all dependencies, sorted by name.
func (h *Health) Dependencies() []Dependency {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.SortedFunc(maps.Values(h.states), func(a, b Dependency) int { return strings.Compare(a.Name, b.Name) })
}

// Run calls ready immediately and checks the dependencies until ctx is done. Each check has its own
// goroutine, so that a silent dependency does not delay the others.
func (h *Health) Run(ctx context.Context, ready func()) error {
	ready()
	var running sync.WaitGroup
	defer running.Wait()
	for watched := 0; ctx.Err() == nil; lifecycle.Sleep(ctx, lifecycle.OnTick(checkInterval)) {
		h.mu.Lock()
		added := h.monitors[watched:] // the all-in-one adds its checks after it has started Postgres
		h.mu.Unlock()
		watched += len(added)
		for _, m := range added {
			running.Go(func() { h.watch(ctx, m) })
		}
	}
	return nil
}

// watch runs m's check until ctx is done. It is the only writer of m.
func (h *Health) watch(ctx context.Context, m *monitor) {
	timeout := quickTimeout
	if m.Costly {
		timeout = checkTimeout
	}
	for ctx.Err() == nil {
		start := time.Now()
		checkCtx, cancel := context.WithTimeout(ctx, timeout)
		err := m.Check(checkCtx)
		cancel()
		if ctx.Err() == nil { // ignore failures caused by shutdown
			h.record(ctx, m, err)
		}
		lifecycle.Sleep(ctx, lifecycle.OnTick(m.interval()-time.Since(start)))
	}
}

func (h *Health) record(ctx context.Context, m *monitor, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.stateLocked()
	m.err = err
	m.failures++
	if err == nil {
		m.failures = 0
		m.passed = true
	}
	h.failing.Store(slices.ContainsFunc(h.monitors, func(m *monitor) bool { return m.err != nil }))
	h.updateDependencyLocked(ctx, m.name)
	h.onCondition(h.conditionLocked())
	if before == stateStarting && h.stateLocked() != stateStarting {
		h.log.LogAttrs(ctx, slog.LevelInfo, "ready")
	}
}

// updateDependencyLocked combines the results of a dependency's checks, and logs any change of state or
// severity.
func (h *Health) updateDependencyLocked(ctx context.Context, name string) {
	var err error
	passed := true
	awaited := false
	for _, m := range h.monitors {
		if m.name == name {
			err = cmp.Or(err, m.err)
			passed = passed && m.passed
			awaited = awaited || m.isAwaited()
		}
	}
	if err == nil && !passed { // a first result is pending
		return
	}
	prev := h.states[name]
	next := Dependency{Name: name, Up: err == nil, Since: prev.Since}
	if err != nil {
		next.Error = err.Error()
	}
	changed := prev.Since.IsZero() || prev.Up != next.Up
	if changed {
		next.Since = time.Now()
	}
	h.states[name] = next
	level := slog.LevelInfo // failures are expected during startup and shutdown
	if err != nil && h.started && !h.isDraining && (!awaited || time.Since(next.Since) >= checkTimeout) {
		level = slog.LevelWarn
		if time.Since(next.Since) >= outageThreshold {
			level = slog.LevelError
		}
	}
	if !changed && level <= h.logged[name] {
		return
	}
	h.logged[name] = level
	if err != nil {
		h.log.LogAttrs(ctx, level, "dependency is down",
			slog.String("dependency", name), slog.Time("since", next.Since), slog.Any("error", err))
	} else {
		h.log.LogAttrs(ctx, level, "dependency is up", slog.String("dependency", name))
	}
}
