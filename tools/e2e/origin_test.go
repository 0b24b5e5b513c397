package e2e_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/e2e"
)

func testForeignOrigins(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	from := func(origin, host, method, path string, header http.Header) (int, string) {
		header.Set("Origin", origin)
		return e2e.HTTP(t, method, c.Gateway(0), host, path, header, "")
	}
	const foreign = "https://evil.example"

	t.Run("cannot use any route of localhost", func(t *testing.T) {
		for _, route := range []string{
			"GET /", "GET /pair", "POST /query", "PUT /upload", "GET /" + strings.Repeat("0", 64),
			"GET /git/owner/repo/info/refs",
		} {
			method, path, _ := strings.Cut(route, " ")
			upgrade := http.Header{"Upgrade": {"websocket"}}
			status, response := from(foreign, "localhost:3000", method, path, upgrade)
			require.Equal(t, http.StatusForbidden, status, route)
			require.Contains(t, response, "--gateway.allowed-origins", route)
		}
	})
	t.Run("differ from the relay's own pages and the desktop app", func(t *testing.T) {
		for origin, want := range map[string]int{
			"http://localhost:3000":          http.StatusOK,
			"http://127.0.0.1:3000":          http.StatusOK,
			"tauri://localhost":              http.StatusOK,
			"http://tauri.localhost":         http.StatusOK,
			"https://tauri.localhost":        http.StatusOK,
			"http://localhost:3001":          http.StatusForbidden,
			"http://localhost.evil.example":  http.StatusForbidden,
			"tauri://localhost.evil.example": http.StatusForbidden,
			"null":                           http.StatusForbidden,
		} {
			status, _ := from(origin, "localhost:3000", http.MethodGet, "/api/join-policy", http.Header{})
			require.Equal(t, want, status, origin)
		}
	})
	t.Run("can read the NIP-11 document", func(t *testing.T) {
		status, _ := from(foreign, "localhost", http.MethodGet, "/info", http.Header{})
		require.Equal(t, http.StatusOK, status)
	})
	t.Run("can use other communities", func(t *testing.T) {
		host := c.CreateCommunity(t, "origins.example", user(t, "alice"))
		status, _ := from(foreign, host, http.MethodGet, "/api/join-policy", http.Header{})
		require.Equal(t, http.StatusOK, status)
	})
}
