package rpc

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEach_RunsOneGoroutinePerReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeers(t, Deps{}, "mem:///unused")
		setLive := func(names ...string) {
			p.mu.Lock()
			clear(p.peers)
			for _, name := range names {
				p.peers[name] = &peer{name: name}
			}
			p.publishLocked()
			p.mu.Unlock()
			synctest.Wait()
		}
		ctx, cancel := context.WithCancel(t.Context())
		var mu sync.Mutex
		running, starts := make(map[string]int), make(map[string]int)
		linger := make(chan struct{})
		done := make(chan struct{})
		go func() {
			defer close(done)
			p.Each(ctx, func(ctx context.Context, n Peer, removed <-chan struct{}) {
				mu.Lock()
				running[n.Name]++
				starts[n.Name]++
				mu.Unlock()
				select {
				case <-removed:
					if n.Name == "slow" {
						<-linger
					}
				case <-ctx.Done():
				}
				mu.Lock()
				running[n.Name]--
				mu.Unlock()
			})
		}()
		active := func() map[string]int {
			mu.Lock()
			defer mu.Unlock()
			all := make(map[string]int)
			for n, c := range running {
				if c > 0 {
					all[n] = c
				}
			}
			return all
		}
		setLive("a", "slow")
		require.Equal(t, map[string]int{"a": 1, "slow": 1}, active())
		setLive("a", "slow", "b")
		require.Equal(t, map[string]int{"a": 1, "slow": 1, "b": 1}, active())
		setLive("b")
		require.Equal(t, map[string]int{"slow": 1, "b": 1}, active())
		setLive("b", "slow") // returns before its goroutine has exited
		require.Equal(t, map[string]int{"slow": 2, "b": 1}, active())
		close(linger)
		synctest.Wait()
		require.Equal(t, map[string]int{"slow": 1, "b": 1}, active())
		require.Equal(t, 2, starts["slow"])
		cancel()
		<-done
		require.Empty(t, active())
	})
}

func TestReconnect_BacksOffAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := errors.New("broken")
		var waits []time.Duration
		ended := time.Now()
		attempts := 0
		Reconnect(t.Context(), nil, func() (bool, error) {
			waits = append(waits, time.Since(ended))
			attempts++
			if attempts == 10 { // a long-lived stream
				<-time.After(time.Minute)
			}
			ended = time.Now()
			return attempts == 12, broken
		}, func(err error) { require.ErrorIs(t, err, broken) })
		require.Len(t, waits, 12)
		require.Zero(t, waits[0])
		for i, w := range waits[1:] {
			base := min(50*time.Millisecond<<i, 2*time.Second)
			if i >= 9 { // reset by the long-lived stream
				base = 50 * time.Millisecond << (i - 9)
			}
			require.GreaterOrEqual(t, w, base/2, "attempt %d", i+2)
			require.Less(t, w, base+base/2, "attempt %d", i+2)
		}
	})
}

func TestReconnect_StopsOnRemovalOrCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		removed := make(chan struct{})
		attempts := 0
		Reconnect(t.Context(), removed, func() (bool, error) {
			attempts++
			if attempts == 2 {
				close(removed)
			}
			return false, nil
		}, func(error) {})
		require.Equal(t, 2, attempts)

		ctx, cancel := context.WithCancel(t.Context())
		Reconnect(ctx, nil, func() (bool, error) {
			cancel()
			return false, ctx.Err()
		}, func(error) { t.Error("onError called after cancellation") })
	})
}
