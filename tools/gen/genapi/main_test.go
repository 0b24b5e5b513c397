package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

func TestOpenAPIFile_IsUpToDate(t *testing.T) {
	root := repo.Root(t)
	want, err := generate(root)
	require.NoError(t, err)
	got, err := os.ReadFile(filepath.Join(root, outputFile))
	require.NoError(t, err)
	require.Equal(t, want, string(got), `run "make gen-api"`)
}

func TestKindsFile_IsUpToDate(t *testing.T) {
	got, err := os.ReadFile(filepath.Join(repo.Root(t), kindsFile))
	require.NoError(t, err)
	require.Equal(t, generateKinds(), string(got), `run "make gen-api"`)
}
