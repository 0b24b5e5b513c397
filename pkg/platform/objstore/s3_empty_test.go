package objstore_test

import (
	"io"
	"io/fs"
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

func TestS3_RejectsInvalidKeysWithoutARequest(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	store := newStore(t, objstore.Config{
		Bucket: "test", Endpoint: server.URL, Region: "us-east-1",
		AccessKey: config.NewSecret("access"), SecretKey: config.NewSecret("secret"),
	})
	const key = "blobs/1/../2/file"
	require.ErrorIs(t, store.Put(t.Context(), key, strings.NewReader(""), 0), fs.ErrInvalid)
	require.ErrorIs(t, store.Delete(t.Context(), key), fs.ErrInvalid)
	_, err := store.Open(t.Context(), key)
	require.ErrorIs(t, err, fs.ErrInvalid)
	err = store.(*objstore.S3).Stream(t.Context(), key, func(io.Writer) error { return nil })
	require.ErrorIs(t, err, fs.ErrInvalid)
}
