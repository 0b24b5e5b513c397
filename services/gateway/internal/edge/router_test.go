package edge_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
)

func TestRouter_AnswersProbesOnAnyHost(t *testing.T) {
	draining := make(chan struct{})
	router := &edge.Router{Draining: draining}
	probe := func() (statuses []int) {
		for _, path := range []string{"/health", "/_liveness", "/_readiness"} {
			w := httptest.NewRecorder()
			router.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://10.0.0.1"+path, nil))
			statuses = append(statuses, w.Code)
		}
		return statuses
	}
	require.Equal(t, []int{200, 200, 200}, probe())
	close(draining)
	require.Equal(t, []int{200, 200, 503}, probe())
}
