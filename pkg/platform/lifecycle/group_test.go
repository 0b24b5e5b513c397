package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

var errBroken = errors.New("broken")

// timeline records events with their offset from the timeline's creation.
type timeline struct {
	mu    sync.Mutex
	begin time.Time
	lines []string
}

func newTimeline() *timeline { return &timeline{begin: time.Now()} }

func (tl *timeline) record(event string) {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	tl.lines = append(tl.lines, fmt.Sprintf("%s %s", time.Since(tl.begin), event))
}

func (tl *timeline) all() []string {
	tl.mu.Lock()
	defer tl.mu.Unlock()
	return slices.Clone(tl.lines)
}

// fakeService is a Service with configurable delays and errors.
type fakeService struct {
	name                  string
	tl                    *timeline
	startDelay, stopDelay time.Duration
	startErr              error
	runErr                error
	stopErr               error
	failAfter             time.Duration // delay before returning runErr
}

func (p *fakeService) Run(ctx context.Context, ready func()) error {
	p.tl.record("start " + p.name)
	lifecycle.Sleep(ctx, p.startDelay)
	if p.startErr != nil {
		return p.startErr
	}
	ready()
	ready() // repeated calls must be harmless
	if p.runErr != nil {
		if lifecycle.Sleep(ctx, p.failAfter) {
			return p.runErr
		}
	}
	<-ctx.Done()
	lifecycle.Sleep(context.WithoutCancel(ctx), p.stopDelay)
	p.tl.record("stopped " + p.name)
	return p.stopErr
}

// fakeDrainer is a fakeService that implements Drainer.
type fakeDrainer struct {
	fakeService
	drain    time.Duration
	drainErr error
}

func (p *fakeDrainer) Drain(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	p.tl.record(fmt.Sprintf("drain %s within %s", p.name, time.Until(deadline)))
	if !lifecycle.Sleep(ctx, p.drain) {
		return ctx.Err()
	}
	return p.drainErr
}

// run runs g, cancels it after d, and returns its error.
func run(t *testing.T, g *lifecycle.Group, d time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- g.Run(ctx, nil) }()
	lifecycle.Sleep(ctx, d)
	cancel()
	return <-result
}

func TestGroup_StartAndStopOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{
			DrainDelay: 5 * time.Second, DrainTimeout: 9 * time.Second,
			OnReady:    func() { tl.record("ready") },
			OnDraining: func() { tl.record("draining") },
		})
		g.Add("pool", &fakeService{name: "pool", tl: tl, startDelay: time.Second})
		g.Add("server", &fakeDrainer{
			fakeService: fakeService{name: "server", tl: tl, startDelay: 2 * time.Second, stopDelay: time.Second},
			drain:       4 * time.Second,
		}, "pool")
		g.Add("worker", &fakeDrainer{fakeService: fakeService{name: "worker", tl: tl}, drain: time.Second}, "pool", "server")
		require.NoError(t, run(t, g, 10*time.Second))
		require.Equal(t, []string{
			"0s start pool",
			"1s start server",
			"3s start worker",
			"3s ready",
			"10s draining",
			"15s drain worker within 4.5s", // half of DrainTimeout
			"16s drain server within 8s",   // the remainder
			"20s stopped worker",
			"21s stopped server",
			"21s stopped pool",
		}, tl.all())
	})
}

func TestGroup_FailureStopsOtherMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{DrainDelay: time.Hour})
		g.Add("a", &fakeDrainer{fakeService: fakeService{name: "a", tl: tl}})
		g.Add("b", &fakeDrainer{fakeService: fakeService{name: "b", tl: tl, runErr: errBroken, failAfter: 3 * time.Second}})
		err := g.Run(t.Context(), nil)
		require.ErrorIs(t, err, errBroken)
		require.ErrorContains(t, err, "run b: ")
		require.Equal(t, []string{"0s start a", "0s start b", "3s drain a within 10s", "3s stopped a"}, tl.all(),
			"a failure skips DrainDelay, and the failed member is not drained")
	})
}

