package edge

import (
	"log/slog"
	"net/http"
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
