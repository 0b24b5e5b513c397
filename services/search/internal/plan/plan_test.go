package plan_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

func TestAll_StatementsAreValidSQL(t *testing.T) {
	pool := pgtest.NewAs(t, "apiary_search")
	conn, err := pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	all := plan.All()
	require.NotEmpty(t, all)
	named := map[string]bool{}
	for name, sql := range all {
		require.Contains(t, stmt.NameOf(sql), "services/search/internal/plan/")
		require.False(t, named[stmt.NameOf(sql)], "%s shares its name", name)
		named[stmt.NameOf(sql)] = true
		_, err := conn.Conn().PgConn().Prepare(t.Context(), "", sql, nil)
		require.NoError(t, err, "%s\n%s", name, sql)
	}
}
