package objstore_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

// A restore and a move pass readers that cannot be rewound, and one failed request must not end them.
func TestS3_RetriesPutOfStream(t *testing.T) {
	cfg := s3test.New(t)
	server, err := url.Parse(cfg.Endpoint)
	require.NoError(t, err)
	forward := httputil.NewSingleHostReverseProxy(server)
	var puts atomic.Int32
	flaky := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && puts.Add(1) == 1 {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	defer flaky.Close()
	cfg.Endpoint = flaky.URL
	store := newStore(t, cfg)

	stream := io.MultiReader(strings.NewReader("first, next"))
	require.NoError(t, store.Put(t.Context(), "blobs/first", stream, int64(len("first"))))
	require.EqualValues(t, 2, puts.Load())

	object, err := store.Open(t.Context(), "blobs/first")
	require.NoError(t, err)
	defer object.Close()
	stored, err := io.ReadAll(object)
	require.NoError(t, err)
	require.Equal(t, "first", string(stored))
	rest, err := io.ReadAll(stream)
	require.NoError(t, err)
	require.Equal(t, ", next", string(rest))
}
