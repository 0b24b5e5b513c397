package codecheck

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// actionLiteral matches a string with the form of an action, whose verb is in the past tense.
var actionLiteral = regexp.MustCompile(`"([a-z_]+\.[a-z_]*(?:ed|set|left|kept|sent|drawn|hidden|_in|_out|_over))"`)

// An action that bypasses package audit would have no decision about the journal, and a restore could undo it.
func TestAuditActions_AreDeclared(t *testing.T) {
	root := os.DirFS(repo.Root(t))
	found := 0
	for _, dir := range []string{"pkg", "services"} {
		require.NoError(t, fs.WalkDir(root, dir, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "node_modules", strings.HasSuffix(name, "importer/buzz"): // that names Buzz's columns
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
				return nil
			}
			source, err := fs.ReadFile(root, name)
			if !strings.Contains(strings.ToLower(string(source)), "audit") {
				return err
			}
			for _, match := range actionLiteral.FindAllStringSubmatch(string(source), -1) {
				if !slices.ContainsFunc(schema.Tables(), func(table schema.Table) bool { return table.Name == match[1] }) {
					require.Contains(t, audit.Actions(), audit.Action(match[1]), "%s: declare it in pkg/model/audit", name)
					found++
				}
			}
			return err
		}))
	}
	require.Greater(t, found, len(audit.Actions())*9/10)
}
