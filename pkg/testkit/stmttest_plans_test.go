package testkit_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/stmttest"
)

// rivals is a table whose indexes have no predicates.
const rivals = `
CREATE SCHEMA s;
CREATE TABLE s.rooms (community_id bigint, id bigint, name text, size bigint, PRIMARY KEY (community_id, id));
CREATE UNIQUE INDEX rooms_name ON s.rooms (community_id, name);
CREATE TABLE s.seats (community_id bigint, id bigint, PRIMARY KEY (community_id, id))`

// migrated returns the URL of a database in which schema has run.
func migrated(t *testing.T, schema string) string {
	t.Helper()
	url := pgtest.Empty(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), schema)
	require.NoError(t, err)
	return url
}

func TestCheckPlans_ReportsMistakes(t *testing.T) {
	t.Parallel()
	url := migrated(t, rivals)
	const seats = `SELECT FROM s.seats WHERE community_id = $1`
	report := strings.Join(stmttest.CheckPlans(t, url, []*stmt.Declaration{
		{Source: "correct", SQL: seats + ` AND id = $2`},
		{Source: "correct", SQL: seats, Uses: []string{"seats_pkey"}},
		{Source: "range", SQL: seats},
		{Source: "filter", SQL: seats + ` AND ($2 = 0 OR id = $2)`, Uses: []string{"seats_pkey"}},
		{Source: "table", SQL: `SELECT FROM s.rooms WHERE size = $1`},
		{Source: "stale", SQL: `SELECT`, Uses: []string{"seats_pkey"}},
	}, 30), "\n")
	require.NotContains(t, report, "correct")
	require.Contains(t, report, "lookup by s.rooms_pkey: reads rooms_name")
	require.Contains(t, report, "range: reads seats_pkey as seats by (community_id), which it does not declare")
	require.Contains(t, report, "filter: reads seats_pkey as seats by (community_id), without id")
	require.Contains(t, report, "table: reads all of rooms")
	require.Contains(t, report, "stale: does not read seats_pkey")
}

func TestCheckPlans_RequiresTheCommunity(t *testing.T) {
	t.Parallel()
	url := migrated(t, `CREATE SCHEMA s;
CREATE TABLE s.bots (community_id bigint, owner bigint);
CREATE INDEX bots_owner ON s.bots (owner)`)
	const byOwner = `SELECT FROM s.bots WHERE owner = $1`
	uses := []string{"bots_owner"}
	bots := []string{"bots"}
	report := strings.Join(stmttest.CheckPlans(t, url, []*stmt.Declaration{
		{Source: "correct", SQL: byOwner + ` AND community_id = $2`, Uses: uses},
		{Source: "correct", SQL: byOwner, Uses: uses, CrossesCommunities: bots},
		{Source: "unbound", SQL: byOwner, Uses: uses},
		{Source: "others", SQL: byOwner + ` AND community_id <> $2`, Uses: uses},
		{Source: "stale", SQL: byOwner + ` AND community_id = $2`, Uses: uses, CrossesCommunities: bots},
	}, 30), "\n")
	require.NotContains(t, report, "correct")
	require.Contains(t, report, "unbound: reads bots as bots in every community")
	require.Contains(t, report, "others: reads bots as bots in every community")
	require.Contains(t, report, "stale: does not cross communities in bots")
}

// lookups has a lookup function that Postgres can inline, and one that it cannot.
const lookups = `
CREATE SCHEMA s;
CREATE TABLE s.seats (community_id bigint, id bigint, PRIMARY KEY (community_id, id));
CREATE FUNCTION s.seats_by_id(bigint, bigint) RETURNS SETOF s.seats LANGUAGE sql STABLE
AS 'SELECT * FROM s.seats WHERE community_id = $1 AND id = $2 OFFSET 0';
CREATE FUNCTION s.strict_seats_by_id(bigint, bigint) RETURNS SETOF s.seats LANGUAGE sql STABLE STRICT
AS 'SELECT * FROM s.seats WHERE community_id = $1 AND id = $2 OFFSET 0'`

func TestCheckPlans_RejectsALookupThatIsNotInlined(t *testing.T) {
	t.Parallel()
	var problems []string
	for _, line := range stmttest.CheckPlans(t, migrated(t, lookups), []*stmt.Declaration{
		{Source: "joined", SQL: `SELECT FROM unnest($2::bigint[]) AS q (id) CROSS JOIN s.seats_by_id($1, q.id)`},
		{Source: "ordinality", SQL: `SELECT FROM s.seats_by_id($1, $2) WITH ORDINALITY`},
		{Source: "select list", SQL: `SELECT s.seats_by_id($1, $2)`},
		{Source: "strict", SQL: `SELECT EXISTS (SELECT FROM s.strict_seats_by_id($1, $2))`},
		{Source: "subquery", SQL: `SELECT FROM s.seats_by_id($1, (SELECT $2::bigint))`},
	}, 30) {
		problem, _, _ := strings.Cut(line, " [")
		problems = append(problems, problem)
	}
	require.Equal(t, []string{
		"ordinality: does not inline s.seats_by_id",
		"select list: does not inline s.seats_by_id",
		"strict: does not inline s.strict_seats_by_id",
		"subquery: does not inline s.seats_by_id",
	}, problems)
}
