package stmttest_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	"github.com/apiary-relay/apiary/pkg/testkit/stmttest"
)

func TestCheckPrivileges_RejectsALookupInAnotherRolesTable(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.NewAs(t, "apiary_search").Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	check := func(sql string) error {
		d := &stmt.Declaration{SQL: sql, Params: []reflect.Type{reflect.TypeFor[int64]()}}
		return stmttest.CheckPrivileges(t.Context(), conn.Conn(), d)
	}
	err = check(`SELECT FROM ingest.credentials_by_id($1, 'a')`)
	require.True(t, postgres.IsDenied(err), "got %v", err)
	require.NoError(t, check(`SELECT FROM ingest.channels_by_h($1, 'a')`))
}
