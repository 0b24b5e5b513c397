package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScheme_DependsOnTheSettingAndTheHost(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ setting, host, want string }{
		{"auto", "team.example", "https"},
		{"auto", "team.example:8443", "https"},
		{"auto", "notlocalhost", "https"},
		{"auto", "office-server:3000", "http"},
		{"auto", "localhost:8080", "http"},
		{"auto", "team.localhost", "http"},
		{"auto", "192.168.1.5", "http"},
		{"auto", "[fd00::1]:8080", "http"},
		{"http", "team.example", "http"},
		{"https", "192.168.1.5:3000", "https"},
	} {
		cfg := Config{Listen: "0.0.0.0:3000", PublicScheme: tt.setting}
		require.Equal(t, tt.want, cfg.scheme(tt.host), tt)
	}
}

func TestIdleTimeout_OutlastsLoadBalancers(t *testing.T) {
	t.Parallel()
	require.Greater(t, idleTimeout, 10*time.Minute, "Google Cloud's timeout cannot be changed")
}
