package objstore_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
)

// beyondTheClient is one more failure than the client's own attempts absorb.
const beyondTheClient = 4

func randomBytes(size int) []byte {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

// repeat applies fault to the first n requests with the given method.
func repeat(n int, method string, fault s3test.Fault) func(*http.Request) s3test.Fault {
	return func(r *http.Request) s3test.Fault {
		if r.Method != method || n == 0 {
			return s3test.Forward
		}
		n--
		return fault
	}
}

func newPatient(t *testing.T, choose func(*http.Request) s3test.Fault) *objstore.S3 {
	t.Helper()
	store, err := objstore.NewPatientS3(s3test.Faulty(t, s3test.StandIn(t), choose))
	require.NoError(t, err)
	return store
}

func requireObject(t *testing.T, store objstore.Store, key string, want []byte) {
	t.Helper()
	object, err := store.Open(t.Context(), key)
	require.NoError(t, err)
	defer object.Close()
	got, err := io.ReadAll(object)
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got), "got %d bytes that differ from the %d stored", len(got), len(want))
}

func writeAll(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

func TestS3_ImplementsStoreWithObjectLock(t *testing.T) {
	t.Parallel()
	testContract(t, newStore(t, s3test.StandIn(t)))
}

// A restore and a move pass readers that cannot be rewound.
func TestS3_RetriesPutOfStream(t *testing.T) {
	spool := t.TempDir()
	t.Setenv("TMPDIR", spool)
	for _, size := range []int{5, 16<<20 + 1} {
		store := newStore(t, s3test.Faulty(t, s3test.StandIn(t), repeat(1, http.MethodPut, s3test.ResetRequest)))
		data := randomBytes(size)
		stream := io.MultiReader(bytes.NewReader(data), strings.NewReader("next"))
		require.NoError(t, store.Put(t.Context(), "blobs/first", stream, int64(size)))
		requireObject(t, store, "blobs/first", data)
		rest, err := io.ReadAll(stream)
		require.NoError(t, err)
		require.Equal(t, "next", string(rest))
	}
	left, err := os.ReadDir(spool)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestPatientS3_OutlastsFaults(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	data := randomBytes(1 << 20)
	for name, fault := range map[string]s3test.Fault{
		"throttled": s3test.Throttle, "request reset": s3test.ResetRequest, "response reset": s3test.ResetResponse,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			failures := map[string]int{}
			store := newPatient(t, func(r *http.Request) s3test.Fault {
				if failures[r.Method+r.URL.String()]++; failures[r.Method+r.URL.String()] > beyondTheClient {
					return s3test.Forward
				}
				return fault
			})
			require.NoError(t, store.Put(t.Context(), "blobs/file", bytes.NewReader(data), int64(len(data))))
			require.NoError(t, store.Stream(t.Context(), "archive", writeAll(data)))
			requireObject(t, store, "archive", data)
			require.NoError(t, store.Delete(t.Context(), "blobs/file"))
		})
	}
}

func TestS3_GivesUpQuicklyInAService(t *testing.T) {
	t.Parallel()
	store := newStore(t, s3test.Faulty(t, s3test.StandIn(t), repeat(beyondTheClient, http.MethodPut, s3test.Throttle)))
	require.ErrorContains(t, store.Put(t.Context(), "key", strings.NewReader("x"), 1), "SlowDown")
}

func TestPatientS3_DoesNotWaitForAWrongSetting(t *testing.T) {
	t.Parallel()
	refusing := serve(t, http.StatusForbidden, "<Error><Code>AccessDenied</Code><Message>No</Message></Error>")
	for endpoint, want := range map[string]string{
		refusing: "bucket policy", strings.Replace(refusing, "http:", "https:", 1): "HTTP response to HTTPS client",
	} {
		cfg := s3test.StandIn(t)
		cfg.Endpoint = endpoint
		store, err := objstore.NewPatientS3(cfg)
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = store.Delete(ctx, "key")
		require.ErrorContains(t, err, want)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
	}
}

func TestS3_StreamsSeveralParts(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	store := newPatient(t, repeat(1, http.MethodPut, s3test.ResetResponse))
	data := randomBytes(64<<20 + 1)
	require.NoError(t, store.Stream(t.Context(), "archive", writeAll(data)))
	requireObject(t, store, "archive", data)
}

