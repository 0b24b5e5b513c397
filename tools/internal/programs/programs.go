// Package programs builds the binaries that tests run as processes. It shares bin/ with "make
// build" to avoid linking them twice.
package programs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
	"github.com/apiary-relay/apiary/services/apiary"
)

// Bin updates the binaries of all services and the all-in-one, and returns their directory. Tests
// must not write to it, because several packages use it concurrently.
func Bin(tb testing.TB) string {
	tb.Helper()
	bin := filepath.Join(repo.Root(tb), "bin")
	names := []string{"apiary"}
	for _, d := range apiary.Services(&apiary.Config{}) {
		names = append(names, d.Name)
	}
	Build(tb, bin, names, "-ldflags=-w") // as make build does
	return bin
}

// Build builds the named services into dir, passing flags to go build.
func Build(tb testing.TB, dir string, programs []string, flags ...string) {
	tb.Helper()
	args := append([]string{"build", "-o", dir + string(filepath.Separator)}, flags...)
	for _, name := range programs {
		args = append(args, "./services/"+name+"/cmd/"+name)
	}
	cmd := exec.CommandContext(tb.Context(), "go", args...) //nolint:gosec // arguments come from tests
	cmd.Dir = repo.Root(tb)
	output, err := cmd.CombinedOutput()
	require.NoError(tb, err, string(output))
}

// NATSServer returns the path of the NATS server that `make nats-server` builds, or of one on the
// PATH.
func NATSServer(tb testing.TB) string {
	tb.Helper()
	path := filepath.Join(repo.Root(tb), ".bin", "nats-server")
	if _, err := os.Stat(path); err == nil {
		return path
	}
	path, err := exec.LookPath("nats-server")
	require.NoError(tb, err, "run make nats-server")
	return path
}