func TestGroup_StartError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{OnReady: func() { t.Error("ready") }})
		g.Add("a", &fakeService{name: "a", tl: tl})
		g.Add("b", &fakeService{name: "b", tl: tl, startErr: errBroken})
		g.Add("c", &fakeService{name: "c", tl: tl})
		require.ErrorIs(t, g.Run(t.Context(), func() { t.Error("ready") }), errBroken)
		require.Equal(t, []string{"0s start a", "0s start b", "0s stopped a"}, tl.all())
	})
}

func TestGroup_StartTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{StartTimeout: time.Second})
		g.Add("a", &fakeService{name: "a", tl: tl, startDelay: time.Hour})
		err := g.Run(t.Context(), nil)
		require.ErrorIs(t, err, lifecycle.ErrNotReady)
		require.ErrorContains(t, err, "start a: ")
	})
}

func TestGroup_FailureDuringStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{})
		g.Add("a", &fakeService{name: "a", tl: tl, runErr: errBroken, failAfter: time.Second})
		g.Add("b", &fakeService{name: "b", tl: tl, startDelay: time.Minute / 2})
		require.ErrorContains(t, g.Run(t.Context(), nil), "run a: broken")
		require.Equal(t, []string{"0s start a", "0s start b", "1s stopped b"}, tl.all())
	})
}

func TestGroup_CancelDuringStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{})
		g.Add("a", &fakeService{name: "a", tl: tl, startDelay: time.Minute / 2})
		g.Add("b", &fakeService{name: "b", tl: tl})
		require.NoError(t, run(t, g, time.Second))
		require.Equal(t, []string{"0s start a", "1s stopped a"}, tl.all())
	})
}

func TestGroup_EarlyReturnIsFailure(t *testing.T) {
	g := lifecycle.NewGroup(lifecycle.Config{})
	g.Add("a", lifecycle.Func(func(_ context.Context, ready func()) error {
		ready()
		return nil
	}))
	require.ErrorIs(t, g.Run(t.Context(), nil), lifecycle.ErrReturned)
}

func TestGroup_RecoversFromRunPanic(t *testing.T) {
	g := lifecycle.NewGroup(lifecycle.Config{})
	g.Add("a", lifecycle.Func(func(context.Context, func()) error { panic("boom") }))
	err := g.Run(t.Context(), nil)
	require.ErrorContains(t, err, "run a: recover from panic: boom")
	require.ErrorContains(t, err, "group_test.go", "the error must include the stack")
}

type panicDrain struct{ lifecycle.Func }

func (panicDrain) Drain(context.Context) error { panic("boom") }

func TestGroup_RecoversFromDrainPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lifecycle.NewGroup(lifecycle.Config{})
		g.Add("a", panicDrain{lifecycle.Task(func(context.Context) error { return nil }).(lifecycle.Func)})
		require.ErrorContains(t, run(t, g, time.Second), "drain a: recover from panic: boom")
	})
}

func TestGroup_SlowDrainDoesNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{DrainTimeout: 10 * time.Second})
		g.Add("z", &fakeDrainer{fakeService: fakeService{name: "z", tl: tl}})
		g.Add("a", &fakeDrainer{fakeService: fakeService{name: "a", tl: tl}})
		g.Add("b", &fakeDrainer{fakeService: fakeService{name: "b", tl: tl}, drain: time.Hour})
		err := run(t, g, time.Second)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "drain b: ")
		require.Equal(t, []string{
			"0s start z", "0s start a", "0s start b", "1s drain b within 5s", "6s drain a within 2.5s", "6s drain z within 5s",
			"6s stopped b", "6s stopped a", "6s stopped z",
		}, tl.all())
	})
}

