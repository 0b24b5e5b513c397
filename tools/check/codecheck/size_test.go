package codecheck

import (
	"bytes"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// maxFileLines is the limit in CONTRIBUTING.md.
const maxFileLines = 500

func TestFiles_StaySmall(t *testing.T) {
	root := os.DirFS(repo.Root(t))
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
			return err
		}))
	}
}
