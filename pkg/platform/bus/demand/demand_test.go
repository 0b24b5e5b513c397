package demand_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/bus/demand"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
)

// hub is a bus in memory, on which time can be controlled.
type hub struct {
	mu       sync.Mutex
	handlers []func(context.Context, bus.Msg)
	sent     int
	down     bool
}

func (h *hub) Notify(ctx context.Context, name string, payload []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent++
	for _, handle := range h.handlers {
		handle(ctx, bus.Msg{Subject: name, Data: payload})
	}
	return nil
}

func (h *hub) Listen(
	ctx context.Context, _ string, handle func(context.Context, bus.Msg), resync func(context.Context),
) error {
	h.mu.Lock()
	h.handlers = append(h.handlers, handle)
	h.mu.Unlock()
	resync(ctx)
	<-ctx.Done()
	return ctx.Err()
}

func (h *hub) Connected() bool { return !h.down }

func (h *hub) start(t *testing.T) *demand.Signal {
	t.Helper()
	s := demand.NewSignal(h)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(t.Context(), func() {}) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return s
}

func TestSignal_FollowsAnotherReplicasRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &hub{}
		serving := h.start(t)
		working := h.start(t)
		lifecycle.Sleep(t.Context(), time.Minute)
		require.True(t, working.Idle())
		require.Zero(t, h.sent, "an idle replica sends nothing")

		for range 1000 {
			serving.Note()
			lifecycle.Sleep(t.Context(), 10*time.Millisecond)
			require.False(t, working.Idle())
		}
		lifecycle.Sleep(t.Context(), 2*time.Second)
		synctest.Wait()
		require.True(t, working.Idle())
		require.InDelta(t, 20, h.sent, 1, "two announcements a second")
	})
}

func TestSignal_IsQuietWithoutCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &hub{}
		ingest := h.start(t)
		polling := h.start(t)
		require.False(t, polling.Quiet(), "it has only begun to listen")
		lifecycle.Sleep(t.Context(), time.Minute)
		ingest.Note()
		synctest.Wait()
		require.True(t, polling.Quiet(), "a read gives pollers no work")

		lifecycle.Sleep(t.Context(), time.Minute)
		for range 100 {
			ingest.NoteCommit()
			lifecycle.Sleep(t.Context(), 100*time.Millisecond)
			require.False(t, polling.Quiet())
			require.True(t, polling.Idle(), "bulk work must not slow itself down")
		}
		lifecycle.Sleep(t.Context(), 5*time.Second)
		require.False(t, polling.Quiet(), "a poller may not have looked yet")
		lifecycle.Sleep(t.Context(), 4*time.Second)
		require.True(t, polling.Quiet())
		h.down = true
		require.False(t, polling.Quiet(), "NATS is down")
	})
}

func TestSignal_IsNotIdleWhileItCannotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &hub{}
		require.False(t, demand.NewSignal(h).Idle(), "it does not listen")
		s := h.start(t)
		require.False(t, s.Idle(), "it has only begun to listen")
		lifecycle.Sleep(t.Context(), time.Minute)
		require.True(t, s.Idle())
		h.down = true
		require.False(t, s.Idle(), "NATS is down")
	})
}