func TestS3_DoesNotTakeAnOlderObjectForItsUpload(t *testing.T) {
	t.Parallel()
	cfg := s3test.StandIn(t)
	direct, err := objstore.NewS3(cfg)
	require.NoError(t, err)
	require.NoError(t, direct.Stream(t.Context(), "archive", writeAll([]byte("old"))))
	store, err := objstore.NewPatientS3(s3test.Faulty(t, cfg, func(r *http.Request) s3test.Fault {
		if r.Method == http.MethodPost && r.URL.Query().Has("uploadId") {
			r.URL.RawQuery = "uploadId=aborted-by-a-lifecycle-rule"
		}
		return s3test.Forward
	}))
	require.NoError(t, err)
	require.ErrorContains(t, store.Stream(t.Context(), "archive", writeAll([]byte("new"))), "NoSuchUpload")
}

func TestS3_StreamFailsIfTheServerHasOnlyClaimedToFinish(t *testing.T) {
	t.Parallel()
	cfg := s3test.StandIn(t)
	direct, err := objstore.NewS3(cfg)
	require.NoError(t, err)
	require.NoError(t, direct.Stream(t.Context(), "older", writeAll([]byte("old"))))
	for _, found := range []string{"missing", "older"} {
		store, err := objstore.NewS3(s3test.Faulty(t, cfg, func(r *http.Request) s3test.Fault {
			if r.Method == http.MethodHead {
				r.URL.Path = strings.Replace(r.URL.Path, "archive", found, 1)
			}
			return s3test.Forward
		}))
		require.NoError(t, err)
		require.ErrorContains(t, store.Stream(t.Context(), "archive", writeAll([]byte("new"))), "does not have", found)
	}
}

func TestS3_ResumesADownload(t *testing.T) {
	t.Parallel()
	var ranges atomic.Int32
	cut := repeat(3, http.MethodGet, s3test.ResetResponse)
	store := newPatient(t, func(r *http.Request) s3test.Fault {
		if r.Header.Get("Range") != "" {
			ranges.Add(1)
		}
		return cut(r)
	})
	data := randomBytes(16 << 20)
	require.NoError(t, store.Put(t.Context(), "key", bytes.NewReader(data), int64(len(data))))
	requireObject(t, store, "key", data)
	require.NotZero(t, ranges.Load())
}

func TestS3_NeverJoinsTwoVersionsOfAnObject(t *testing.T) {
	t.Parallel()
	store := newStore(t, s3test.StandIn(t))
	require.NoError(t, store.Put(t.Context(), "key", strings.NewReader("old old"), 7))
	object, err := store.Open(t.Context(), "key")
	require.NoError(t, err)
	defer object.Close()
	require.NoError(t, store.Put(t.Context(), "key", strings.NewReader("new new"), 7))
	_, err = object.ReadAt(make([]byte, 3), 4)
	require.ErrorContains(t, err, "was replaced")
}

func TestS3_RefusesAWholeObjectForARange(t *testing.T) {
	t.Parallel()
	store := newPatient(t, func(r *http.Request) s3test.Fault {
		r.Header.Del("Range")
		return s3test.Forward
	})
	require.NoError(t, store.Put(t.Context(), "key", strings.NewReader("0123456"), 7))
	object, err := store.Open(t.Context(), "key")
	require.NoError(t, err)
	defer object.Close()
	_, err = object.ReadAt(make([]byte, 3), 4)
	require.ErrorContains(t, err, "ignores ranges")
}

func TestPatientS3_ListsEachKeyOnce(t *testing.T) {
	t.Parallel()
	var pages int
	store := newPatient(t, func(r *http.Request) s3test.Fault {
		if r.Method != http.MethodGet {
			return s3test.Forward
		}
		pages++
		return []s3test.Fault{s3test.ResetResponse, s3test.Forward}[pages%2]
	})
	var want, got []string
	for i := range 10 {
		want = append(want, fmt.Sprint("blobs/", i))
		require.NoError(t, store.Put(t.Context(), want[i], strings.NewReader(""), 0))
	}
	for key, err := range store.List(t.Context(), "blobs") {
		require.NoError(t, err)
		got = append(got, key)
	}
	require.Equal(t, want, got)
}
