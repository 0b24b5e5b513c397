package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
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

func TestWebAppFiles_AreUpToDate(t *testing.T) {
	for name, want := range map[string]string{kindsFile: generateKinds(), languageFile: generateLanguage()} {
		got, err := os.ReadFile(filepath.Join(repo.Root(t), name))
		require.NoError(t, err)
		require.Equal(t, want, string(got), `run "make gen-api"`)
	}
}

func TestWorkflowTemplates_AreValid(t *testing.T) {
	names, _ := filepath.Glob(filepath.Join(repo.Root(t), filepath.Dir(languageFile), "templates/*.yaml"))
	require.NotEmpty(t, names)
	for _, name := range names {
		source, err := os.ReadFile(name)
		require.NoError(t, err)
		_, err = workflow.Parse(string(source))
		require.NoError(t, err, name)
	}
}
