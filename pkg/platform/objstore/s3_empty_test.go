package objstore_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
)

// A real server fails such a request only now and then, so this one refuses it every time.
func TestS3_PutsEmptyObjectWithoutBody(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength != 0 {
			w.WriteHeader(http.StatusLengthRequired)
		}
	}))
	defer server.Close()
	store, err := objstore.New(objstore.Config{
		Bucket: "test", Endpoint: server.URL, Region: "us-east-1",
		AccessKey: config.NewSecret("access"), SecretKey: config.NewSecret("secret"),
	}, "")
	require.NoError(t, err)
	require.NoError(t, store.Put(t.Context(), "blobs/empty", strings.NewReader(""), 0))
}
