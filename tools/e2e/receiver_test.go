package e2e_test

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"testing"
)

// startReceiver serves handler at a random path until the test ends, and returns the server's origin and
// the handler's URL. Other paths get status 404, because ports are reused: a relay that outlives a test
// keeps calling that test's closed servers, for example to renew a lease.
func startReceiver(t *testing.T, handler http.HandlerFunc) (origin, url string) {
	t.Helper()
	path := "/" + rand.Text()
	mux := http.NewServeMux()
	mux.Handle(path, handler)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL, server.URL + path
}
