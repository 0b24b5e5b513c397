package gateway_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/httpauth"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestRoutes_ProxyUploadWithResolvedCaller(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		c := httpauth.CallerFrom(r.Context())
		fmt.Fprintln(w, c.Community, c.Host, c.IP, c.PubKey.IsZero(), n)
	}))
	spoofed := http.Header{"Apiary-Caller": {`{"community":99}`}, "X-Forwarded-For": {"192.0.2.1"}}
	const size = 8 << 20
	status, _, body := gw.RequestWithBody(http.MethodPut, gatewaytest.OpenHost, "/upload", spoofed,
		strings.Repeat("x", size))
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, fmt.Sprintln(gatewaytest.OpenCommunity, gatewaytest.OpenHost, "127.0.0.1", true, size), body)
}

func TestRoutes_BlobWildcardMatchesOnlyHashes(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(http.ResponseWriter, *http.Request) {}))
	blob := "/" + strings.Repeat("ab", 32)
	for path, want := range map[string]int{
		blob:                           http.StatusOK,
		blob + ".png":                  http.StatusOK,
		"/media" + blob + ".thumb.jpg": http.StatusOK,
		blob + "0":                     http.StatusNotFound,
		"/x/.." + blob:                 http.StatusNotFound,
		"/favicon.ico":                 http.StatusNotFound,
		"/query":                       http.StatusMethodNotAllowed,
	} {
		status, _, _ := gw.Request(http.MethodGet, gatewaytest.OpenHost, path, nil)
		require.Equal(t, want, status, path)
	}
	status, header, _ := gw.Request(http.MethodOptions, gatewaytest.OpenHost, blob, nil)
	require.Equal(t, http.StatusNoContent, status)
	require.Contains(t, header.Get("Access-Control-Allow-Methods"), "PUT, DELETE")
}

func TestRoutes_RequireMemberAuthenticatesBeforeProxying(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, httpauth.CallerFrom(r.Context()).PubKey)
	}))
	const path = "/audit/entries?limit=1"
	status, body := gw.Get("alice", path, path)
	require.Equal(t, http.StatusOK, status)
	require.Equal(t, nostrtest.PubKey("alice").String(), body)
	gw.Moderation.WithLock(func() { require.Len(t, gw.Moderation.Tokens, 1, "the token must be consumed") })

	status, _, _ = gw.Request(http.MethodGet, gatewaytest.OpenHost, path, nil)
	require.Equal(t, http.StatusUnauthorized, status)
	gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
	status, _ = gw.Get("alice", path, path)
	require.Equal(t, http.StatusForbidden, status)
}

func TestRoutes_RelayRejectionOfUnreadUpload(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithHTTPBackend(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
	}))
	for _, size := range []int{100, 200 << 10, 16 << 20} {
		upload := strings.Repeat("x", size)
		status, _, body := gw.RequestWithBody(http.MethodPut, gatewaytest.OpenHost, "/upload", nil, upload)
		require.Equal(t, http.StatusRequestEntityTooLarge, status, size)
		require.Equal(t, "too large\n", body, size)
	}
}
