package admin

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	checkInterval = 5 * time.Second
	checkTimeout  = 3 * time.Second
	// outageThreshold is how long a dependency must be down to be logged as an error. It is longer
	// than a failover or an election.
	outageThreshold = 30 * time.Second
	// outageLogInterval is the minimum time between repeats of a warning during an outage.
	outageLogInterval = 5 * time.Minute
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

// Health tracks the state of a process for probes and operators:
//
//	[starting] ── SetReady ──▶ [ready] ── SetDraining ──▶ [draining]
//	     └───────────────────── SetDraining ─────────────────▲
//
// Readiness depends only on this state. Run checks dependencies in the background and reports them,
// but they never affect readiness. Otherwise a database outage would remove every replica from the
// load balancer and drop all open connections.
//
// All methods are safe for concurrent use.
type Health struct {
	log      *slog.Logger
	draining chan struct{}
	degraded atomic.Bool // a check failed in the latest round

	mu         sync.Mutex
	ready      bool                  // guarded by mu
	isDraining bool                  // guarded by mu; set when draining is closed
	checks     map[string][]Check    // guarded by mu
	states     map[string]Dependency // guarded by mu
	logged     map[string]slog.Level // highest level logged for the current state; guarded by mu
}

// NewHealth returns a Health in the starting state and registers the apiary_dependency_up gauge.
// Both arguments are required.
func NewHealth(log *slog.Logger, meter metric.Meter) (*Health, error) {
	h := &Health{log: log, draining: make(chan struct{}), checks: map[string][]Check{}, states: map[string]Dependency{}}
	h.logged = map[string]slog.Level{}
	_, err := meter.Int64ObservableGauge("apiary_dependency_up",
		metric.WithDescription("Whether the latest health check of the dependency succeeded (1) or failed (0)."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, d := range h.Dependencies() {
				up := int64(0)
				if d.Up {
					up = 1
				}
				o.Observe(up, metric.WithAttributes(attribute.String("dependency", d.Name)))
			}
			return nil
		}))
	if err != nil {
		return nil, err
	}
	return h, nil
}

// Logger returns the logger for the rest of the process. While a dependency is down, it writes each
// distinct warning at most every five minutes, so that failed retries do not bury the cause.
func (h *Health) Logger() *slog.Logger {
	return telemetry.SampledIf(h.log, outageLogInterval, func(level slog.Level) bool {
		return level == slog.LevelWarn && h.degraded.Load()
	})
}

// SetReady records that all components have started.
func (h *Health) SetReady() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ready = true
}

// SetDraining records that the process is shutting down. It cannot be undone.
func (h *Health) SetDraining() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isDraining {
		h.isDraining = true
		close(h.draining)
	}
}

// Draining returns a channel that SetDraining closes. Handlers of long-lived streams should return
// when it closes.
func (h *Health) Draining() <-chan struct{} { return h.draining }

// Ready reports whether the process has started and is not draining.
func (h *Health) Ready() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ready && !h.isDraining
}

// State returns "starting", "ready" or "draining".
func (h *Health) State() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.isDraining:
		return "draining"
	case h.ready:
		return "ready"
	default:
		return "starting"
	}
}

// AddCheck registers a check that Run calls every five seconds. A dependency is up if all checks
// with its name pass. name becomes a metric label, so it should be a constant such as "postgres".
func (h *Health) AddCheck(name string, check Check) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checks[name] = append(h.checks[name], check)
	h.states[name] = Dependency{Name: name}
}

// Dependencies returns the state of all dependencies, sorted by name.
func (h *Health) Dependencies() []Dependency {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.SortedFunc(maps.Values(h.states), func(a, b Dependency) int { return strings.Compare(a.Name, b.Name) })
}

// Run calls ready immediately and checks the dependencies until ctx is done.
func (h *Health) Run(ctx context.Context, ready func()) error {
	ready()
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		h.checkAll(ctx)
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// checkAll runs all checks concurrently and waits for them.
func (h *Health) checkAll(ctx context.Context) {
	h.mu.Lock()
	checks := maps.Clone(h.checks)
	started := h.ready
	h.mu.Unlock()
	var wg sync.WaitGroup
	var failed atomic.Bool
	for name, list := range checks {
		wg.Go(func() {
			checkCtx, cancel := context.WithTimeout(ctx, checkTimeout)
			defer cancel()
			var err error
			for _, check := range list {
				if err = check(checkCtx); err != nil {
					failed.Store(true)
					break
				}
			}
			if ctx.Err() == nil { // ignore failures caused by shutdown
				h.record(ctx, name, started, err)
			}
		})
	}
	wg.Wait()
	h.degraded.Store(failed.Load())
}

// record stores the result of a check and logs any change of state or severity. started reports
// whether the process was ready when the check began.
func (h *Health) record(ctx context.Context, name string, started bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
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
	if err != nil && started && !h.isDraining {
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
