package e2e

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// HTTP sends a request for host to the gateway at url and returns the response status and body. It
// adds no signature.
func HTTP(tb testing.TB, method, url, host, path string, header http.Header, body string) (int, string) {
	tb.Helper()
	c := client.NewHTTP(client.Config{URL: "http://" + host, Addr: address(url)})
	defer c.Close()
	resp, err := c.Do(waitContext(tb), method, path, header, []byte(body))
	require.NoError(tb, err)
	return resp.StatusCode, string(resp.Body)
}

// Token returns the NIP-98 Authorization header for a POST, signed with the named nostrtest key.
// tags are added to the signed event.
func Token(tb testing.TB, host, name, path, body string, tags ...nostr.Tag) string {
	tb.Helper()
	return signedHeader(tb, host, name, http.MethodPost, path, []byte(body), tags...).Get("Authorization")
}

func signedHeader(tb testing.TB, host, name, method, path string, body []byte, tags ...nostr.Tag) http.Header {
	tb.Helper()
	cfg := client.Config{Key: nostrtest.Key(name), AuthTags: tags}
	token, err := cfg.Authorization(method, "http://"+host+path, body)
	require.NoError(tb, err)
	return http.Header{"Authorization": {token}}
}

// Get is like HTTP but sends a GET signed with the named nostrtest key.
func Get(tb testing.TB, url, host, name, path string) (int, string) {
	tb.Helper()
	return HTTP(tb, http.MethodGet, url, host, path, signedHeader(tb, host, name, http.MethodGet, path, nil), "")
}

// Post is like HTTP but sends a POST signed with the named nostrtest key.
func Post(tb testing.TB, url, host, name, path, body string) (int, string) {
	tb.Helper()
	header := signedHeader(tb, host, name, http.MethodPost, path, []byte(body))
	return HTTP(tb, http.MethodPost, url, host, path, header, body)
}

// OperatorRequest calls the operator API with the operator's key.
func OperatorRequest(tb testing.TB, url, method, path, body string) (int, string) {
	tb.Helper()
	return OperatorRequestAs(tb, url, OperatorKey, method, path, body)
}

// OperatorRequestAs calls the operator API with the named nostrtest key.
func OperatorRequestAs(tb testing.TB, url, name, method, path, body string) (int, string) {
	tb.Helper()
	header := signedHeader(tb, OperatorHost, name, method, path, []byte(body))
	return HTTP(tb, method, url, OperatorHost, path, header, body)
}

// Manage calls a NIP-86 management method with the named nostrtest key. params is a JSON array.
func Manage(tb testing.TB, url, host, name, method, params string) (int, string) {
	tb.Helper()
	body := `{"method":"` + method + `","params":` + params + `}`
	header := signedHeader(tb, host, name, http.MethodPost, "/", []byte(body))
	header.Set("Content-Type", "application/nostr+json+rpc")
	return HTTP(tb, http.MethodPost, url, host, "/", header, body)
}
