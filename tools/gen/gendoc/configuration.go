package main

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/apiary"
)

//go:embed configuration.md.tmpl
var configurationTemplate string

type program struct {
	name     string
	settings []config.Setting
}

// entry is one setting in the reference.
type entry struct {
	config.Setting
	// Programs lists the programs that accept the setting.
	Programs []string `json:"programs"`
	// Overrides holds the defaults that differ from Default, by program.
	Overrides map[string]string `json:"overrides,omitempty"`
}

// describePrograms collects the settings of each service in alphabetical order, and then of the
// all-in-one. The programs run with an empty environment, so the result is reproducible.
func describePrograms(ctx context.Context, bin string) ([]program, error) {
	var commands [][]string
	for _, d := range apiary.Services(&apiary.Config{}) {
		commands = append(commands, []string{d.Name, "--print-reference"})
	}
	slices.SortFunc(commands, slices.Compare)
	var programs []program
	for _, args := range append(commands, []string{"apiary", "config", "reference"}) {
		p := program{name: args[0]}
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, filepath.Join(bin, p.name), args[1:]...) //nolint:gosec // our own binaries
		cmd.Env = []string{}
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err == nil {
			err = json.Unmarshal(out, &p.settings)
		}
		if err != nil {
			return nil, fmt.Errorf("read settings of %s (run make build first): %w %s", p.name, err, stderr.Bytes())
		}
		programs = append(programs, p)
	}
	return programs, nil
}

// merge returns one entry per setting, sorted by name.
func merge(programs []program) []*entry {
	var entries []*entry
	byName := map[string]*entry{}
	for _, p := range programs {
		for _, s := range p.settings {
			e := byName[s.Name]
			if e == nil {
				e = &entry{Setting: s, Overrides: map[string]string{}}
				byName[s.Name] = e
				entries = append(entries, e)
			}
			e.Programs = append(e.Programs, p.name)
			if s.Default != e.Default {
				e.Overrides[p.name] = s.Default
			}
		}
	}
	slices.SortFunc(entries, func(a, b *entry) int { return strings.Compare(a.Name, b.Name) })
	return entries
}

// configurationFiles returns configuration.md for readers and settings.json for tools, by name.
func configurationFiles(entries []*entry, programCount int) (map[string][]byte, error) {
	groups := map[string][]*entry{}
	for _, e := range entries {
		group := cmp.Or(e.Group, "General")
		groups[group] = append(groups[group], e)
	}
	t, err := template.New("page").Funcs(template.FuncMap{
		"cell": strings.NewReplacer("|", `\|`).Replace,
		"programs": func(names []string) string {
			if len(names) == programCount {
				return "all"
			}
			return strings.Join(names, ", ")
		},
	}).Parse(configurationTemplate)
	if err != nil {
		return nil, err
	}
	var page bytes.Buffer
	if err := t.Execute(&page, groups); err != nil {
		return nil, err
	}
	index, err := json.MarshalIndent(entries, "", "  ")
	return map[string][]byte{"configuration.md": page.Bytes(), "settings.json": append(index, '\n')}, err
}
