package safehttp

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpproxy"
)

const proxyAddress = "proxy.test:3128"

// newProxiedNetwork is like newFakeNetwork, with a proxy that requires the password "secret" and refuses
// port 81. dialed has the proxy's destinations, and the direct ones with the prefix "direct ".
func newProxiedNetwork(t *testing.T, password string, allow ...string) *fakeNetwork {
	t.Helper()
	n := &fakeNetwork{}
	record := func(address string) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.dialed = append(n.dialed, address)
	}
	origin := httptest.NewServer(http.HandlerFunc(serve))
	t.Cleanup(origin.Close)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Proxy-Authorization") != "Basic bWU6c2VjcmV0":
			w.WriteHeader(http.StatusProxyAuthRequired)
		case r.Method != http.MethodConnect, strings.HasSuffix(r.Host, ":81"):
			w.WriteHeader(http.StatusForbidden)
		default:
			record(r.Host)
			relay(r.Context(), w, origin.Listener.Addr().String())
		}
	}))
	t.Cleanup(proxy.Close)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		server := proxy
		if address != proxyAddress {
			record("direct " + address)
			server = origin
		}
		return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
	}
	env := httpproxy.Config{HTTPProxy: "http://me:" + password + "@" + proxyAddress, NoProxy: "near.test,10.0.0.0/8"}
	var err error
	n.client, err = newClient(Config{
		Timeout: time.Minute, MaxResponseBytes: maxBytes, MaxRedirects: 2,
		Allow: allow, AllowFlag: "--allow", VendorDomains: []string{"vendor.test"},
	}, &dialer{lookup: n.lookup, dial: dial, proxy: env.ProxyFunc()})
	require.NoError(t, err)
	return n
}

func relay(ctx context.Context, w http.ResponseWriter, address string) {
	server, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer server.Close()
	client, _, _ := http.NewResponseController(w).Hijack()
	defer client.Close()
	io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
	go io.Copy(server, client)
	io.Copy(client, server)
}

func TestProxy_GetsNamesOnlyIfListed(t *testing.T) {
	for host, want := range map[string]string{
		"public.test":      publicIP + ":80",
		"evilvendor.test":  publicIP + ":80",
		"push.vendor.test": "push.vendor.test:80",
		"missing.test":     "missing.test:80",
		"near.test":        "direct " + publicIP + ":80",
	} {
		n := newProxiedNetwork(t, "secret", "missing.test")
		require.NoError(t, n.get(t, "http://"+host), host)
		require.Equal(t, []string{want}, n.dialed)
	}
}

func TestProxy_ReachesNoInternalDestination(t *testing.T) {
	for _, host := range []string{
		"169.254.169.254", "10.0.0.1", "127.0.0.1", "localhost", "internal.test", "mixed.test", "0x7f.1", "[fd00::1]",
	} {
		n := newProxiedNetwork(t, "secret")
		require.ErrorIs(t, n.get(t, "http://"+host), ErrBlocked, host)
		require.ErrorIs(t, n.get(t, "http://vendor.test/redirect?to="+url.QueryEscape("http://"+host)), ErrBlocked, host)
		require.Equal(t, []string{"vendor.test:80"}, n.dialed)
	}
	n := newProxiedNetwork(t, "secret")
	require.ErrorIs(t, n.get(t, "http://rebind.test/redirect?to=/"), ErrBlocked)
	require.Equal(t, []string{publicIP + ":80"}, n.dialed)
}

func TestDescribe_QuotesProxy(t *testing.T) {
	const remedy = ", an operator can list it in --allow"
	n := newProxiedNetwork(t, "secret")
	require.Equal(t, `the proxy answered "403 Forbidden"; to let the proxy resolve public.test`+remedy,
		Describe(n.get(t, "http://public.test:81")))
	require.Equal(t, `cannot resolve host "missing.test"; to let the proxy resolve missing.test`+remedy,
		Describe(n.get(t, "http://missing.test")))
	require.Equal(t, `the proxy answered "407 Proxy Authentication Required"`,
		Describe(newProxiedNetwork(t, "wrong").get(t, "http://public.test")))
}

func newFromEnvironment(t *testing.T, name, value string) (*fakeNetwork, error) {
	t.Helper()
	t.Setenv(name, value)
	client, err := New(Config{Timeout: time.Minute, MaxResponseBytes: maxBytes, Allow: []string{"id.test", "127.0.0.1"}})
	return &fakeNetwork{client: client}, err
}

func TestNew_UsesProxyOfEnvironment(t *testing.T) {
	proxy := httptest.NewServer(http.NotFoundHandler())
	n, err := newFromEnvironment(t, "HTTPS_PROXY", proxy.URL)
	require.NoError(t, err)
	require.Equal(t, `the proxy answered "404 Not Found"`, Describe(n.get(t, "https://id.test")))
	require.NoError(t, CheckProxies(t.Context()))

	proxy.Close()
	require.Equal(t, "the proxy cannot be reached: connection refused", Describe(n.get(t, "https://id.test")))
	require.ErrorContains(t, CheckProxies(t.Context()), "connect to HTTPS_PROXY")
}

func TestNew_RejectsInvalidEnvironment(t *testing.T) {
	for _, value := range []string{"socks5://me:hunter2@proxy", "http://me:hunter2%@proxy", "http://me:hunter2/@proxy"} {
		_, err := newFromEnvironment(t, "HTTPS_PROXY", value)
		require.ErrorContains(t, err, "HTTPS_PROXY must be", value)
		require.NotContains(t, err.Error(), "hunter2")
	}
	t.Setenv("HTTPS_PROXY", "proxy:3128")
	bundle := filepath.Join(t.TempDir(), "ca.der")
	_, err := newFromEnvironment(t, "SSL_CERT_FILE", bundle)
	require.ErrorContains(t, err, "read SSL_CERT_FILE")
	require.NoError(t, os.WriteFile(bundle, []byte("not PEM"), 0o600))
	_, err = newFromEnvironment(t, "SSL_CERT_FILE", bundle)
	require.ErrorContains(t, err, "no certificate in PEM format")
}

func TestDescribe_NamesUnknownAuthority(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(serve))
	defer server.Close()
	n, err := newFromEnvironment(t, "HTTPS_PROXY", "")
	require.NoError(t, err)
	require.Contains(t, Describe(n.get(t, server.URL)), "SSL_CERT_FILE")
}
