package migrations_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// Without one, a table in a publication rejects updates and deletions.
func TestSchema_GivesEveryTableAReplicaIdentity(t *testing.T) {
	t.Parallel()
	require.Empty(t, collect(t, connect(t, pgtest.URL(t)), pgx.RowTo[string], relations+`
SELECT name FROM relations WHERE relkind = 'r' AND relreplident <> 'f' AND pg_get_replica_identity_index(oid) IS NULL`))
}

func TestIndexMigration_CanBeRepeatedAfterAFailure(t *testing.T) {
	if testing.Short() {
		t.Skip("applies the migrations to a new database")
	}
	t.Parallel()
	provider, conn := migrateTo(t, 176)
	_, err := conn.Exec(t.Context(), `ALTER INDEX workflow.devices_user RENAME TO hidden`) // the last to be rebuilt
	require.NoError(t, err)
	_, err = provider.UpByOne(t.Context())
	require.ErrorContains(t, err, "devices_user")
	_, err = conn.Exec(t.Context(), `ALTER INDEX workflow.hidden RENAME TO devices_user`)
	require.NoError(t, err)
	_, err = provider.UpByOne(t.Context())
	require.NoError(t, err)
}
