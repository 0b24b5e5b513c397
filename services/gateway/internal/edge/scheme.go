package edge

import (
	"net/netip"
	"net/url"
	"strings"
)

// Scheme returns the scheme at which clients reach a normalized host. setting is "http", "https" or
// "auto", and listen is the gateway's listen address. X-Forwarded-Proto plays no part, because the
// second of two proxies usually overwrites it with "http".
func Scheme(setting, listen, host string) string {
	if setting != "auto" {
		return setting
	}
	address := url.URL{Host: host}
	ip, _ := netip.ParseAddr(address.Hostname()) // a name gives the zero Addr
	isLocal := strings.HasSuffix("."+address.Hostname(), ".localhost")
	// A client that names the gateway's own port has no proxy, and the gateway does not serve TLS.
	isDirect := address.Port() != "" && strings.HasSuffix(listen, ":"+address.Port())
	if ip.IsValid() || isLocal || isDirect {
		return "http"
	}
	return "https"
}
