package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

func TestDialAddr_ReplacesOnlyNamesUnderLocalhost(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"team.localhost:3000":       "localhost:3000",
		"a.B.LocalHost.:80":         "localhost:80",
		"notlocalhost:80":           "notlocalhost:80",
		"team.localhost.example:80": "team.localhost.example:80",
		"[::1]:80":                  "[::1]:80",
	} {
		require.Equal(t, want, client.DialAddr(addr))
	}
}

func TestHTTP_ReachesANameUnderLocalhost(t *testing.T) {
	t.Parallel()
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "http://"+r.Host)
	}))
	defer relay.Close()
	url := strings.Replace(relay.URL, "127.0.0.1", "team.localhost", 1)
	c := client.NewHTTP(client.Config{URL: url})
	defer c.Close()

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	require.NoError(t, err)
	resp, err := c.Unauthenticated().Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	host, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, url, string(host), "the host selects the community")
}
