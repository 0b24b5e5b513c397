package sdk

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

func TestBackoff_GrowsUntilReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last time.Duration
		b := Backoff{OnRetry: func(_ error, delay time.Duration) { last = delay }}
		for range 20 {
			b.Wait(t.Context(), client.ErrClosed)
		}
		require.InEpsilon(t, maxBackoff, last, 0.51)
		b.Reset()
		b.Wait(t.Context(), client.ErrClosed)
		require.InEpsilon(t, minBackoff, last, 0.51)
	})
}

func TestBackoff_FollowsTheHintInACloseFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := websocket.CloseError{Code: websocket.StatusTryAgainLater, Reason: "error: overloaded; retry in 20s"}
		start := time.Now()
		new(Backoff).Wait(t.Context(), fmt.Errorf("%w: %w", client.ErrClosed, busy))
		require.Equal(t, 20*time.Second, time.Since(start).Truncate(time.Second))
	})
}
