package safehttp

import (
	"compress/gzip"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpproxy"
)

const (
	publicIP = "93.184.216.34"
	maxBytes = 1024
)

// fakeNetwork is a fake resolver and a recording dialer. Every dial reaches one loopback server.
type fakeNetwork struct {
	client *http.Client

	mu      sync.Mutex
	dialed  []string
	rebound bool
}

func newFakeNetwork(t *testing.T, allow ...string) *fakeNetwork {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(serve))
	t.Cleanup(server.Close)
	n := &fakeNetwork{}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.dialed = append(n.dialed, address)
		return (&net.Dialer{}).DialContext(ctx, network, server.Listener.Addr().String())
	}
	cfg := Config{Timeout: time.Minute, MaxResponseBytes: maxBytes, MaxRedirects: 2, Allow: allow}
	var err error
	n.client, err = newClient(cfg, &dialer{lookup: n.lookup, dial: dial, proxy: new(httpproxy.Config).ProxyFunc()})
	require.NoError(t, err)
	return n
}

func serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close")
	switch r.URL.Path {
	case "/redirect":
		w.Header().Set("Location", r.FormValue("to"))
		w.WriteHeader(http.StatusFound)
	case "/loop":
		http.Redirect(w, r, "/loop", http.StatusFound)
	case "/upgrade":
		w.WriteHeader(http.StatusSwitchingProtocols)
	case "/gzip":
		w.Header().Set("Content-Encoding", "gzip")
		zw := gzip.NewWriter(w)
		zw.Write(make([]byte, maxBytes+1))
		zw.Close()
	default:
		w.Write(make([]byte, maxBytes))
	}
}

// lookup resolves unknown names to a public address, so a missing check results in a dial.
func (n *fakeNetwork) lookup(_ context.Context, _, host string) ([]netip.Addr, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	records := publicIP
	switch normalizeHost(host) {
	case "localhost":
		records = "127.0.0.1 ::1"
	case "internal.test":
		records = "10.1.2.3"
	case "mixed.test":
		records = publicIP + " fd00::1"
	case "mapped.test":
		records = "::ffff:192.168.0.1"
	case "missing.test":
		return nil, &net.DNSError{Err: "no such host", Name: host, Server: "10.96.0.10:53"}
	case "rebind.test":
		if n.rebound {
			records = "127.0.0.1"
		}
		n.rebound = true
	}
	var addrs []netip.Addr
	for record := range strings.FieldsSeq(records) {
		addrs = append(addrs, netip.MustParseAddr(record))
	}
	return addrs, nil
}

func (n *fakeNetwork) get(t *testing.T, target string) error {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)
	require.NoError(t, err)
	resp, err := n.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

func TestClient_BlocksInternalDestinations(t *testing.T) {
	for _, host := range []string{
		// IPv4 ranges.
		"127.0.0.1", "127.255.255.254:8080", "0.0.0.0", "0.1.2.3", "10.0.0.1", "172.16.0.1", "172.31.255.255",
		"192.168.1.1", "169.254.169.254", "100.100.100.200", "168.63.129.16", "192.0.0.192", "192.0.2.1",
		"192.88.99.1", "198.19.0.1", "198.51.100.1", "203.0.113.1", "224.0.0.1", "240.0.0.1", "255.255.255.255",
		// IPv4 spellings.
		"2130706433", "0x7f000001", "0X7F000001", "017700000001", "0177.0.0.1", "0x7f.0.0.1", "127.1", "0",
		"127.000.000.001", "127.0.0.1.", "①②⑦.0.0.1", "127。0。0。1", "public.test@127.0.0.1", ":80",
		// IPv6 ranges.
		"[::]", "[::1]", "[0:0:0:0:0:0:0:1]", "[fe80::1]", "[fe80::1%25eth0]", "[2606:4700::1%25eth0]",
		"[fc00::1]", "[fd00:ec2::254]", "[fec0::1]", "[ff02::1]", "[100::1]", "[2001:db8::1]", "[3fff::1]",
		// IPv4 embedded in IPv6.
		"[::ffff:127.0.0.1]", "[::ffff:a9fe:a9fe]", "[::127.0.0.1]", "[::ffff:0:7f00:1]", "[64:ff9b::10.0.0.1]",
		"[64:ff9b:1::1]", "[2002:7f00:1::]", "[2001:0:4136:e378:8000:63bf:80ff:fffe]",
		// DNS names.
		"localhost", "LOCALHOST.", "internal.test", "mixed.test", "mapped.test",
	} {
		t.Run(host, func(t *testing.T) {
			n := newFakeNetwork(t)
			require.ErrorIs(t, n.get(t, "http://"+host), ErrBlocked)
			require.ErrorIs(t, n.get(t, "https://"+host), ErrBlocked)
			require.Empty(t, n.dialed)

			require.ErrorIs(t, n.get(t, "http://public.test/redirect?to="+url.QueryEscape("http://"+host)), ErrBlocked)
			require.Equal(t, []string{publicIP + ":80"}, n.dialed)
		})
	}
}

