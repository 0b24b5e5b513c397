package gateway_test

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestRouter_LetsAllowedOriginsUseLocalhost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for allowed, want := range map[string]int{
			"https://App.example":      http.StatusOK,
			"*":                        http.StatusOK,
			"http://app.example":       http.StatusForbidden,
			"https://app.example:8443": http.StatusForbidden,
		} {
			gw := gatewaytest.New(t, func(h *gatewaytest.Harness, cfg *gateway.Config) {
				h.Search.Hosts["localhost"] = h.Search.Hosts[gatewaytest.OpenHost]
				cfg.AllowedOrigins = []string{allowed}
			})
			status, _, _ := gw.Request(http.MethodGet, "localhost", "/", http.Header{"Origin": {"https://app.example"}})
			require.Equal(t, want, status, allowed)
		}
	})
}
