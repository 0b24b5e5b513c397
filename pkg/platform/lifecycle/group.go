package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Config holds a Group's timeouts and callbacks. Zero durations select the defaults.
type Config struct {
	// StartTimeout is how long each member may take to become ready (default 60 s).
	StartTimeout time.Duration
	// DrainDelay is the time between OnDraining and the first Drain, which lets load balancers remove
	// the process (default 0). It is skipped after a failure.
	DrainDelay time.Duration
	// DrainTimeout limits the total time of all Drain calls (default 10 s). Each member may use half
	// of the remaining time, except the last, which may use all of it.
	DrainTimeout time.Duration
	// StopTimeout is how long each member may take to return after cancellation (default 10 s). A
	// member that takes longer is reported and abandoned.
	StopTimeout time.Duration
	// OnReady, if set, is called once every member is ready.
	OnReady func()
	// OnDraining, if set, is called at the start of shutdown.
	OnDraining func()
	// OnFailure, if set, is called with the first member failure before shutdown starts. Run also
	// returns the error. Leave it unset in a nested group, whose parent reports the failure.
	OnFailure func(error)
	// Log may be nil.
	Log *slog.Logger
}

const (
	defaultStartTimeout = time.Minute
	defaultDrainTimeout = 10 * time.Second
	defaultStopTimeout  = 10 * time.Second
)

var (
	// ErrReturned is reported for a member that returns nil before shutdown.
	ErrReturned = errors.New("returned before it was asked to stop")
	// ErrNotReady is reported for a member that exceeds StartTimeout.
	ErrNotReady = errors.New("not ready in time")
	// ErrNotStopped is reported for a member that exceeds StopTimeout.
	ErrNotStopped = errors.New("did not stop in time")
)

// Group runs multiple services as one Service. Add the members, then call Run once.
type Group struct {
	cfg       Config
	members   []*member
	addErr    error
	drainOnce sync.Once
	draining  atomic.Bool  // set when draining begins
	failed    chan *member // has capacity for all members
}

// member is a service in a group. Its own goroutine sets err and exitedEarly before closing done.
// The group's Run goroutine sets the other fields.
type member struct {
	name   string
	svc    Service
	cancel context.CancelFunc
	ready  chan struct{}
	done   chan struct{}
	err    error
	// exitedEarly is set if Run returned before shutdown. The member is then sent to Group.failed.
	exitedEarly bool
}

// NewGroup returns an empty group.
func NewGroup(cfg Config) *Group {
	if cfg.StartTimeout <= 0 {
		cfg.StartTimeout = defaultStartTimeout
	}
	if cfg.DrainTimeout <= 0 {
		cfg.DrainTimeout = defaultDrainTimeout
	}
	if cfg.StopTimeout <= 0 {
		cfg.StopTimeout = defaultStopTimeout
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	return &Group{cfg: cfg}
}

// Add appends a service. Members start in the order in which they are added. after asserts that the
// named dependencies were added earlier. Run returns an error if svc is nil, name is a duplicate,
// or a dependency is missing.
func (g *Group) Add(name string, svc Service, after ...string) {
	switch {
	case svc == nil:
		g.addErr = errors.Join(g.addErr, fmt.Errorf("add %s: nil service", name))
		return
	case g.has(name):
		g.addErr = errors.Join(g.addErr, fmt.Errorf("add %s: name is taken", name))
		return
	}
	for _, a := range after {
		if !g.has(a) {
			g.addErr = errors.Join(g.addErr, fmt.Errorf("add %s: %s was not added before it", name, a))
		}
	}
	g.members = append(g.members, &member{name: name, svc: svc})
}

func (g *Group) has(name string) bool {
	return slices.ContainsFunc(g.members, func(m *member) bool { return m.name == name })
}

// Run starts the members, calls ready if it is non-nil, and shuts down when ctx is done or a member
// fails. It returns the members' errors, joined and prefixed with their names.
func (g *Group) Run(ctx context.Context, ready func()) error {
	if g.addErr != nil {
		return g.addErr
	}
	g.failed = make(chan *member, len(g.members))
	started, err := g.start(ctx)
	if err == nil && ctx.Err() == nil {
		if g.cfg.OnReady != nil {
			g.cfg.OnReady()
		}
		if ready != nil {
			ready()
		}
		select {
		case <-ctx.Done():
		case m := <-g.failed:
			err = m.failure()
		}
	}
	if err != nil && g.cfg.OnFailure != nil {
		g.cfg.OnFailure(err)
	}
	return errors.Join(err, g.stop(ctx, started, err == nil))
}

// start starts the members sequentially and returns those that it launched, ready or not.
func (g *Group) start(ctx context.Context) ([]*member, error) {
	for i, m := range g.members {
		if ctx.Err() != nil {
			return g.members[:i], nil //nolint:nilerr // cancellation is a clean stop
		}
		begin := time.Now()
		g.launch(ctx, m)
		timeout := time.NewTimer(g.cfg.StartTimeout)
		var err error
		select {
		case <-m.ready:
			g.cfg.Log.LogAttrs(ctx, slog.LevelDebug, "ready", slog.String("component", m.name),
				slog.Duration("duration", time.Since(begin)))
		case failed := <-g.failed: // m, or one that started before it
			err = failed.failure()
		case <-ctx.Done():
		case <-timeout.C:
			err = fmt.Errorf("start %s: %w (%s)", m.name, ErrNotReady, g.cfg.StartTimeout)
		}
		timeout.Stop()
		if err != nil {
			return g.members[:i+1], err
		}
	}
	return g.members, nil
}

// launch runs m in its own goroutine under a context that only the group cancels.
func (g *Group) launch(ctx context.Context, m *member) {
	// Inherit the parent's values but not its cancellation, so that members stop in order.
	memberCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	m.cancel = cancel
	m.ready = make(chan struct{})
	m.done = make(chan struct{})
	go func() {
		defer close(m.done)
		m.err = runRecovered(memberCtx, m.svc, sync.OnceFunc(func() { close(m.ready) }))
		if memberCtx.Err() != nil || (m.err == nil && g.draining.Load()) {
			return // canceled, or finished draining
		}
		if m.err == nil {
			m.err = ErrReturned
		}
		m.exitedEarly = true
		g.failed <- m
	}()
}

func runRecovered(ctx context.Context, svc Service, ready func()) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("recover from panic: %v\n%s", r, debug.Stack())
		}
	}()
	return svc.Run(ctx, ready)
}

