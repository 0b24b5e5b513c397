package admin

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// privateDomains are top-level domains in which nobody can register a public name. Kubernetes uses
// "svc" and "local".
var privateDomains = []string{"internal", "local", "localhost", "svc"}

// checkHost refuses requests for a hostname that an attacker could control. Health checks do not
// use it, because they reveal nothing and load balancers send them with a public name.
func (s *Server) checkHost(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name := strings.TrimSuffix(strings.ToLower((&url.URL{Host: r.Host}).Hostname()), ".")
		listed := slices.ContainsFunc(s.cfg.Hosts, func(host string) bool { return strings.EqualFold(host, name) })
		if !listed && !isPrivate(name) {
			writeText(w, http.StatusForbidden, "unknown hostname; use an IP address, or add the name to --admin.hosts")
			return
		}
		next(w, r)
	}
}

// isPrivate reports whether name is an IP address or cannot exist in the public DNS.
func isPrivate(name string) bool {
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	dot := strings.LastIndexByte(name, '.')
	return dot < 0 || slices.Contains(privateDomains, name[dot+1:])
}