func TestGroup_AbandonsHungMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{StopTimeout: 2 * time.Second})
		g.Add("a", &fakeService{name: "a", tl: tl})
		g.Add("b", &fakeService{name: "b", tl: tl, stopDelay: time.Minute})
		err := run(t, g, time.Second)
		require.ErrorIs(t, err, lifecycle.ErrNotStopped)
		require.ErrorContains(t, err, "stop b: ")
		require.Equal(t, []string{"0s start a", "0s start b", "3s stopped a"}, tl.all())
		lifecycle.Sleep(t.Context(), time.Minute) // synctest requires the abandoned goroutine to exit
	})
}

func TestGroup_JoinsStopErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		g := lifecycle.NewGroup(lifecycle.Config{})
		g.Add("a", &fakeService{name: "a", tl: tl, stopErr: errBroken})
		g.Add("b", &fakeService{name: "b", tl: tl, stopErr: context.Canceled})
		g.Add("c", lifecycle.OnStop(func() error { return errBroken }))
		require.EqualError(t, run(t, g, time.Second), "stop c: broken\nstop a: broken")
	})
}

// drainer returns from Run as soon as it is drained, as an RPC server does.
type drainer struct{ drained chan struct{} }

func (d *drainer) Run(ctx context.Context, ready func()) error {
	ready()
	select {
	case <-d.drained:
	case <-ctx.Done():
	}
	return nil
}

func (d *drainer) Drain(context.Context) error {
	close(d.drained)
	return nil
}

func TestGroup_ReturnAfterDrainIsClean(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lifecycle.NewGroup(lifecycle.Config{})
		g.Add("a", &drainer{drained: make(chan struct{})})
		require.NoError(t, run(t, g, time.Second))
	})
}

func TestGroup_DrainsNestedGroupOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tl := newTimeline()
		inner := lifecycle.NewGroup(lifecycle.Config{OnDraining: func() { tl.record("inner draining") }})
		inner.Add("b", &fakeDrainer{fakeService: fakeService{name: "b", tl: tl}, drain: time.Second})
		inner.Add("c", &fakeDrainer{fakeService: fakeService{name: "c", tl: tl}})
		outer := lifecycle.NewGroup(lifecycle.Config{DrainTimeout: 8 * time.Second})
		outer.Add("a", &fakeDrainer{fakeService: fakeService{name: "a", tl: tl}})
		outer.Add("inner", inner, "a")
		require.NoError(t, run(t, outer, time.Second))
		require.Equal(t, []string{
			"0s start a", "0s start b", "0s start c",
			"1s inner draining", "1s drain c within 2s", "1s drain b within 4s", "2s drain a within 7s",
			"2s stopped c", "2s stopped b", "2s stopped a",
		}, tl.all())
	})
}

func TestGroup_NestedErrorIncludesPath(t *testing.T) {
	inner := lifecycle.NewGroup(lifecycle.Config{})
	inner.Add("b", lifecycle.Task(func(context.Context) error { return errBroken }))
	outer := lifecycle.NewGroup(lifecycle.Config{})
	outer.Add("inner", inner)
	require.EqualError(t, outer.Run(t.Context(), nil), "run inner: run b: broken")
}

func TestGroup_NestedErrorOmitsRepeatedName(t *testing.T) {
	inner := lifecycle.NewGroup(lifecycle.Config{})
	inner.Add("gateway", lifecycle.Func(func(context.Context, func()) error { return errors.New("no port") }))
	middle := lifecycle.NewGroup(lifecycle.Config{})
	middle.Add("gateway", inner)
	outer := lifecycle.NewGroup(lifecycle.Config{})
	outer.Add("cluster", middle)
	require.EqualError(t, outer.Run(t.Context(), nil), "run cluster: run gateway: no port")
}

func TestGroup_ReportsInvalidAdd(t *testing.T) {
	g := lifecycle.NewGroup(lifecycle.Config{})
	g.Add("a", nil)
	g.Add("b", lifecycle.OnStop(func() error { return nil }), "c")
	g.Add("b", lifecycle.OnStop(func() error { return nil }))
	require.EqualError(t, g.Run(t.Context(), nil),
		"add a: nil service\nadd b: c was not added before it\nadd b: name is taken")
}
