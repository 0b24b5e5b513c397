package edge

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

// anyOrigin is the entry of Router.AllowedOrigins that allows every website.
const anyOrigin = "*"

// desktopOrigins are the origins of Tauri apps, such as Buzz's desktop client.
var desktopOrigins = []string{"tauri://localhost", "http://tauri.localhost", "https://tauri.localhost"}

// ValidOrigin reports whether text is "*" or has the form of an Origin header: scheme://host[:port].
func ValidOrigin(text string) bool {
	u, err := url.Parse(text)
	return text == anyOrigin || err == nil && u.Host != "" && strings.EqualFold(text, u.Scheme+"://"+u.Host)
}

// allowsOrigin reports whether the web page that sent r, if any, may use the normalized host.
//
// The community at localhost is open to any key, and relies on being unreachable from other
// machines. A browser would lend its access to any website. Other hosts allow every origin, as
// Nostr's web clients expect.
func (rt *Router) allowsOrigin(r *http.Request, host string) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || !slices.Contains(tenant.Candidates(host), "localhost") || isInfoRequest(r) {
		return true
	}
	allows := func(entry string) bool { return entry == anyOrigin || strings.EqualFold(entry, origin) }
	if slices.ContainsFunc(desktopOrigins, allows) || slices.ContainsFunc(rt.AllowedOrigins, allows) {
		return true
	}
	_, authority, _ := strings.Cut(origin, "://")
	originHost, err := tenant.NormalizeHost(authority)
	return err == nil && originHost == host
}
