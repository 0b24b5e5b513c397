package webapp

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

var (
	built = &App{files: fstest.MapFS{
		"index.html":       {Data: []byte(`<head><script src="assets/app.js"></script>`)},
		"secret.txt":       {Data: []byte("secret")},
		"assets/app.js":    {Data: []byte("plain")},
		"assets/app.js.gz": {Data: []byte("compressed")},
		"assets/dir/a.css": {},
	}}
	browser = http.Header{"Accept": {"text/html,*/*"}, "Accept-Encoding": {"gzip, br"}}
)

// get requests target from a. Requests that the app passes on get status 418.
func get(t *testing.T, a *App, target string, header http.Header) *httptest.ResponseRecorder {
	t.Helper()
	next := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) }
	mux := http.NewServeMux()
	mux.Handle("/{$}", a.Page(next))
	mux.Handle("/invite/{code}", a.Invite(next))
	mux.Handle("/git/{owner}/{repo}", a.Repository(next))
	mux.HandleFunc("/assets/{file...}", a.ServeAsset)
	ctx := httpapi.WithCaller(t.Context(), httpapi.Caller{PathPrefix: "/relay"})
	r, w := httptest.NewRequestWithContext(ctx, http.MethodGet, target, nil), httptest.NewRecorder()
	r.Header = header
	mux.ServeHTTP(w, r)
	return w
}

func TestPage_AddsBaseAndFreshNonce(t *testing.T) {
	w := get(t, built, "/", browser)
	csp := w.Header().Get("Content-Security-Policy")
	match := regexp.MustCompile(`script-src 'nonce-(\w+)' 'strict-dynamic';`).FindStringSubmatch(csp)
	require.NotNil(t, match)
	require.NotContains(t, csp, "unsafe")
	require.Contains(t, w.Body.String(), `<base href="/relay/">`)
	require.Contains(t, w.Body.String(), `<script nonce="`+match[1]+`" src=`)
	require.NotContains(t, get(t, built, "/", browser).Body.String(), match[1])
}

func TestApp_ServesOnlyBrowsers(t *testing.T) {
	require.Equal(t, "../#/invite/abc", get(t, built, "/invite/abc", browser).Header().Get("Location"))
	for _, target := range []string{"/", "/invite/abc"} {
		require.Equal(t, http.StatusTeapot, get(t, built, target, nil).Code)
		upgrade := http.Header{"Accept": {"text/html"}, "Upgrade": {"websocket"}}
		require.Equal(t, http.StatusTeapot, get(t, built, target, upgrade).Code)
		require.Equal(t, http.StatusTeapot, get(t, nil, target, browser).Code, "disabled")
	}
}

func TestApp_WithoutBundle(t *testing.T) {
	empty := &App{files: fstest.MapFS{}}
	require.Contains(t, get(t, empty, "/", browser).Body.String(), "install Node.js")
	require.Equal(t, http.StatusTeapot, get(t, empty, "/invite/abc", browser).Code)
	_, err := New(t.TempDir())
	require.ErrorContains(t, err, "--gateway.static-dir")
}

func TestServeAsset(t *testing.T) {
	require.Equal(t, "plain", get(t, built, "/assets/app.js", nil).Body.String())
	w := get(t, built, "/assets/app.js", browser)
	require.Equal(t, "compressed", w.Body.String())
	require.Equal(t, "gzip", w.Header().Get("Content-Encoding"))
	require.Contains(t, w.Header().Get("Content-Type"), "javascript")
	for _, name := range []string{"", "dir", "missing.js", "%2e%2e%2fsecret.txt"} {
		require.Equal(t, http.StatusNotFound, get(t, built, "/assets/"+name, nil).Code, name)
	}
	require.Equal(t, http.StatusNotFound, get(t, nil, "/assets/app.js", nil).Code, "disabled")
}

func TestRepository_RedirectsOnlyBrowsers(t *testing.T) {
	require.Equal(t, "../../#/repositories/ab/site", get(t, built, "/git/ab/site.git", browser).Header().Get("Location"))
	require.Equal(t, "../../#/repositories/ab/..%2Fx", get(t, built, "/git/ab/..%2Fx", browser).Header().Get("Location"))
	require.Equal(t, http.StatusTeapot, get(t, built, "/git/ab/site", http.Header{}).Code)
}
