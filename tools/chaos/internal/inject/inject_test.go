package inject_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/inject"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/supervise"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeCluster records each call with its time.
type fakeCluster struct {
	start time.Time

	mu      sync.Mutex // guards the fields below
	calls   []string
	running []string // fanout replicas
	err     error
	unready int // remaining calls for which Ready returns false
}

func (fake *fakeCluster) record(action, name string) error {
	fake.mu.Lock()
	defer fake.mu.Unlock()
	fake.calls = append(fake.calls, time.Since(fake.start).String()+" "+action+" "+name)
	return fake.err
}

func (fake *fakeCluster) Kill(name string) error   { return fake.record("kill", name) }
func (fake *fakeCluster) Pause(name string) error  { return fake.record("pause", name) }
func (fake *fakeCluster) Resume(name string) error { return fake.record("resume", name) }

func (fake *fakeCluster) Leave(_ context.Context, name string) error {
	fake.mu.Lock()
	fake.running = slices.DeleteFunc(fake.running, func(n string) bool { return n == name })
	fake.mu.Unlock()
	return fake.record("leave", name)
}

func (fake *fakeCluster) Join(_ context.Context, name string) error {
	fake.mu.Lock()
	fake.running = slices.Sorted(slices.Values(append(fake.running, name)))
	fake.mu.Unlock()
	return fake.record("join", name)
}

func (fake *fakeCluster) Running(service string) []string {
	if service != "fanout" {
		return nil
	}
	fake.mu.Lock()
	defer fake.mu.Unlock()
	return slices.Clone(fake.running)
}

func (fake *fakeCluster) Ready() bool {
	fake.unready--
	return fake.unready < 0
}

// runSteps runs a ten-second scenario on a cluster with two fanout replicas.
func runSteps(t *testing.T, steps string) (*fakeCluster, error) {
	t.Helper()
	s, err := scenario.Parse("x.yaml", []byte("steps:\n"+steps))
	require.NoError(t, err)
	fake := &fakeCluster{start: time.Now(), running: []string{"fanout-1", "fanout-2"}}
	links := inject.NewLinks(t.Context(), []*scenario.Scenario{s})
	defer links.Close()
	injector := inject.New(fake, links, checker.New(), slog.New(slog.DiscardHandler))
	err = injector.Run(t.Context(), s.Steps, 10*time.Second)
	require.Equal(t, 10*time.Second, time.Since(fake.start), "Run must last the full duration")
	return fake, err
}

func TestRun_FollowsSchedule(t *testing.T) {
	for name, c := range map[string]struct {
		steps string
		want  []string
	}{
		"round-robin": {
			"  - {every: 3s, kill: next fanout}", []string{"3s kill fanout-1", "6s kill fanout-2", "9s kill fanout-1"},
		},
		"all": {"  - {at: 1s, kill: fanout}", []string{"1s kill fanout-1", "1s kill fanout-2"}},
		"one": {"  - {at: 1s, kill: nats}", []string{"1s kill nats"}},
		"pause": {
			"  - {at: 1s, pause: fanout, for: 2s}",
			[]string{"1s pause fanout-1", "1s pause fanout-2", "3s resume fanout-1", "3s resume fanout-2"},
		},
		"pause ends with the run": {
			"  - {at: 7s, pause: fanout-2, for: 5s}", []string{"7s pause fanout-2", "10s resume fanout-2"},
		},
		"rolled": {
			"  - {at: 1s, roll: fanout}",
			[]string{"1s leave fanout-1", "1s join fanout-1", "1s leave fanout-2", "1s join fanout-2"},
		},
		"only running processes": {
			"  - {at: 1s, remove: fanout-1}\n  - {at: 2s, kill: fanout}\n" +
				"  - {at: 3s, add: fanout-3}\n  - {at: 4s, kill: fanout}",
			[]string{
				"1s leave fanout-1", "2s kill fanout-2", "3s join fanout-3", "4s kill fanout-2", "4s kill fanout-3",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, err := runSteps(t, c.steps)
				require.NoError(t, err)
				require.Equal(t, c.want, fake.calls)
			})
		})
	}
}

func TestRun_FailsIfNoStepStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := runSteps(t, "  - {at: 11s, kill: fanout}")
		require.ErrorContains(t, err, "the run is too short for this scenario")
	})
}

func TestRun_StopsAtFirstError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := scenario.Parse("x.yaml", []byte("steps: [{every: 1s, kill: nats}]"))
		require.NoError(t, err)
		fake := &fakeCluster{start: time.Now(), err: errors.New("no")}
		links := inject.NewLinks(t.Context(), nil)
		injector := inject.New(fake, links, checker.New(), slog.New(slog.DiscardHandler))
		err = injector.Run(t.Context(), s.Steps, 10*time.Second)
		require.EqualError(t, err, "kill nats: no")
		require.Equal(t, time.Second, time.Since(fake.start))
	})
}

func TestRestore_ResetsProcessesAndWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := &fakeCluster{start: time.Now(), running: []string{"fanout-2", "fanout-3"}, unready: 3}
		require.NoError(t, inject.Restore(t.Context(), fake, map[string][]string{"fanout": {"fanout-1", "fanout-2"}}))
		require.Equal(t, []string{"fanout-1", "fanout-2"}, fake.running)
		require.Negative(t, fake.unready)

		fake.unready = 1 << 30
		require.ErrorContains(t, inject.Restore(t.Context(), fake, nil), "wait for the cluster to recover")
	})
}

func TestLinks_ProxiesOnlyLinksInScenarios(t *testing.T) {
	s, err := scenario.Parse("x.yaml", []byte("steps: [{at: 1s, cut: gateway to next fanout, for: 1s}]"))
	require.NoError(t, err)
	links := inject.NewLinks(t.Context(), []*scenario.Scenario{s})
	defer links.Close()
	direct, err := links.Via("fanout-1", "nats", "127.0.0.1:1")
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:1", direct)
	one, err := links.Via("gateway-1", "fanout-2", "127.0.0.1:1")
	require.NoError(t, err)
	other, err := links.Via("gateway-2", "fanout-2", "127.0.0.1:1")
	require.NoError(t, err)
	require.NotEqual(t, "127.0.0.1:1", one)
	require.NotEqual(t, one, other)
}

func TestRestore_WaitsForAProcessThatIsRestarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := &fakeCluster{start: time.Now(), err: supervise.ErrRunning, unready: 3}
		require.NoError(t, inject.Restore(t.Context(), fake, map[string][]string{"fanout": {"fanout-1"}}))
		require.Negative(t, fake.unready)
	})
}
