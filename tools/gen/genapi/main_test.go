package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/api"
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

// documented is the part of an operation that decides whether a generator keeps it.
type documented struct {
	RequestBody struct {
		Content map[string]struct{ Schema any }
	} `yaml:"requestBody"`
}

// openapi-python-client refuses a file with a Boolean schema, and omits an operation with any other body.
func TestOpenAPIFile_SuitsGeneratorsAndLeavesTheRestToTheReference(t *testing.T) {
	text, err := generate(repo.Root(t))
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(`(\w+): true\b`).FindAllStringSubmatch(text, -1) {
		require.Contains(t, []string{"required", "additionalProperties"}, match[1])
	}
	var file struct {
		Paths map[string]map[string]yaml.Node
	}
	require.NoError(t, yaml.Unmarshal([]byte(text), &file))
	reference, err := os.ReadFile(filepath.Join(repo.Root(t), filepath.Dir(outputFile), "http-api.md"))
	require.NoError(t, err)
	for _, route := range api.Routes() {
		if route.Caller == api.Internal {
			continue
		}
		node, ok := file.Paths[route.Path()][strings.ToLower(route.Method())]
		if !ok {
			require.Regexp(t, "[ `]"+regexp.QuoteMeta(route.Path())+"`", string(reference), "list it in http-api.md")
			continue
		}
		var op documented
		require.NoError(t, node.Decode(&op))
		for mediaType, body := range op.RequestBody.Content {
			require.Contains(t, []string{"application/json", "application/octet-stream"}, mediaType, route.Pattern)
			require.NotNil(t, body.Schema, route.Pattern)
		}
	}
	require.Contains(t, file.Paths[api.UploadBlob.Path()], "put")
}
