package gateway

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/loginqueue"
	"github.com/apiary-relay/apiary/services/gateway/internal/overload"
)

// Other gateways must not move connections to a busy one.
func TestLoad_IsBusyWhileOverloaded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		logins, err := loginqueue.New(loginqueue.Config{Meter: noop.Meter{}})
		require.NoError(t, err)
		detector, err := overload.NewDetector(100*time.Millisecond, slog.New(slog.DiscardHandler), noop.Meter{})
		require.NoError(t, err)
		s := &Service{conns: hub.NewConns(), logins: logins, overload: detector}
		require.False(t, s.load().Busy)

		start := time.Now()
		for range 4 {
			<-time.After(time.Second)
			detector.ObserveWait(t.Context(), start, time.Since(start))
		}
		require.True(t, s.load().Busy)
	})
}
