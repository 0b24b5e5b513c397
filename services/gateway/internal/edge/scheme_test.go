package edge

import (
	"testing"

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
		require.Equal(t, tt.want, Scheme(tt.setting, "0.0.0.0:3000", tt.host), tt)
	}
}
