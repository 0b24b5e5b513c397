package edge_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
)

func TestRouter_AnswersProbesOnAnyHost(t *testing.T) {
	health, err := admin.NewHealth(slog.New(slog.DiscardHandler), noop.Meter{})
	require.NoError(t, err)
	router := &edge.Router{Health: health}
	probe := func() (statuses []int) {
		for _, path := range []string{"/health", "/_liveness", "/_readiness"} {
			w := httptest.NewRecorder()
			router.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://10.0.0.1"+path, nil))
			statuses = append(statuses, w.Code)
		}
		return statuses
	}
	require.Equal(t, []int{200, 200, 503}, probe())
	health.SetStarted()
	require.Equal(t, []int{200, 200, 200}, probe())
	health.Withdraws = func() bool { return true }
	require.Equal(t, []int{200, 200, 503}, probe())
	health.Withdraws = nil
	health.SetDraining()
	require.Equal(t, []int{200, 200, 503}, probe())
}
