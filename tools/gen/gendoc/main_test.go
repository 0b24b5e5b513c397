package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/tools/internal/cli"
)

func TestMerge_ListsEachSettingOnce(t *testing.T) {
	port := config.Setting{Name: "port", Default: "1"}
	entries := merge([]program{
		{"a", []config.Setting{port}},
		{"b", []config.Setting{{Name: "port", Default: "2"}}},
		{"c", []config.Setting{port}},
	})
	require.Equal(t, []*entry{{port, []string{"a", "b", "c"}, map[string]string{"b": "2"}}}, entries)
}

func TestRun_Arguments(t *testing.T) {
	for _, c := range []struct {
		args []string
		code int
		text string
	}{
		{[]string{"-h"}, 0, "directory of the binaries"},
		{[]string{"stray"}, cli.ExitUsage, "stray"},
		{[]string{"--bins", "x"}, cli.ExitUsage, "bins"},
		{[]string{"--bin", t.TempDir()}, cli.ExitFailure, "make build"},
	} {
		var stderr bytes.Buffer
		require.Equal(t, c.code, run(t.Context(), c.args, &stderr))
		require.Contains(t, stderr.String(), c.text)
	}
}

func TestWrite_ReportsUnwritableFile(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "kinds.md"), 0o700))
	require.ErrorContains(t, write(dir, map[string][]byte{"kinds.md": nil}), "is a directory")
}
