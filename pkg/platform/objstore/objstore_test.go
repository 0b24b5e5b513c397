package objstore_test

import (
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

func newStore(t *testing.T, cfg objstore.Config) objstore.Store {
	t.Helper()
	store, err := objstore.New(cfg, filepath.Join(t.TempDir(), "objects"))
	require.NoError(t, err)
	return store
}

func testContract(t *testing.T, store objstore.Store) {
	t.Helper()
	ctx := t.Context()
	list := func() (keys []string) {
		for key, err := range store.List(ctx, "a") {
			require.NoError(t, err)
			keys = append(keys, key)
		}
		return keys
	}
	require.Empty(t, list())
	for key, data := range map[string]string{"a/b/digits": "0123456789", "a/empty": "", "ab/other": "x"} {
		require.NoError(t, store.Put(ctx, key, strings.NewReader(data), int64(len(data))))
	}
	require.Error(t, store.Put(ctx, "a/short", io.MultiReader(strings.NewReader("123")), 10))
	require.ElementsMatch(t, []string{"a/b/digits", "a/empty"}, list())

	object, err := store.Open(ctx, "a/b/digits")
	require.NoError(t, err)
	_, err = object.Seek(-4, io.SeekEnd)
	require.NoError(t, err)
	tail, err := io.ReadAll(object)
	require.NoError(t, err)
	require.Equal(t, "6789", string(tail))
	require.NoError(t, object.Close())

	for range 2 {
		require.NoError(t, store.Delete(ctx, "a/b/digits"))
	}
	_, err = store.Open(ctx, "a/b/digits")
	require.ErrorIs(t, err, fs.ErrNotExist)

	for _, key := range []string{"", "../x", "/x", "a/../../x", ".tmp/x"} {
		require.ErrorIs(t, store.Put(ctx, key, strings.NewReader(""), 0), fs.ErrInvalid, key)
		require.ErrorIs(t, store.Delete(ctx, key), fs.ErrInvalid, key)
		_, err = store.Open(ctx, key)
		require.ErrorIs(t, err, fs.ErrInvalid, key)
	}
}

func TestDir_ImplementsStore(t *testing.T) { testContract(t, newStore(t, objstore.Config{})) }

func TestS3_ImplementsStore(t *testing.T) { testContract(t, newStore(t, s3test.New(t))) }

func TestDir_DeleteRemovesUnfinishedWrite(t *testing.T) {
	dir := objstore.Dir(t.TempDir())
	r, w := io.Pipe()
	done := make(chan error)
	go func() { done <- dir.Put(t.Context(), "key", r, 10) }()
	_, err := io.WriteString(w, "01234")
	require.NoError(t, err)

	_, err = dir.Open(t.Context(), "key")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, dir.Delete(t.Context(), "key"))
	temps, err := os.ReadDir(filepath.Join(string(dir), ".tmp"))
	require.NoError(t, err)
	require.Empty(t, temps)
	w.Close()
	require.Error(t, <-done)
}

func TestS3_SignedURLSetsHeaders(t *testing.T) {
	store := newStore(t, s3test.New(t)).(*objstore.S3)
	require.NoError(t, store.Put(t.Context(), "key", strings.NewReader("data"), 4))
	url, err := store.SignedURL(t.Context(), "key", "text/html", "attachment", time.Minute)
	require.NoError(t, err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	require.NoError(t, err)
	resp, err := new(http.Client).Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Equal(t, "text/html", resp.Header.Get("Content-Type"))
	require.Equal(t, "attachment", resp.Header.Get("Content-Disposition"))
}

func TestS3_ErrorsNameTheSetting(t *testing.T) {
	wrongBucket := s3test.New(t)
	wrongKey := wrongBucket
	wrongBucket.Bucket, wrongKey.SecretKey = "missing", config.NewSecret("wrong")
	for setting, cfg := range map[string]objstore.Config{"s3.bucket": wrongBucket, "s3.secret-key": wrongKey} {
		require.ErrorContains(t, newStore(t, cfg).Put(t.Context(), "key", strings.NewReader("x"), 1), setting)
	}
}

func TestConfig_Validate(t *testing.T) {
	key := config.NewSecret("key")
	for want, cfg := range map[string]objstore.Config{
		"must be a URL":      {Bucket: "b", Endpoint: "minio:9000"},
		"without a path":     {Bucket: "b", Endpoint: "https://s3.example.com/b"},
		"set together":       {Bucket: "b", AccessKey: key},
		"requires s3.bucket": {AccessKey: key, SecretKey: key},
	} {
		require.ErrorContains(t, cfg.Validate(), want)
	}
}
