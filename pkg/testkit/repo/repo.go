// Package repo gives tests access to files outside their own module.
package repo

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// envChecksum is the environment variable in which "make test" passes a checksum of all files.
const envChecksum = "APIARY_TEST_CHECKSUM"

// Root returns the directory of the repository.
//
// Go's test cache ignores files outside the test's module, but it tracks environment variables. Root
// reads the repository's checksum, so a change to any file discards the caller's cached result.
func Root(tb testing.TB) string {
	tb.Helper()
	_ = os.Getenv(envChecksum) //nolint:forbidigo // see above
	dir, err := os.Getwd()
	require.NoError(tb, err)
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return dir
		}
		parent := filepath.Dir(dir)
		require.NotEqual(tb, dir, parent, "no go.work above the test")
		dir = parent
	}
}

// ReadFile returns the content of the file at path, which is relative to Root.
func ReadFile(tb testing.TB, path string) []byte {
	tb.Helper()
	content, err := os.ReadFile(filepath.Join(Root(tb), path)) //nolint:gosec // the path comes from a test
	require.NoError(tb, err)
	return content
}
