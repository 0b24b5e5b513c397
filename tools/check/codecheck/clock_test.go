package codecheck

import (
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

func TestClock_IsAssumedOnlyInTests(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	for _, dir := range []string{"pkg", "services"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "node_modules":
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go"), strings.HasSuffix(name, "_test.go"):
				return nil
			}
			source, err := fs.ReadFile(root, name)
			if strings.Contains(string(source), "clock.Assume(") {
				t.Errorf("%s makes up a confirmed time; call clock.Now", name)
			}
			return err
		}))
	}
}
