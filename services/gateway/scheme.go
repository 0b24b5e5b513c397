package gateway

import (
	"net/netip"
	"net/url"
	"strings"
)

// scheme returns the scheme at which clients reach a normalized host. X-Forwarded-Proto plays no part,
// because the second of two proxies usually overwrites it with "http".
func (c *Config) scheme(host string) string {
	if c.PublicScheme != "auto" {
		return c.PublicScheme
	}
	address := url.URL{Host: host}
	ip, _ := netip.ParseAddr(address.Hostname()) // a name gives the zero Addr
	isLocal := strings.HasSuffix("."+address.Hostname(), ".localhost")
	// A client that names the gateway's own port has no proxy, and the gateway does not serve TLS.
	isDirect := address.Port() != "" && strings.HasSuffix(c.Listen, ":"+address.Port())
	if ip.IsValid() || isLocal || isDirect {
		return "http"
	}
	return "https"
}
