package edge

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInspectProxy_WarnsOnceAboutUntrustedProxy(t *testing.T) {
	var out strings.Builder
	rt := &Router{Log: slog.New(slog.NewTextHandler(&out, nil))}
	for range 2 {
		rt.inspectProxy(&http.Request{RemoteAddr: "10.0.0.1:1", Header: http.Header{"X-Forwarded-For": {"192.0.2.1"}}})
	}
	require.Equal(t, 1, strings.Count(out.String(), "--gateway.trusted-proxies"))
}