// failure returns the error of a member received from Group.failed. It waits for the member's
// goroutine to exit so that alive reports false afterward.
func (m *member) failure() error {
	<-m.done
	return m.wrap("run", m.err)
}

// wrap prefixes err with the phase and member name, unless a nested group already added the same
// prefix.
func (m *member) wrap(phase string, err error) error {
	prefix := phase + " " + m.name + ": "
	if strings.HasPrefix(err.Error(), prefix) {
		return err
	}
	return fmt.Errorf("%s%w", prefix, err)
}

// alive reports whether m is ready and still running.
func (m *member) alive() bool {
	select {
	case <-m.done:
		return false
	default:
	}
	select {
	case <-m.ready:
		return true
	default:
		return false
	}
}

// stop drains (unless a parent group already did) and cancels the started members, in reverse.
// orderly is false after a failure.
func (g *Group) stop(ctx context.Context, started []*member, orderly bool) error {
	ctx = context.WithoutCancel(ctx) // ctx may already be done; draining has its own timeout
	var errs []error
	g.drainOnce.Do(func() {
		g.beginDrain()
		if orderly && g.cfg.DrainDelay > 0 {
			delay := time.NewTimer(g.cfg.DrainDelay)
			defer delay.Stop()
			select {
			case <-delay.C:
			case m := <-g.failed:
				errs = append(errs, m.failure())
			}
		}
		drainCtx, cancel := context.WithTimeout(ctx, g.cfg.DrainTimeout)
		defer cancel()
		errs = append(errs, g.drainMembers(drainCtx, started))
	})
	for _, m := range slices.Backward(started) {
		errs = append(errs, g.cancel(m))
	}
	// Collect failures that occurred during shutdown.
	for {
		select {
		case m := <-g.failed:
			errs = append(errs, m.failure())
		default:
			return errors.Join(errs...)
		}
	}
}

func (g *Group) beginDrain() {
	g.draining.Store(true)
	if g.cfg.OnDraining != nil {
		g.cfg.OnDraining()
	}
}

// Drain implements Drainer for nested groups. It drains the members in reverse order before ctx's
// deadline, or within Config.DrainTimeout if ctx has none.
func (g *Group) Drain(ctx context.Context) error {
	var err error
	g.drainOnce.Do(func() {
		g.beginDrain()
		drainCtx := ctx
		cancel := context.CancelFunc(func() {})
		if _, ok := ctx.Deadline(); !ok {
			drainCtx, cancel = context.WithTimeout(ctx, g.cfg.DrainTimeout)
		}
		defer cancel()
		err = g.drainMembers(drainCtx, g.members)
	})
	return err
}

// drainMembers drains the running members in reverse order, giving each member half of the
// remaining time, and the last member all of it. The first to drain gets the largest share because
// it serves clients, and the others have little to do once it has finished.
func (g *Group) drainMembers(ctx context.Context, members []*member) error {
	deadline, _ := ctx.Deadline()
	var drainers []*member
	for _, m := range slices.Backward(members) {
		if _, ok := m.svc.(Drainer); ok && m.alive() {
			drainers = append(drainers, m)
		}
	}
	var errs []error
	for i, m := range drainers {
		share := time.Until(deadline)
		if i < len(drainers)-1 {
			share /= 2
		}
		memberCtx, cancel := context.WithTimeout(ctx, share)
		begin := time.Now()
		err := drainRecovered(memberCtx, m.svc.(Drainer)) //nolint:forcetypeassert // checked above
		cancel()
		if err != nil {
			errs = append(errs, m.wrap("drain", err))
		}
		g.cfg.Log.LogAttrs(ctx, slog.LevelInfo, "drained", slog.String("component", m.name),
			slog.Duration("duration", time.Since(begin)))
	}
	return errors.Join(errs...)
}

// drainRecovered calls Drain and recovers from panics. It waits at most one second after ctx is
// done.
func drainRecovered(ctx context.Context, d Drainer) error {
	result := make(chan error, 1)
	go func() {
		defer func() {
			if r := recover(); r != nil {
				result <- fmt.Errorf("recover from panic: %v\n%s", r, debug.Stack())
			}
		}()
		result <- d.Drain(ctx)
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	}
	// Give Drain a moment to return its own error before abandoning it.
	grace := time.NewTimer(time.Second)
	defer grace.Stop()
	select {
	case err := <-result:
		return err
	case <-grace.C:
		return ctx.Err()
	}
}

// cancel cancels m and waits for it to return.
func (g *Group) cancel(m *member) error {
	m.cancel()
	timeout := time.NewTimer(g.cfg.StopTimeout)
	defer timeout.Stop()
	select {
	case <-m.done:
	case <-timeout.C:
		return fmt.Errorf("stop %s: %w (%s)", m.name, ErrNotStopped, g.cfg.StopTimeout)
	}
	if m.exitedEarly || m.err == nil || errors.Is(m.err, context.Canceled) {
		return nil // an early exit is reported through g.failed
	}
	return m.wrap("stop", m.err)
}
