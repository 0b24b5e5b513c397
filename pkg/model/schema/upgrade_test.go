package schema_test

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/local"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

var release = flag.Bool("release", false, "record the current schema as that of the latest release")

// These files have a new database of the oldest release that can be upgraded, and of the latest release.
const (
	baselineFile = "testdata/baseline.sql"
	releasedFile = "testdata/released.sql"
)

const releasedHead = `-- A new database of the latest release, from pg_dump. Do not edit.
-- To replace it at a release, see .github/CONTRIBUTING.md.

`

// It fails if a change reaches only new databases: an edit to the baseline or to a released migration, or a
// definition or grant that is deleted without a DROP or a REVOKE.
func TestUpgrade_GivesTheSchemaOfANewDatabase(t *testing.T) {
	if *release {
		recordRelease(t)
	}
	t.Parallel()
	// Loading a dump removes some parentheses, so both sides must have been through one.
	normalize := func(url string) string { return dump(t, load(t, dump(t, url, "--schema-only")), "--schema-only") }
	want := normalize(pgtest.URL(t))
	for _, file := range []string{baselineFile, releasedFile} {
		upgraded := recordedDatabase(t, file)
		require.NoError(t, postgres.Migrate(t.Context(), upgraded), file)
		require.Equal(t, want, normalize(upgraded), file)
	}
}

// recordRelease rewrites releasedFile. A dump loads into later major versions, but not always into earlier ones,
// so it must come from the oldest supported version.
func recordRelease(t *testing.T) {
	t.Helper()
	installed, err := local.Find(t.Context())
	require.NoError(t, err)
	require.Equal(t, local.MinMajor, installed[0].Major,
		"put the bin directory of PostgreSQL %d first on the PATH", local.MinMajor)
	require.NoError(t, os.WriteFile(releasedFile, []byte(releasedHead+dump(t, pgtest.URL(t), "--inserts")), 0o644))
}

func TestUpgrade_WaitsForTheRepairsOfTheBaseline(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t)
	conn := connect(t, url)
	run := func(sql string) {
		_, err := conn.Exec(t.Context(), sql)
		require.NoError(t, err, sql)
	}
	run(`
INSERT INTO ingest.communities (archived_at) VALUES (now());
INSERT INTO ingest.community_hosts VALUES ('old.example', 1);
INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
    imported, id, pubkey, tag_keys, body)
VALUES (1, 1, 1, 0, 0, now(), 0, 0, false, false, 'profile', sha256('ann'), NULL, '{}'),
    (1, 2, 2, 0, 0, now(), 30617, 0, false, false, 'repository', sha256('ann'),
        ARRAY[ingest.index_key(1, '$', 'hall')], '{"tags":[["buzz-channel","hall"]]}'),
    (1, 3, 3, 0, 0, now(), 30617, 0, false, false, 'untagged', sha256('ann'), NULL, '{"tags":[]}');
INSERT INTO ingest.addresses VALUES (1, 0, sha256('ann'), '', 0, 'profile');
INSERT INTO ingest.people (community_id, pubkey, name) VALUES (1, sha256('ann'), 'Ann'), (1, sha256('new'), 'Bob');
INSERT INTO ingest.archived_identities (community_id, pubkey, replaced_by) VALUES (1, sha256('lost'), sha256('new'));
INSERT INTO ingest.names VALUES (1, sha256('ann'), false, 'Ann'), (1, sha256('ann'), true, 'Ann')`)
	require.NoError(t, postgres.CheckRepaired(t.Context(), conn, nil))
	for _, unrepair := range []string{
		`DELETE FROM ingest.names WHERE from_provider`,
		`DELETE FROM ingest.names WHERE NOT from_provider`,
		`UPDATE ingest.events SET tag_keys = NULL`,
	} {
		run("BEGIN; " + unrepair)
		require.ErrorIs(t, postgres.CheckRepaired(t.Context(), conn, nil), postgres.ErrUnrepaired, unrepair)
		run("ROLLBACK")
	}

	run(`DELETE FROM ingest.names; DELETE FROM public.apiary_migrations WHERE version_id > 194`)
	err := postgres.Migrate(t.Context(), url)
	require.ErrorIs(t, err, postgres.ErrUnrepaired)
	require.ErrorContains(t, err, "in old.example; run Apiary 0.3.0")
}

// recordedDatabase returns the URL of a database with the contents of baselineFile or releasedFile.
func recordedDatabase(t *testing.T, file string) string {
	t.Helper()
	pgtest.URL(t) // creates the roles
	script, err := os.ReadFile(file)
	require.NoError(t, err)
	return load(t, string(script))
}

func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(t.Context()) })
	return conn
}

// load returns the URL of a new database with the contents of a dump.
func load(t *testing.T, script string) string {
	t.Helper()
	url := pgtest.Empty(t)
	_, err := connect(t, url).Exec(t.Context(), "SET check_function_bodies = off;\n"+script)
	require.NoError(t, err)
	return url
}

// dump returns the output of pg_dump without the lines that depend on the version, the build or the machine.
func dump(t *testing.T, url, option string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), pgtest.Program(t, "pg_dump"), option, "--no-owner",
		"--dbname", url).Output()
	require.NoError(t, err)
	var b strings.Builder
	blank := true
	for line := range strings.Lines(string(out)) {
		switch {
		case strings.HasPrefix(line, "--"), strings.HasPrefix(line, "SET "),
			strings.HasPrefix(line, "SELECT pg_catalog.set_config"),
			strings.Contains(line, " SET COMPRESSION "), // a build may lack lz4
			strings.HasPrefix(line, `\`):                // \restrict contains a random key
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
