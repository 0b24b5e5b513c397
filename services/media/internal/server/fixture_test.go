package server_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"image"
	"image/png"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/apitest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/s3test"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/members"
	"github.com/apiary-relay/apiary/services/media/internal/server"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

func TestMain(m *testing.M) { pgtest.Reuse{M: m}.Run() }

// The hosts of the two communities. Alice and Bob are members of the closed one.
const (
	openHost   = "open.test"
	closedHost = "closed.test"
)

var communities = map[string]tenant.ID{openHost: 1, closedHost: 2}

// fixture is a media server behind the gateway's reverse proxy.
type fixture struct {
	*testing.T
	db        *pgxpool.Pool // superuser
	catalog   *catalog.Catalog
	cfg       server.Config
	dir       string
	spoolSize int64
	s3        objstore.Config
	gateway   *httptest.Server
	importer  *server.Importer
}

type option func(*fixture)

func withS3(f *fixture) { f.s3 = s3test.New(f.T) }

func forEachStore(t *testing.T, test func(*fixture)) {
	t.Helper()
	t.Run("directory", func(t *testing.T) { test(newFixture(t)) })
	t.Run("S3", func(t *testing.T) { test(newFixture(t, withS3)) })
}

func newFixture(t *testing.T, opts ...option) *fixture {
	t.Helper()
	f := &fixture{
		T: t, db: pgtest.New(t), catalog: &catalog.Catalog{DB: pgtest.NewAs(t, "apiary_media")},
		cfg: config.MustDefault(server.Config{}), dir: t.TempDir(),
	}
	for _, opt := range opts {
		opt(f)
	}
	var err error
	f.catalog.Objects, err = objstore.New(f.s3, f.dir)
	require.NoError(t, err)
	f.exec(`INSERT INTO ingest.communities (id, access) OVERRIDING SYSTEM VALUE VALUES (1, 'open'), (2, 'closed')`)
	f.exec(`INSERT INTO ingest.community_members VALUES (2, $1, 'owner'), (2, $2, 'member')`, key("alice"), key("bob"))
	f.start()
	return f
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (f *fixture) start() {
	log := slog.New(slog.NewTextHandler(f.Output(), nil))
	uploads, err := spool.New(f.dir+"/spool", cmp.Or(f.spoolSize, 1<<30))
	require.NoError(f, err)
	handler, err := server.New(f.cfg, server.Deps{
		Catalog: f.catalog, Spool: uploads, Log: log, Meter: noop.Meter{}, Members: members.New(f.catalog, nil),
	})
	require.NoError(f, err)
	f.importer = handler.Importer
	backend := httptest.NewServer(apitest.Partial(handler.Mux))
	f.Cleanup(backend.Close)
	backend.Client().Transport.(*http.Transport).ExpectContinueTimeout = time.Minute
	proxy := httpapi.NewProxy(roundTripFunc(func(r *http.Request) (*http.Response, error) {
		r.URL.Host = backend.Listener.Addr().String()
		return backend.Client().Transport.RoundTrip(r)
	}), log)
	f.gateway = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := httpapi.Caller{Community: communities[r.Host], Scheme: "http", Host: r.Host, Hosts: []string{r.Host}}
		if strings.HasPrefix(r.URL.Path, "/api/") { // the real gateway authenticates these routes
			caller.PubKey = nostrtest.PubKey("alice")
		}
		proxy.ServeHTTP(w, r.WithContext(httpapi.WithCaller(r.Context(), caller)))
		httpapi.Linger(w, r)
	}))
	f.Cleanup(f.gateway.Close)
	f.gateway.Client().Transport.(*http.Transport).ExpectContinueTimeout = time.Minute
}

func key(name string) []byte {
	pubkey := nostrtest.PubKey(name)
	return pubkey[:]
}

func hashOf(data string) blossom.Hash { return sha256.Sum256([]byte(data)) }

// pngImage returns an image that is unique for each width.
func pngImage(width int) string {
	var buf bytes.Buffer
	png.Encode(&buf, image.NewGray(image.Rect(0, 0, width, 10)))
	return buf.String()
}

