package apiary_test

import (
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

var sqlFile = flag.String("sql", "", "write the text of every declared statement to this file")

func TestStatements_AreNamedAfterTheirCode(t *testing.T) {
	t.Parallel()
	root := repo.Root(t)
	var all []byte
	for _, d := range stmt.Declared() {
		text := d.Text()
		name := stmt.NameOf(text[:min(len(text), 1023)]) // what pg_stat_activity keeps
		if strings.Contains(name, "_test.go:") {
			continue
		}
		file, number, _ := strings.Cut(name, ":")
		code, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err, d.Source)
		line, err := strconv.Atoi(number)
		require.NoError(t, err, d.Source)
		require.Regexp(t, `[(=]`, strings.Split(string(code), "\n")[line-1], name)
		all = append(all, text+";\n\n"...)
	}
	if *sqlFile != "" {
		require.NoError(t, os.WriteFile(*sqlFile, all, 0o600))
	}
}
