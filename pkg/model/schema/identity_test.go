package schema_test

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
