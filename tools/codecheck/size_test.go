package codecheck

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// The limits in CONTRIBUTING.md.
const (
	maxFileLines    = 500
	maxPackageLines = 3000
)

func TestFilesAndPackages_StaySmall(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	packages := map[string]int{}
	for _, dir := range []string{"pkg", "services", "tools"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "node_modules":
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go"):
				return nil
			}
			source, err := fs.ReadFile(root, name)
			lines := bytes.Count(source, []byte("\n"))
			if lines >= maxFileLines {
				t.Errorf("%s has %d lines; split it", name, lines)
			}
			if !strings.HasSuffix(name, "_test.go") {
				packages[path.Dir(name)] += lines
			}
			return err
		}))
	}
	for name, lines := range packages {
		if lines >= maxPackageLines {
			t.Errorf("%s has %d lines without its tests; split it", name, lines)
		}
	}
}
