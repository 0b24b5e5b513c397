package schema_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/migrate"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/pkg/testkit/released"
)

// It fails if a change reaches only new databases: an edit to the baseline or to a released migration, or a
// definition or grant that is deleted without a DROP or a REVOKE.
func TestUpgrade_GivesTheSchemaOfANewDatabase(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	want := schemaOf(t, pgtest.URL(t))
	for _, version := range released.Versions() {
		t.Run(version, func(t *testing.T) {
			url := released.UsedDatabase(t, version)
			require.NoError(t, migrate.Up(t.Context(), url))
			require.Equal(t, want, schemaOf(t, url),
				`a new database (expected) differs from an upgraded one; see "Change the schema" in services/docs/extending.md`)
		})
	}
}

func TestUpgrade_BuildsTheIndexesThatTheOldestReleaseLeftUnfinished(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url := released.NewDatabase(t, "0.6.0")
	_, err := connect(t, url).Exec(t.Context(), usedRelay+`;
ALTER INDEX ingest.event_tags_kind RENAME TO event_tags_kind_unfinished;
DROP INDEX ingest.events_author_kind, ingest.events_channel_author, ingest.events_outside, search.documents_profiles,
    search.documents_segments`)
	require.NoError(t, err)
	require.NoError(t, migrate.Up(t.Context(), url))
	require.Equal(t, schemaOf(t, pgtest.URL(t)), schemaOf(t, url))
}

// Each run ends after one migration, so the next one starts from every version in turn.
func TestUpgrade_ContinuesAfterEveryMigration(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url := released.NewDatabase(t, "0.6.0")
	conn := connect(t, url)
	pending, err := migrate.List(t.Context(), url)
	require.NoError(t, err)
	for _, m := range pending {
		if m.Version <= schema.OldestVersion {
			continue
		}
		_, err := conn.Exec(t.Context(), fmt.Sprintf(`
ALTER TABLE public.apiary_migrations DROP CONSTRAINT IF EXISTS stop, ADD CONSTRAINT stop CHECK (version_id < %d)`,
			m.Version))
		require.NoError(t, err)
		require.ErrorContains(t, migrate.Up(t.Context(), url), `violates check constraint "stop"`, m.Name)
	}
	_, err = conn.Exec(t.Context(), `ALTER TABLE public.apiary_migrations DROP CONSTRAINT stop`)
	require.NoError(t, err)
	require.NoError(t, migrate.Up(t.Context(), url))
	require.Equal(t, schemaOf(t, pgtest.URL(t)), schemaOf(t, url))
}

// usedRelay adds a community. Search has read its first two events.
const usedRelay = `
INSERT INTO ingest.communities (name, declared) VALUES ('Old', '{name,forbid_vanishing}');
INSERT INTO ingest.community_hosts VALUES ('old.example', 1);
INSERT INTO ingest.channels (community_id, h, created_by, widened_at) VALUES (1, 'hall', sha256('ann'), now());
INSERT INTO ingest.people (community_id, pubkey, name, appointed) VALUES (1, sha256('ann'), 'Ann', true);
INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, kind, size, in_thread,
    imported, id, pubkey, body)
VALUES (1, 1, 1, 0, 0, now(), 44201, 0, false, false, 'record', sha256('relay'),
        convert_to('{"content":"{\"title\":\"grep ,\\\"output\\\":\\\" log\"}"}', 'UTF8')),
    (1, 2, 2, 0, 0, now(), 40100, 0, false, false, 'indexed', sha256('ann'), '{}'),
    (1, 3, 3, 0, 0, now(), 40100, 0, false, false, 'new', sha256('ann'), '{}');
UPDATE commitlog.cursors SET seq = 2 WHERE consumer = 'search';
INSERT INTO search.documents (community_id, ord, seq, kind, author, words) VALUES (1, 2, 2, 40100, 0, 'plan');
SET session_replication_role = replica; -- the run needs no workflow
INSERT INTO workflow.runs (id, community_id, definition, version, trigger)
VALUES (gen_random_uuid(), 1, gen_random_uuid(), '', '{"text":"\u0000","inputs":{"a":"","posted_for":"x"}}');
RESET session_replication_role`

func TestUpgrade_KeepsTheData(t *testing.T) {
	t.Parallel()
	url := released.NewDatabase(t, "0.6.0")
	conn := connect(t, url)
	_, err := conn.Exec(t.Context(), usedRelay)
	require.NoError(t, err)
	// These statements name each table's columns, so they read the same after the upgrade has added more.
	queries := collect(t, conn, pgx.RowTo[string], `
SELECT format('SELECT ROW(%s)::text FROM %I.%I ORDER BY 1', string_agg(quote_ident(column_name), ', '),
    table_schema, table_name)
FROM information_schema.columns
WHERE table_schema || '.' || table_name IN ('ingest.communities', 'ingest.community_hosts', 'ingest.channels',
    'ingest.people', 'ingest.events', 'commitlog.heads', 'search.documents', 'workflow.runs')
GROUP BY table_schema, table_name`)
	before := map[string][]string{}
	for _, query := range queries {
		before[query] = collect(t, conn, pgx.RowTo[string], query)
		require.NotEmpty(t, before[query], query)
	}

	require.NoError(t, migrate.Up(t.Context(), url))
	require.NoError(t, migrate.CheckSchema(t.Context(), conn))
	for query, want := range before {
		require.Equal(t, want, collect(t, conn, pgx.RowTo[string], query), query)
	}
}

