package buildinfo

import (
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNewInfo(t *testing.T) {
	build := &debug.BuildInfo{
		Main: debug.Module{Version: "(devel)"},
		Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"},
			{Key: "vcs.modified", Value: "true"},
		},
	}
	got := newInfo("", build)
	require.Equal(t, Info{
		Version: "dev", Commit: "0123456789abcdef", Dirty: true, Go: runtime.Version(),
	}, got)
	require.Equal(t, "dev (0123456789ab, modified) "+runtime.Version(), got.String())
	require.Equal(t, "v1.2.3", newInfo("v1.2.3", build).Version)
	require.Equal(t, "v0.1.0", newInfo("", &debug.BuildInfo{Main: debug.Module{Version: "v0.1.0"}}).Version)
	require.Equal(t, "dev "+runtime.Version(), newInfo("", &debug.BuildInfo{}).String())
}

func TestRead(t *testing.T) {
	require.NotEmpty(t, Read().Version)
	require.Equal(t, runtime.Version(), Read().Go)
}
