// Command genapi writes the OpenAPI file from the declarations in pkg/api, and the web app's kinds
// and workflow language from pkg/nostr/kind and pkg/model/workflow:
//
//	genapi [ROOT]
//
// Types come from reflection. Names and descriptions come from the source's comments, and the version
// from the chart.
package main

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/tools/internal/cli"
)

// Paths relative to the root of the repository.
const (
	outputFile   = "services/docs/reference/openapi.yaml"
	kindsFile    = "services/web/src/relay/kinds.ts"
	languageFile = "services/web/src/workflows/language.ts"
	chartFile    = "charts/apiary/Chart.yaml"
)

func main() {
	flag.Parse()
	os.Exit(cli.Report(os.Stderr, "genapi", run(cmp.Or(flag.Arg(0), "."))))
}

func run(root string) error {
	openAPI, err := generate(root)
	if err != nil {
		return err
	}
	files := map[string]string{outputFile: openAPI, kindsFile: generateKinds(), languageFile: generateLanguage()}
	for name, text := range files {
		err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644) //nolint:gosec // part of the repository
		if err != nil {
			return err
		}
	}
	return nil
}

func generate(root string) (string, error) {
	var chart struct {
		Version string `yaml:"appVersion"`
	}
	data, err := os.ReadFile(filepath.Join(root, chartFile)) //nolint:gosec // part of the repository
	if err != nil {
		return "", err
	}
	if err := yaml.Unmarshal(data, &chart); err != nil {
		return "", fmt.Errorf("read %s: %w", chartFile, err)
	}
	src, err := readSource(root)
	if err != nil {
		return "", err
	}
	doc, err := newDocument(src, strings.TrimPrefix(chart.Version, "v"))
	if err != nil {
		return "", err
	}
	return toYAML(doc)
}

// toYAML goes through JSON, because schemas marshal only to that.
func toYAML(v any) (string, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return "", err
	}
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil {
		return "", err
	}
	restyle(&root)
	var text strings.Builder
	text.WriteString("# Generated from pkg/api by \"make gen\". Do not edit.\n")
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	err = e.Encode(&root)
	return text.String(), err
}

// maxInline is the length up to which a collection stays on one line.
const maxInline = 70

// restyle removes JSON's quotes, and breaks long collections into lines. It returns the node's length.
func restyle(n *yaml.Node) int {
	length := len(n.Value)
	for _, child := range n.Content {
		length += restyle(child) + len(", ")
	}
	if n.Kind == yaml.ScalarNode || length > maxInline {
		n.Style = 0
	}
	return length
}