func TestClient_AllowsPublicDestinations(t *testing.T) {
	n := newFakeNetwork(t)
	for _, host := range []string{"public.test", "1.test", "172.32.0.1", "[2606:4700::1]", "[64:ff9b::8.8.8.8]"} {
		require.NoError(t, n.get(t, "http://"+host), host)
	}
}

func TestClient_ResistsDNSRebinding(t *testing.T) {
	n := newFakeNetwork(t)
	require.ErrorIs(t, n.get(t, "http://rebind.test/redirect?to=/"), ErrBlocked)
	require.Equal(t, []string{publicIP + ":80"}, n.dialed)
}

func TestClient_RejectsOtherProtocols(t *testing.T) {
	n := newFakeNetwork(t)
	for _, target := range []string{"file:///etc/passwd", "gopher://public.test", "ftp://public.test"} {
		require.ErrorContains(t, n.get(t, target), "unsupported protocol scheme")
	}
	require.Empty(t, n.dialed)
	require.ErrorContains(t, n.get(t, "http://public.test/upgrade"), "switched protocols")
}

func TestClient_AllowList(t *testing.T) {
	for _, entry := range []string{"Internal.Test", "10.1.2.3", "10.1.0.0/16"} {
		n := newFakeNetwork(t, entry)
		require.NoError(t, n.get(t, "http://internal.test"), entry)
		require.ErrorIs(t, n.get(t, "http://internal.test/redirect?to=http://10.2.0.1"), ErrBlocked, entry)
	}
	for _, entry := range []string{"", "http://a.test", "a.test:80", "*.test", "10.0.0.0/33", "10.1"} {
		_, err := New(Config{Timeout: time.Second, MaxResponseBytes: 1, Allow: []string{entry}})
		require.ErrorContains(t, err, "invalid allow-list entry", entry)
	}
}

func TestClient_LimitsRedirects(t *testing.T) {
	n := newFakeNetwork(t)
	require.NoError(t, n.get(t, "http://public.test/loop"))
	require.Len(t, n.dialed, 3)
}

func TestClient_LimitsDecompressedBody(t *testing.T) {
	var tooLarge *http.MaxBytesError
	require.ErrorAs(t, newFakeNetwork(t).get(t, "http://public.test/gzip"), &tooLarge)
}

func TestClient_HidesResolverAddress(t *testing.T) {
	require.EqualError(t, newFakeNetwork(t).get(t, "http://missing.test"),
		`Get "http://missing.test": cannot resolve host "missing.test"`)
}

func TestNew_RequiresBothLimits(t *testing.T) {
	t.Parallel()
	for _, cfg := range []Config{{Timeout: time.Second}, {MaxResponseBytes: 1}} {
		_, err := New(cfg)
		require.ErrorContains(t, err, "must be positive")
	}
}
