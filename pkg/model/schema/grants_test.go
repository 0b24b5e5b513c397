package schema_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/repo"
)

// services defines the relation of that name. Each service in it has a role and a schema of its own.
const services = `
WITH services AS (
    SELECT nspname::text AS name, oid AS schema, 'apiary_' || nspname AS role FROM pg_namespace
    WHERE to_regrole('apiary_' || nspname) IS NOT NULL
)`

// documented returns the names in backticks in the table under a heading of services/README.md.
// Each is preceded by its row's first n cells.
func documented(t *testing.T, heading string, n int) (entries []string) {
	t.Helper()
	_, text, ok := strings.Cut(string(repo.ReadFile(t, "services/README.md")), "\n## "+heading+"\n")
	require.True(t, ok, "missing section %q", heading)
	text, _, _ = strings.Cut(text, "\n## ")
	quoted := regexp.MustCompile("`([^`]+)`")
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "| ") {
			continue
		}
		cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
		for _, match := range quoted.FindAllStringSubmatch(line, -1) {
			entries = append(entries, strings.Join(cells[:n], " ")+" "+match[1])
		}
	}
	return entries
}

func selectTexts(t *testing.T, query string) []string {
	t.Helper()
	rows, _ := pgtest.New(t).Query(t.Context(), query)
	texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return texts
}

// requireSame is like require.ElementsMatch, but prints only the differences.
func requireSame(t *testing.T, listed, actual []string) {
	t.Helper()
	without := func(list, other []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(other, s) })
	}
	missing := without(actual, listed)
	stale := without(listed, actual)
	require.Zero(t, len(missing)+len(stale), "in services/README.md, add %q and remove %q", missing, stale)
}

func TestREADME_ListsEveryGrantAcrossServices(t *testing.T) {
	t.Parallel()
	// A function counts if it runs with its owner's privileges, or if not everyone may call it.
	requireSame(t, documented(t, "Access across services", 3), selectTexts(t, services+`
SELECT concat_ws(' ', client.name, granted.action, owner.name, granted.object)
FROM services client
JOIN services owner ON owner.name <> client.name
CROSS JOIN LATERAL (
    SELECT c.relname AS object, CASE
        WHEN has_any_column_privilege(client.role, c.oid, 'INSERT, UPDATE')
            OR has_table_privilege(client.role, c.oid, 'DELETE, TRUNCATE') THEN 'writes'
        WHEN has_any_column_privilege(client.role, c.oid, 'SELECT') THEN 'reads' END AS action
    FROM pg_class c WHERE c.relnamespace = owner.schema AND c.relkind IN ('r', 'p', 'v', 'm')
    UNION ALL
    SELECT p.proname, 'calls' FROM pg_proc p
    WHERE p.pronamespace = owner.schema AND (p.prosecdef OR p.proacl IS NOT NULL)
        AND has_function_privilege(client.role, p.oid, 'EXECUTE')
) AS granted
WHERE granted.action IS NOT NULL`))
}

// A view runs with its owner's privileges, so it crosses schemas without a grant.
func TestREADME_ListsEveryViewAcrossServices(t *testing.T) {
	t.Parallel()
	requireSame(t, documented(t, "Views across services", 2), selectTexts(t, services+`
SELECT DISTINCT concat_ws(' ', client.name, owner.name, v.relname)
FROM services client
JOIN pg_class v ON v.relnamespace = client.schema
JOIN pg_rewrite r ON r.ev_class = v.oid
JOIN pg_depend d ON d.classid = 'pg_rewrite'::regclass AND d.objid = r.oid AND d.refclassid = 'pg_class'::regclass
JOIN pg_class source ON source.oid = d.refobjid
JOIN services owner ON owner.schema = source.relnamespace AND owner.name <> client.name`))
}
