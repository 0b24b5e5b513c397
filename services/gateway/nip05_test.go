package gateway_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestNames_ResolvesPerHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		alice, other := nostrtest.PubKey("alice"), nostrtest.PubKey("other alice")
		names := &gw.Search.Names
		names.WithLock(func() {
			names.Keys = map[string][]byte{
				"alice@" + gatewaytest.OpenHost: alice[:], "alice@" + gatewaytest.ClosedHost: other[:],
			}
		})
		fetch := func(host, query string, header http.Header) string {
			t.Helper()
			status, headers, response := gw.Request(http.MethodGet, host, "/.well-known/nostr.json"+query, header)
			require.Equal(t, http.StatusOK, status)
			require.Equal(t, "*", headers.Get("Access-Control-Allow-Origin"))
			require.Equal(t, "application/json", headers.Get("Content-Type"))
			return response
		}
		key := alice.String()
		require.JSONEq(t, `{"names":{"alice":"`+key+`"},"relays":{"`+key+`":["wss://open.example"]}}`,
			fetch(gatewaytest.OpenHost, "?name=alice", nil))
		require.JSONEq(t, `{"names":{"Alice":"`+key+`"},"relays":{"`+key+`":["wss://open.example"]}}`,
			fetch(gatewaytest.OpenHost, "?name=Alice", http.Header{"X-Forwarded-Proto": {"http"}}))
		require.Contains(t, fetch(gatewaytest.ClosedHost, "?name=alice", nil), other.String(), "names are scoped to the host")
		names.WithLock(func() { names.Calls = 0 })
		for _, query := range []string{
			"", "?name=", "?name=" + url.QueryEscape("a b"), "?name=" + strings.Repeat("a", 65), "?name=%00", "?nam=alice",
		} {
			require.JSONEq(t, `{"names":{},"relays":{}}`, fetch(gatewaytest.OpenHost, query, nil), query)
		}
		names.WithLock(func() { require.Zero(t, names.Calls, "invalid names must not reach search") })
		require.JSONEq(t, `{"names":{},"relays":{}}`, fetch(gatewaytest.OpenHost, "?name=bob", nil))

		status, _, _ := gw.Request(http.MethodGet, "unknown.example", "/.well-known/nostr.json?name=alice", nil)
		require.Equal(t, http.StatusNotFound, status)
		status, header, _ := gw.Request(http.MethodPost, gatewaytest.OpenHost, "/.well-known/nostr.json?name=alice", nil)
		require.Equal(t, http.StatusMethodNotAllowed, status)
		require.Equal(t, "GET, HEAD, OPTIONS", header.Get("Allow"))
		names.WithLock(func() { names.Down = true })
		status, _, _ = gw.Request(http.MethodGet, gatewaytest.OpenHost, "/.well-known/nostr.json?name=alice", nil)
		require.Equal(t, http.StatusServiceUnavailable, status)
	})
}
