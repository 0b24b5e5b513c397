package migrations_test

import (
	"flag"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrations"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

var update = flag.Bool("update", false, "write the golden file")

const golden = "schema.golden.sql"

const goldenHead = `-- The schema after all migrations, from pg_dump --schema-only. Do not edit.
-- Regenerate with: go test ./pkg/platform/postgres/migrations -update (through tools/pgtmp)

`

func TestSchema_MatchesGoldenFile(t *testing.T) {
	t.Parallel()
	version := selectTexts(t, `SELECT (current_setting('server_version_num')::int / 10000)::text`)[0]
	if version != strconv.Itoa(pgtest.ChartMajor) {
		require.False(t, *update, "put Postgres %d first on the PATH to update the golden file", pgtest.ChartMajor)
		t.Skipf("the golden file is from Postgres %d, and %s prints views differently", pgtest.ChartMajor, version)
	}
	got := goldenHead + dump(t, pgtest.URL(t))
	if *update {
		require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "if the change is intended, run the test with -update")
}

// dump returns the schema without version-specific or machine-specific lines.
func dump(t *testing.T, url string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), pgtest.Program(t, "pg_dump"), "--schema-only", "--no-owner",
		"--dbname", url).Output()
	require.NoError(t, err)
	var b strings.Builder
	blank := true
	for line := range strings.Lines(string(out)) {
		switch {
		case strings.HasPrefix(line, "--"), strings.HasPrefix(line, "SET "),
			strings.HasPrefix(line, "SELECT pg_catalog.set_config"),
			strings.HasPrefix(line, `\`): // \restrict contains a random key
			continue
		case strings.TrimSpace(line) == "":
			if !blank {
				b.WriteString("\n")
			}
			blank = true
		default:
			b.WriteString(line)
			blank = false
		}
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

func TestMigrations_AreEmbedded(t *testing.T) {
	t.Parallel()
	hash, err := migrations.Hash()
	require.NoError(t, err)
	require.Len(t, hash, 16)
	latest, err := migrations.Latest()
	require.NoError(t, err)
	require.GreaterOrEqual(t, latest, int64(113))
	require.NoError(t, fstest.TestFS(migrations.FS(), "00101_roles.sql"))
}
