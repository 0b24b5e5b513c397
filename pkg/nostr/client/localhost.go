package client

import (
	"net"
	"net/http"
	"net/url"
	"strings"
)

// DialAddr returns the host:port to dial for addr. It replaces a name under localhost with localhost, so
// "team.localhost:3000" becomes "localhost:3000", and returns any other address unchanged. RFC 6761 reserves those
// names for the loopback interface. Browsers and curl follow it, but many systems' resolvers do not.
func DialAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || !isLocalhost(host) {
		return addr
	}
	return net.JoinHostPort("localhost", port)
}

func isLocalhost(host string) bool {
	return strings.HasSuffix("."+strings.ToLower(strings.TrimSuffix(host, ".")), ".localhost")
}

// proxyFromEnvironment is like [http.ProxyFromEnvironment], which exempts localhost but not the names under it.
func proxyFromEnvironment(req *http.Request) (proxy *url.URL, err error) {
	if !isLocalhost(req.URL.Hostname()) {
		proxy, err = http.ProxyFromEnvironment(req)
	}
	return proxy, err
}
