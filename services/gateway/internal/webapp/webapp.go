// Package webapp serves the browser app: one HTML page, its service worker and manifest, and the
// files below assets/. The source of the embedded app is in services/web.
package webapp

import (
	"crypto/rand"
	"embed"
	"fmt"
	"html"
	"io/fs"
	"mime"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"

	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

var (
	//go:embed all:dist
	embedded embed.FS
	//go:embed missing.html
	missingPage []byte
)

// policy is the page's Content Security Policy, with a placeholder for the nonce. Scripts need the
// nonce because 'self' would also cover uploaded files. NIP-46 signers need wss:.
const policy = "default-src 'none'; script-src 'nonce-%[1]s' 'strict-dynamic'; style-src 'self' 'nonce-%[1]s'; " +
	"img-src 'self' blob: data:; media-src blob:; font-src 'self'; connect-src 'self' wss:; " +
	"worker-src 'self'; manifest-src 'self'; base-uri 'self'; form-action 'none'; frame-ancestors 'none'"

const indexFile = "index.html"

// App serves a single-page app. A nil App is disabled. It is safe for concurrent use.
type App struct {
	files        fs.FS
	cacheControl string
}

// New returns the app in dir, or the embedded app if dir is empty.
func New(dir string) (*App, error) {
	if dir == "" {
		files, err := fs.Sub(embedded, "dist/app")
		return &App{files, "public, max-age=31536000, immutable"}, err // the file names contain hashes
	}
	files := os.DirFS(dir)
	if _, err := fs.Stat(files, indexFile); err != nil {
		return nil, fmt.Errorf("open web app in %s: %w; check --gateway.static-dir", dir, err)
	}
	return &App{files, "no-cache"}, nil
}

// wantsPage reports whether r is a browser navigation, as opposed to a NIP-11 or WebSocket request.
func wantsPage(r *http.Request) bool {
	accept := strings.Join(r.Header.Values("Accept"), ",")
	return strings.Contains(accept, "text/html") && !strings.Contains(accept, "json") && r.Header.Get("Upgrade") == ""
}

// Page returns a handler that serves the app's page to browsers and passes other requests to next.
func (a *App) Page(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if a == nil || !wantsPage(r) {
			next(w, r)
			return
		}
		page, err := fs.ReadFile(a.files, indexFile)
		if err != nil {
			page = missingPage
		}
		nonce := rand.Text()
		h := w.Header()
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", fmt.Sprintf(policy, nonce))
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		h.Set("Vary", "Accept")
		attr := ` nonce="` + nonce + `"`
		base := html.EscapeString(httpapi.CallerFrom(r.Context()).PathPrefix)
		_, _ = strings.NewReplacer(
			"<head>", `<head><base href="`+base+`/"><meta property="csp-nonce"`+attr+">",
			"<script", "<script"+attr, "<link", "<link"+attr, "<style", "<style"+attr,
		).WriteString(w, string(page))
	}
}

// Invite returns a handler that redirects browsers to the join page for the {code} wildcard. It
// passes other requests to next, and all requests if the app was not built.
func (a *App) Invite(next http.HandlerFunc) http.HandlerFunc {
	return a.redirect(next, func(r *http.Request) string { return "../#/invite/" + r.PathValue("code") })
}

// Repository is like Invite for a clone URL, which has the wildcards {owner} and {repo}.
func (a *App) Repository(next http.HandlerFunc) http.HandlerFunc {
	return a.redirect(next, func(r *http.Request) string {
		name := strings.TrimSuffix(r.PathValue("repo"), ".git")
		return "../../#/repositories/" + url.PathEscape(r.PathValue("owner")) + "/" + url.PathEscape(name)
	})
}

// redirect sends browsers to a relative location, which keeps a proxy's path prefix.
func (a *App) redirect(next http.HandlerFunc, location func(*http.Request) string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !a.has(indexFile) || !wantsPage(r) {
			next(w, r)
			return
		}
		w.Header().Set("Location", location(r))
		w.WriteHeader(http.StatusSeeOther)
	}
}

// ServeAsset serves the {file} wildcard from assets/. It prefers a copy with the suffix .gz.
func (a *App) ServeAsset(w http.ResponseWriter, r *http.Request) {
	name := "assets/" + r.PathValue("file")
	if !a.has(name) {
		httpapi.NotFound(w, r)
		return
	}
	h := w.Header()
	h.Set("Cache-Control", a.cacheControl)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") && a.has(name+".gz") {
		h.Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
		h.Set("Content-Encoding", "gzip")
		name += ".gz"
	}
	http.ServeFileFS(w, r, a.files, name) //nolint:gosec // fs.FS rejects paths that contain ".."
}

// File returns a handler for a file in the app's root. Its name has no hash, so browsers must not use a
// cached copy.
func (a *App) File(name, contentType string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !a.has(name) {
			httpapi.NotFound(w, r)
			return
		}
		h := w.Header()
		h.Set("Content-Type", contentType)
		h.Set("Cache-Control", "no-cache")
		h.Set("X-Content-Type-Options", "nosniff")
		http.ServeFileFS(w, r, a.files, name)
	}
}

// has reports whether name is a regular file of the app.
func (a *App) has(name string) bool {
	if a == nil {
		return false
	}
	info, err := fs.Stat(a.files, name)
	return err == nil && info.Mode().IsRegular()
}
