package testkit_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/stmttest"
)

type pair struct{ A, B int }

// declaration returns the declaration that its argument has just made.
func declaration(any) *stmt.Declaration {
	all := stmt.Declared()
	return all[len(all)-1]
}

var wrongTypes = map[string]*stmt.Declaration{
	"does not exist":           declaration(stmt.Exec0(`SELECT missing`)),
	"has 2 parameters":         declaration(stmt.Exec1[int](`SELECT $1::int, $2::int`)),
	"cannot pass []bool":       declaration(stmt.Exec1[[]bool](`SELECT $1::bigint[]`)),
	"cannot pass string":       declaration(stmt.Exec1[string](`SELECT $1::bytea`)),
	"no exported field for @c": declaration(stmt.Exec[pair](`SELECT @a::int, @b::int, @c::int`)),
	"does not use":             declaration(stmt.Exec[pair](`SELECT @a::int`)),
	"has a numbered one":       declaration(stmt.Exec[pair](`SELECT @a::int, @b::int, $1`)),
	`for column 2, "c"`:        declaration(stmt.Query0[pair](`SELECT 1 AS a, 2 AS c`)),
	"two columns":              declaration(stmt.Query0[pair](`SELECT 1 AS a, 2 AS a`)),
	"into **time.Time":         declaration(stmt.Query0[*time.Time](`SELECT 1`)),
	"into *[]bool":             declaration(stmt.Query0[[]bool](`SELECT ARRAY[1]`)),
}

func TestCheckTypes_ReportsMistakes(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.New(t).Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	for message, d := range wrongTypes {
		require.ErrorContains(t, stmttest.CheckTypes(t.Context(), conn.Conn(), d), message)
		require.Contains(t, d.Source, "types_test.go:")
	}
}