func (f *fixture) exec(sql string, args ...any) {
	f.Helper()
	_, err := f.db.Exec(f.Context(), sql, args...)
	require.NoError(f, err)
}

// collect runs garbage collection as if all delays had passed, and returns the remaining objects.
func (f *fixture) collect() []string {
	f.Helper()
	f.exec(`UPDATE media.garbage SET due_at = now(); UPDATE media.waiting_objects SET due_at = now()`)
	return f.collectDue()
}

// collectDue deletes the objects that are due, and returns the others.
func (f *fixture) collectDue() (keys []string) {
	f.Helper()
	for deleted := 1; deleted > 0; {
		var err error
		deleted, err = f.catalog.Collect(f.Context())
		require.NoError(f, err)
	}
	for key, err := range f.catalog.Objects.List(f.Context(), "blobs") {
		require.NoError(f, err)
		keys = append(keys, key)
	}
	return keys
}

// user sends requests to one community. An empty name is anonymous.
type user struct {
	*fixture
	host, name string
}

func (f *fixture) user(host, name string) user { return user{f, host, name} }

func (u user) id() catalog.User {
	return catalog.User{Community: communities[u.host], PubKey: nostrtest.PubKey(u.name)}
}

// request returns a request for a route such as "PUT /upload", with a token for verb and hash.
func (u user) request(route string, verb blossom.Verb, hash blossom.Hash, body io.Reader) *http.Request {
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(u.Context(), method, u.gateway.URL+path, body)
	require.NoError(u, err)
	req.Host = u.host
	if u.name != "" {
		token, err := client.Config{URL: "http://" + u.host, Key: nostrtest.Key(u.name)}.BlossomAuthorization(verb, hash)
		require.NoError(u, err)
		req.Header.Set("Authorization", token)
	}
	return req
}

type response struct {
	t      *testing.T
	status int // 0 if the request failed
	header http.Header
	body   string
}

// do sends req with additional header names and values. It is safe to call from any goroutine.
func (f *fixture) do(req *http.Request, header ...string) response {
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := f.gateway.Client().Transport.RoundTrip(req)
	if err != nil {
		return response{t: f.T, body: err.Error()}
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	resp.Header.Del("Date")
	return response{f.T, resp.StatusCode, resp.Header, string(body)}
}

func (r response) is(status int) response {
	r.t.Helper()
	require.Equal(r.t, status, r.status, r.body)
	return r
}

func (r response) fails(status int, reason string) {
	r.t.Helper()
	require.Contains(r.t, r.is(status).header.Get("X-Reason"), reason)
}

func decode[T any](r response) (v T) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(r.body), &v), r.body)
	return v
}

func (u user) put(data string, header ...string) response {
	return u.do(u.request("PUT /upload", blossom.Upload, hashOf(data), strings.NewReader(data)), header...)
}

func (u user) get(data string, header ...string) response {
	return u.do(u.request("GET /"+hashOf(data).String(), blossom.Get, hashOf(data), nil), header...)
}

func (u user) thumbnail(data string) response {
	return u.do(u.request("GET /media/"+hashOf(data).String()+".thumb.jpg", blossom.Get, hashOf(data), nil))
}

func (u user) delete(data string) response {
	return u.do(u.request("DELETE /"+hashOf(data).String(), blossom.Delete, hashOf(data), nil))
}

// startPut returns once the server has begun to read the upload. finish sends the rest of data, or
// aborts the upload if its argument is an error.
func (u user) startPut(data string) (finish func(error) response) {
	r, w := io.Pipe()
	u.Cleanup(func() { w.Close() })
	req, done := u.request("PUT /upload", blossom.Upload, hashOf(data), r), make(chan response, 1)
	req.ContentLength = int64(len(data))
	go func() { done <- u.do(req, "Expect", "100-continue") }()
	_, err := io.WriteString(w, data[:len(data)/2])
	require.NoError(u, err)
	return func(err error) response {
		if err == nil {
			io.WriteString(w, data[len(data)/2:])
		}
		w.CloseWithError(err)
		return <-done
	}
}
