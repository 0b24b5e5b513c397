package schema_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/model/schema"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// sqlCatalog describes each table as a catalogTable.
const sqlCatalog = relations + `
SELECT (pg_identify_object('pg_class'::regclass, r.oid, 0)).identity,
    ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = r.oid AND attnum > 0 AND NOT attisdropped),
    ARRAY(SELECT confrelid::regclass::text FROM pg_constraint WHERE conrelid = r.oid AND contype = 'f'),
    EXISTS (SELECT FROM pg_trigger WHERE tgrelid = r.oid AND tgname = 'fence'),
    has_table_privilege('apiary_ingest', r.oid, 'DELETE')
FROM relations r WHERE relkind IN ('r', 'p')`

type catalogTable struct {
	Name                  string
	Columns, Parents      []string
	Fenced, IngestDeletes bool
}

func TestTables_MatchTheCatalog(t *testing.T) {
	t.Parallel()
	unlisted := map[string]catalogTable{}
	for _, c := range collect(t, connect(t, pgtest.URL(t)), pgx.RowToStructByPos[catalogTable], sqlCatalog) {
		unlisted[c.Name] = c
	}
	for _, table := range schema.Tables() {
		c, ok := unlisted[table.Name]
		require.True(t, ok, "%s does not exist, or is listed twice", table.Name)
		delete(unlisted, table.Name)
		for _, parent := range c.Parents {
			require.NotContains(t, unlisted, parent, "list %s after %s", table.Name, parent)
		}
		if table.Key != "" {
			require.Contains(t, c.Columns, table.Key, "set the Key of %s", table.Name)
		} else {
			require.NotContains(t, c.Columns, schema.CommunityID, "remove the Key of %s", table.Name)
		}
		require.Subset(t, c.Columns, table.Omit, table.Name)
		require.Subset(t, c.Columns, table.Session, table.Name)
		if table.NoPurge == "" {
			require.True(t, c.IngestDeletes && table.Key == schema.CommunityID,
				"ingest cannot purge %s; delete its rows elsewhere, and say so in NoPurge", table.Name)
		}
		if table.NoBackup == "" {
			require.NotEmpty(t, table.Key+table.Where, "give %s a Where or a NoBackup", table.Name)
			require.Equal(t, table.NoFence == "", c.Fenced,
				"give %s either the trigger commitlog.fence or a NoFence", table.Name)
		}
	}
	require.Empty(t, unlisted, "add each new table to tables.go")
}

// Without one, a table in a publication rejects updates and deletions.
func TestSchema_GivesEveryTableAReplicaIdentity(t *testing.T) {
	t.Parallel()
	require.Empty(t, collect(t, connect(t, pgtest.URL(t)), pgx.RowTo[string], relations+`
SELECT name FROM relations WHERE relkind = 'r' AND relreplident <> 'f' AND pg_get_replica_identity_index(oid) IS NULL`))
}
