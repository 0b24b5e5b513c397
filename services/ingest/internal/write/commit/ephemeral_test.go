package commit

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// batchSizes is a StateReader that reports the size of each batch and fails it.
type batchSizes chan int

func (b batchSizes) ReadState(_ context.Context, batch []*policy.ValidatedEvent) (*policy.State, error) {
	b <- len(batch)
	return nil, errors.New("unavailable")
}

func TestEphemeral_PausesOnlyWithoutBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes, start := make(batchSizes, 100), time.Now()
		e := &Ephemeral{Store: sizes, Timeout: time.Second, Log: slog.New(slog.DiscardHandler)}
		q := e.NewQueue(100, fixedLimits(defaultLimits))
		submit := func(n int) {
			require.NoError(t, q.Submit(t.Context(), makeItem(n, 1, 1, nostr.Event{Kind: nostr.KindTyping})))
		}
		const copies = 50
		for range copies {
			submit(0)
		}
		done := make(chan error)
		go func() { done <- q.Run(t.Context(), func() {}) }()
		t.Cleanup(func() { require.NoError(t, <-done) })
		for n := 0; n < copies; {
			n += <-sizes
		}
		require.Zero(t, time.Since(start), "copies of one event must not occupy the queue")

		for n := range 3 {
			synctest.Wait()
			submit(n)
		}
		require.Equal(t, 3, <-sizes)
		require.Equal(t, ephemeralInterval, time.Since(start))
	})
}

func TestEphemeral_TypingWaitsForOtherGateways(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes := make(batchSizes, 100)
		e := &Ephemeral{Store: sizes, Timeout: time.Second, Log: slog.New(slog.DiscardHandler)}
		q := e.NewQueue(100, fixedLimits(defaultLimits))
		done := make(chan error)
		go func() { done <- q.Run(t.Context(), func() {}) }()
		t.Cleanup(func() { require.NoError(t, <-done) })
		submit := func(n int) {
			it := makeItem(n, 1, 1, nostr.Event{Kind: nostr.KindTyping})
			it.ValidatedEvent().Batched = true
			require.NoError(t, q.Submit(t.Context(), it))
			synctest.Wait()
		}
		for n := range 4 {
			submit(n)
		}
		require.Equal(t, 4, <-sizes)

		start := time.Now()
		const copies = 50
		for range copies {
			submit(0)
		}
		for n := 0; n < copies; {
			n += <-sizes
		}
		require.Equal(t, ephemeralInterval, time.Since(start), "copies of one event wait only once")
	})
}
