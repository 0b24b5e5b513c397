package edge

import (
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInspectProxy_WarnsOnceAboutUntrustedProxy(t *testing.T) {
	for peer, want := range map[string]int{"10.0.0.1:1": 1, "100.96.0.1:1": 1, "198.51.100.1:1": 0} {
		var out strings.Builder
		rt := &Router{Log: slog.New(slog.NewTextHandler(&out, nil))}
		for range 2 {
			rt.inspectProxy(&http.Request{RemoteAddr: peer, Header: http.Header{"X-Forwarded-For": {"192.0.2.1"}}})
		}
		require.Equal(t, want, strings.Count(out.String(), "--gateway.trusted-proxies"), peer)
	}
}

// Any client can send X-Forwarded-Host through a proxy that does not overwrite it.
func TestDiagnoseProxy_DoesNotRecommendTrustingForgedHost(t *testing.T) {
	rt := &Router{Log: slog.New(slog.DiscardHandler)}
	forged := http.Header{"X-Forwarded-Host": {"localhost"}}
	rt.inspectProxy(&http.Request{RemoteAddr: "10.0.0.1:1", Host: "team.example", Header: forged})
	found, err := rt.DiagnoseProxy(t.Context())
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.NotContains(t, found[0].GetRemedy(), "trust-forwarded-host")
}

// helm test connects from a pod, and operators usually trust the whole pod network.
func TestDiagnoseProxy_IgnoresSelftest(t *testing.T) {
	for host, want := range map[string]int{"selftest-0123.invalid": 0, "team.example": 1} {
		rt := &Router{Log: slog.New(slog.DiscardHandler)}
		rt.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
		upgrade := http.Header{"Sec-Websocket-Key": {"key"}, "Upgrade": {"websocket"}}
		rt.inspectProxy(&http.Request{RemoteAddr: "10.0.0.1:1", Host: host, Header: upgrade})
		found, err := rt.DiagnoseProxy(t.Context())
		require.NoError(t, err)
		require.Len(t, found, want, host)
	}
}
