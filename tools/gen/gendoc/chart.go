package main

import (
	"os"
	"path/filepath"
)

// chartFiles returns the generated files of the chart in the directory chart, by relative path. The
// schema allows only known settings under each component's config, so Helm rejects a misspelled
// setting before installing anything.
func chartFiles(chart string, known settings) (map[string][]byte, error) {
	values, err := readValues(filepath.Join(chart, "values.yaml"))
	if err != nil {
		return nil, err
	}
	schema, err := schemaOf(values, known)
	if err != nil {
		return nil, err
	}
	tmpl, err := os.ReadFile(filepath.Join(filepath.Clean(chart), "README.md.tmpl"))
	if err != nil {
		return nil, err
	}
	page, err := readme(string(tmpl), values)
	if err != nil {
		return nil, err
	}
	files, err := dashboards()
	if err != nil {
		return nil, err
	}
	files["values.schema.json"] = schema
	files["README.md"] = page
	return files, nil
}
