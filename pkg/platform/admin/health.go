package admin

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// outageLogInterval is the minimum time between repeats of a warning during an outage.
const outageLogInterval = 5 * time.Minute

const (
	stateStarting  = "starting"
	stateReady     = "ready"
	stateWithdrawn = "withdrawn"
	stateDraining  = "draining"
)

// Health tracks the state of a process for probes, operators and its callers (ADR 215):
//
//	[starting] ── SetStarted, and each Requirement has passed once ──▶ [ready] ◀── Withdraws ──▶ [withdrawn]
//
// SetDraining leads from any state to [draining]. A check that fails later changes the Condition, but not the
// state. Otherwise a database outage would remove every replica from the load balancer.
//
// All methods are safe for concurrent use.
type Health struct {
	// Withdraws, if set before Run, reports whether a ready process should leave its load balancer.
	Withdraws func() bool

	log      *slog.Logger
	draining chan struct{}
	failing  atomic.Bool // the latest result of some check is a failure

	mu          sync.Mutex // guards the remaining fields
	started     bool
	isDraining  bool // set when draining is closed
	monitors    []*monitor
	states      map[string]Dependency
	logged      map[string]slog.Level // highest level logged for the current state
	onCondition func(lifecycle.Condition)
}

// NewHealth returns a Health in the starting state and registers its gauges. Both arguments are required.
func NewHealth(log *slog.Logger, meter metric.Meter) (*Health, error) {
	h := &Health{
		log: log, draining: make(chan struct{}), states: map[string]Dependency{}, logged: map[string]slog.Level{},
		onCondition: func(lifecycle.Condition) {},
	}
	values := map[bool]int64{true: 1}
	_, upErr := meter.Int64ObservableGauge("apiary_dependency_up",
		metric.WithDescription("Whether the latest health check of the dependency succeeded (1) or failed (0)."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, d := range h.Dependencies() {
				o.Observe(values[d.Up], metric.WithAttributes(attribute.String("dependency", d.Name)))
			}
			return nil
		}))
	_, readyErr := meter.Int64ObservableGauge("apiary_ready",
		metric.WithDescription("Whether the process passes (1) or fails (0) its readiness check."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			o.Observe(values[h.Ready()])
			return nil
		}))
	return h, errors.Join(upErr, readyErr)
}

// Logger returns the logger for the rest of the process. While a dependency is down, it writes each
// distinct warning at most every five minutes, so that failed retries do not bury the cause.
func (h *Health) Logger() *slog.Logger {
	return telemetry.SampledIf(h.log, outageLogInterval, func(level slog.Level) bool {
		return level == slog.LevelWarn && h.failing.Load()
	})
}

// SetStarted records that all components have started.
func (h *Health) SetStarted() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.started = true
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

// Ready reports whether the state is "ready".
func (h *Health) Ready() bool { return h.State() == stateReady }

// State returns "starting", "ready", "withdrawn" or "draining".
func (h *Health) State() string {
	h.mu.Lock()
	state := h.stateLocked()
	h.mu.Unlock()
	if state == stateReady && h.Withdraws != nil && h.Withdraws() {
		return stateWithdrawn
	}
	return state
}

func (h *Health) stateLocked() string {
	switch {
	case h.isDraining:
		return stateDraining
	case !h.started || slices.ContainsFunc(h.monitors, (*monitor).isAwaited):
		return stateStarting
	}
	return stateReady
}

// Condition returns the worst condition that the requirements result in.
func (h *Health) Condition() lifecycle.Condition {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.conditionLocked()
}

func (h *Health) conditionLocked() (worst lifecycle.Condition) {
	if h.isDraining {
		return lifecycle.Unavailable
	}
	for _, m := range h.monitors {
		worst = max(worst, m.condition())
	}
	return worst
}

// ReportTo passes the condition to set, now and after each check. set must neither block nor call h.
func (h *Health) ReportTo(set func(lifecycle.Condition)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.onCondition = set
	set(h.conditionLocked())
}

// explain returns the state and the requirements that do not pass, such as "starting, waiting for postgres".
func (h *Health) explain() string {
	parts := []string{h.State()}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range h.monitors {
		if m.isAwaited() || m.required && m.err != nil {
			parts = append(parts, "waiting for "+m.name)
		}
	}
	return strings.Join(parts, ", ")
}
