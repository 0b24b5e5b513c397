package gatewaytest

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// Request sends an HTTP request with the given Host header and no body.
func (h *Harness) Request(
	method, host, path string, header http.Header,
) (status int, respHeader http.Header, body string) {
	h.TB.Helper()
	return h.RequestWithBody(method, host, path, header, "")
}

// RequestWithBody is like Request but sends content as the body.
func (h *Harness) RequestWithBody(
	method, host, path string, header http.Header, content string,
) (status int, respHeader http.Header, body string) {
	h.TB.Helper()
	req, err := http.NewRequestWithContext(h.TB.Context(), method, "http://"+h.Addr+path, strings.NewReader(content))
	require.NoError(h.TB, err)
	req.Host = host
	maps.Copy(req.Header, header)
	resp, err := h.HTTPClient().Do(req)
	require.NoError(h.TB, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(h.TB, err)
	return resp.StatusCode, resp.Header, string(b)
}

// nonce makes tokens for identical requests in the same second unique.
var nonce atomic.Int64

// Token returns a NIP-98 Authorization header for a POST to the open community.
func Token(tb testing.TB, name, path, body string, opts ...nostrtest.Option) http.Header {
	tb.Helper()
	return TokenForHost(tb, OpenHost, name, path, body, opts...)
}

// TokenForHost is like Token for any host.
func TokenForHost(tb testing.TB, host, name, path, body string, opts ...nostrtest.Option) http.Header {
	tb.Helper()
	sum := sha256.Sum256([]byte(body))
	all := []nostrtest.Option{
		nostrtest.Kind(nostr.KindHTTPAuth), nostrtest.CreatedAt(time.Now().Unix()),
		nostrtest.Tag("u", "https://"+host+path), nostrtest.Tag("method", "POST"),
		nostrtest.Tag("payload", hex.EncodeToString(sum[:])),
		nostrtest.Tag("nonce", strconv.FormatInt(nonce.Add(1), 10)),
	}
	ev := nostrtest.Event(tb, name, append(all, opts...)...)
	return http.Header{"Authorization": {"Nostr " + base64.StdEncoding.EncodeToString(nostrtest.Raw(ev))}}
}

// Post sends a POST signed by the named test user and checks the standard response headers.
func (h *Harness) Post(name, path, body string) (status int, response string) {
	h.TB.Helper()
	status, respHeader, response := h.RequestWithBody(http.MethodPost, OpenHost, path, Token(h.TB, name, path, body), body)
	require.Equal(h.TB, "application/json", respHeader.Get("Content-Type"))
	require.Equal(h.TB, "no-store", respHeader.Get("Cache-Control"))
	require.Equal(h.TB, "*", respHeader.Get("Access-Control-Allow-Origin"))
	return status, response
}

// GetToken returns a NIP-98 Authorization header for a GET from the open community.
func GetToken(tb testing.TB, name, path string) http.Header {
	tb.Helper()
	ev := nostrtest.Event(tb, name, nostrtest.Kind(nostr.KindHTTPAuth), nostrtest.CreatedAt(time.Now().Unix()),
		nostrtest.Tag("u", "https://"+OpenHost+path), nostrtest.Tag("method", "GET"),
		nostrtest.Tag("nonce", strconv.FormatInt(nonce.Add(1), 10)))
	return http.Header{"Authorization": {"Nostr " + base64.StdEncoding.EncodeToString(nostrtest.Raw(ev))}}
}

// Get sends a GET for path with a NIP-98 token for signedPath.
func (h *Harness) Get(name, path, signedPath string) (status int, response string) {
	h.TB.Helper()
	status, respHeader, response := h.Request(http.MethodGet, OpenHost, path, GetToken(h.TB, name, signedPath))
	require.Equal(h.TB, "no-store", respHeader.Get("Cache-Control"))
	return status, response
}
