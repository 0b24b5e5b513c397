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

func TestCheckPlans_ReportsMistakes(t *testing.T) {
	t.Parallel()
	url := pgtest.Empty(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), rivals)
	require.NoError(t, err)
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
