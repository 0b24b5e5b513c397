// Command kubeschema converts the Kubernetes OpenAPI document to JSON schemas for kubeconform:
//
//	kubeschema -swagger api/openapi-spec/swagger.json -o tools/gen/kubeschema/schemas Deployment Service …
//
// The schemas reject unknown fields and contain only the definitions that the listed kinds need.
// Run it with `make kube-schemas`.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/tools/internal/cli"
)

// definitionsFile holds the definitions that the per-kind files reference.
const definitionsFile = "_definitions.json"

func main() { os.Exit(run(os.Args[1:], os.Stderr)) }

// run returns the process exit code.
func run(args []string, stderr io.Writer) int {
	flags := flag.NewFlagSet("kubeschema", flag.ContinueOnError)
	flags.SetOutput(stderr)
	swagger := flags.String("swagger", "", "path to the Kubernetes OpenAPI document")
	out := flags.String("o", "", "output directory")
	if err := flags.Parse(args); err != nil {
		return cli.Report(stderr, "kubeschema", cli.Usage(err))
	}
	return cli.Report(stderr, "kubeschema", write(*swagger, *out, flags.Args()))
}

// definition is a decoded JSON schema.
type definition = map[string]any

func write(swagger, out string, kinds []string) error {
	text, err := os.ReadFile(filepath.Clean(swagger))
	if err != nil {
		return err
	}
	files, err := schemas(text, kinds)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil { //nolint:gosec // part of the repository
		return err
	}
	for name, schema := range files {
		text, err := json.MarshalIndent(schema, "", " ")
		if err != nil {
			return err
		}
		//nolint:gosec // part of the repository
		if err := os.WriteFile(filepath.Join(out, name), append(text, '\n'), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// schemas returns definitionsFile and one schema per kind and version, keyed by the file names that
// kubeconform expects.
func schemas(swagger []byte, kinds []string) (map[string]definition, error) {
	var document struct {
		Definitions map[string]definition `json:"definitions"`
	}
	if err := json.Unmarshal(swagger, &document); err != nil {
		return nil, fmt.Errorf("read the OpenAPI document: %w", err)
	}
	files := map[string]definition{}
	kept := map[string]any{}
	missing := slices.Clone(kinds)
	var roots []string
	for name, d := range document.Definitions {
		for _, g := range list(d["x-kubernetes-group-version-kind"]) {
			gvk, _ := g.(map[string]any)
			kind, _ := gvk["kind"].(string)
			if !slices.Contains(kinds, kind) {
				continue
			}
			missing = slices.DeleteFunc(missing, func(m string) bool { return m == kind })
			group, _ := gvk["group"].(string)
			version, _ := gvk["version"].(string)
			file := []string{kind}
			if group, _, _ = strings.Cut(group, "."); group != "" {
				file = append(file, group)
			}
			files[strings.ToLower(strings.Join(append(file, version), "-"))+".json"] = definition{
				"$ref": definitionsFile + "#/definitions/" + name,
			}
			roots = append(roots, name)
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("kinds not found in the OpenAPI document: %s", strings.Join(missing, ", "))
	}
	// This comes last, because collect also removes the kind from each referenced definition.
	for _, name := range roots {
		collect(kept, document.Definitions, name)
	}
	files[definitionsFile] = definition{"definitions": kept}
	return files, nil
}

// collect adds strict versions of the named definition and its transitive references to kept.
func collect(kept map[string]any, all map[string]definition, name string) {
	if kept[name] != nil {
		return
	}
	d := all[name]
	kept[name] = d
	delete(d, "x-kubernetes-group-version-kind")
	switch {
	case d["format"] == "int-or-string":
		delete(d, "type")
		d["oneOf"] = []any{definition{"type": "string"}, definition{"type": "integer"}}
	case strings.HasSuffix(name, ".resource.Quantity"):
		delete(d, "type")
		d["oneOf"] = []any{definition{"type": "string"}, definition{"type": "number"}}
	}
	properties, _ := d["properties"].(map[string]any)
	if properties != nil && d["additionalProperties"] == nil {
		d["additionalProperties"] = false
	}
	for _, p := range properties {
		stripAnnotations(p)
	}
	stripAnnotations(d)
	for _, reference := range references(d) {
		collect(kept, all, reference)
	}
}

// stripAnnotations removes the fields that do not affect validation.
func stripAnnotations(v any) {
	if d, ok := v.(map[string]any); ok {
		delete(d, "description")
		for key := range d {
			if strings.HasPrefix(key, "x-kubernetes-") {
				delete(d, key)
			}
		}
	}
}

// references returns the names of the definitions that v refers to.
func references(v any) (names []string) {
	switch v := v.(type) {
	case map[string]any:
		if reference, ok := v["$ref"].(string); ok {
			names = append(names, strings.TrimPrefix(reference, "#/definitions/"))
		}
		for _, inner := range v {
			names = append(names, references(inner)...)
		}
	case []any:
		for _, inner := range v {
			names = append(names, references(inner)...)
		}
	}
	return names
}

func list(v any) []any {
	l, _ := v.([]any)
	return l
}