func TestUpgrade_StartsThePeriodOfOldBans(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url := released.NewDatabase(t, "0.7.0")
	conn := connect(t, url)
	_, err := conn.Exec(t.Context(), usedRelay+`;
INSERT INTO ingest.banned_pubkeys (community_id, pubkey, reason, decided_by, decided_at)
VALUES (1, sha256('ann'), '', sha256('bob'), now() - interval '1 year')`)
	require.NoError(t, err)
	require.NoError(t, migrate.Up(t.Context(), url))
	require.Equal(t, []bool{true}, collect(t, conn, pgx.RowTo[bool],
		`SELECT kept_since > now() - interval '1 day' FROM ingest.banned_pubkeys`))
}

func TestUpgrade_RebuildsTheSearchIndexesOfAnOlderUnicode(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url := released.NewDatabase(t, "0.10.0")
	conn := connect(t, url)
	_, err := conn.Exec(t.Context(), `
INSERT INTO ingest.communities (name, archived_at, deleting_at)
VALUES ('Indexed', NULL, NULL), ('Half rebuilt', NULL, NULL), ('Archived', now(), NULL), ('Deleted', now(), now());
INSERT INTO search.rebuilds SELECT id, 1000, 250 FROM ingest.communities WHERE name = 'Half rebuilt'`)
	require.NoError(t, err)
	require.NoError(t, migrate.Up(t.Context(), url))
	require.ElementsMatch(t, []string{"Indexed", "Half rebuilt", "Archived"}, collect(t, conn, pgx.RowTo[string], `
SELECT c.name FROM search.rebuilds r JOIN ingest.communities c ON c.id = r.community_id
WHERE r.ord > 1000 AND r.scanned = 0`))
}

func TestUpgrade_PlacesThreads(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url := released.NewDatabase(t, "0.6.0")
	conn := connect(t, url)
	_, err := conn.Exec(t.Context(), `
INSERT INTO ingest.communities DEFAULT VALUES;
CREATE TEMP TABLE sent (seq, id, root, created_at) AS
VALUES (1, 'kept'::bytea, NULL::bytea, 10), (3, 'a', 'kept', 30), (4, 'b', 'gone', 40), (5, 'late', 'gone', 0);
INSERT INTO ingest.events (community_id, seq, ord, author_key, created_at, committed_at, channel_id, kind, size,
    in_thread, imported, id, pubkey, body)
SELECT 1, seq, 0, 0, created_at, to_timestamp(seq * 10), 7, 9, 0, root IS NOT NULL, false, id, '', '' FROM sent;
INSERT INTO ingest.replies SELECT 1, id, root, root, 1, false, '', created_at FROM sent WHERE root IS NOT NULL;
INSERT INTO ingest.reply_counts SELECT 1, root_id, count(*), count(*), 0 FROM ingest.replies GROUP BY root_id`)
	require.NoError(t, err)
	require.NoError(t, migrate.Up(t.Context(), url))
	require.ElementsMatch(t, []string{"kept 7 10 1", "gone 7 40 -4", "a 30 3", "b 40 4", "late 50 5"},
		collect(t, conn, pgx.RowTo[string], `
SELECT concat_ws(' ', encode(id, 'escape'), channel_id, arrived_at, seq) FROM ingest.reply_counts
UNION ALL SELECT concat_ws(' ', encode(id, 'escape'), arrived_at, seq) FROM ingest.replies`))
}

func TestUpgrade_RefusesWithoutAChange(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	url := released.NewDatabase(t, "0.6.0")
	conn := connect(t, url)
	_, err := conn.Exec(t.Context(), usedRelay)
	require.NoError(t, err)
	markOldest := func(applied bool) string {
		return fmt.Sprintf(`UPDATE public.apiary_migrations SET is_applied = %t WHERE version_id = %d`,
			applied, schema.OldestVersion)
	}
	for _, c := range []struct{ cause, remedy, want string }{
		{markOldest(false), markOldest(true), "from before Apiary 0.6.0 (commit a286d09b)"},
		// The second name is that of a new replica, which waits for the migration.
		{`SET application_name = apiary_media`, `SET application_name = 'apiary-media'`, "are connected (apiary_media)"},
	} {
		_, err := conn.Exec(t.Context(), c.cause)
		require.NoError(t, err)
		before := dump(t, url, "--inserts")
		var refusal migrate.RefusalError
		require.ErrorAs(t, migrate.Up(t.Context(), url), &refusal)
		require.ErrorContains(t, refusal, c.want)
		require.Equal(t, before, dump(t, url, "--inserts"))
		_, err = conn.Exec(t.Context(), c.remedy)
		require.NoError(t, err)
	}
	require.NoError(t, migrate.Up(t.Context(), url))
}

// schemaOf returns a dump of the schema. Loading a dump removes some parentheses, so it does that first.
func schemaOf(t *testing.T, url string) string {
	t.Helper()
	return dump(t, released.Load(t, dump(t, url, "--schema-only")), "--schema-only")
}

func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(t.Context()) })
	return conn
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
