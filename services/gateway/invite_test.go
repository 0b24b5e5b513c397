package gateway_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestInvitePage_ExplainsHowToJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		status, header, body := gw.Request(http.MethodGet, gatewaytest.OpenHost, "/invite/v2.abc-DEF_123",
			http.Header{"X-Forwarded-Proto": {"https,http"}})
		require.Equal(t, http.StatusOK, status)
		require.Equal(t, "text/plain; charset=utf-8", header.Get("Content-Type"))
		require.Equal(t, "no-store", header.Get("Cache-Control"))
		require.Contains(t, body, "relay at wss://"+gatewaytest.OpenHost+"\n")
		require.Contains(t, body, "code: v2.abc-DEF_123\n")
		require.Contains(t, body, "    apiary client join --relay wss://"+gatewaytest.OpenHost+" v2.abc-DEF_123\n")
		for _, path := range []string{
			"/api/invites/claim", "/terms", "/privacy", "/api/join-policy", "/api/invites/accept-policy",
		} {
			require.Contains(t, body, path)
			status, _, response := gw.Request(http.MethodGet, gatewaytest.OpenHost, path, nil)
			require.False(t, status == http.StatusNotFound && strings.Contains(response, "not found"), "no route for %s", path)
		}
		for _, code := range []string{"", "%3Cscript%3E", "a/b", "a%0Ab", strings.Repeat("x", 129)} {
			status, _, body = gw.Request(http.MethodGet, gatewaytest.OpenHost, "/invite/"+code, nil)
			require.Equal(t, http.StatusNotFound, status, code)
			require.JSONEq(t, `{"code":"unknown_route","error":"not found"}`, body)
		}
		status, _, _ = gw.Request(http.MethodPost, gatewaytest.OpenHost, "/invite/v2.abc", nil)
		require.Equal(t, http.StatusMethodNotAllowed, status)
		status, _, _ = gw.Request(http.MethodGet, "unknown.example", "/invite/v2.abc", nil)
		require.Equal(t, http.StatusNotFound, status)
	})
}
