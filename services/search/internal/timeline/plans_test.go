package timeline

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/postgres"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

// A plan that is cached while the tables are empty is still in use when they fill. The behavior of
// the statements is tested end to end.
func TestStatements_UseTheirIndexesOnEmptyTables(t *testing.T) {
	tx, err := pgtest.New(t).Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `ANALYZE`)
	require.NoError(t, err)
	for name, value := range postgres.IndexPlans() {
		_, err = tx.Exec(t.Context(), `SELECT set_config($1, $2, true)`, name, value)
		require.NoError(t, err)
	}
	indexes := func(sql string) map[string]int {
		used := map[string]int{}
		for _, scan := range pgtest.Scans(t, tx, sql) {
			require.NotEqual(t, "Seq Scan", scan.Node, scan.Table)
			switch scan.Table {
			case "events", "event_tags", "replies", "read_positions":
				used[scan.Index]++
			}
		}
		return used
	}
	require.Equal(t, map[string]int{"events_id": 1}, indexes(sqlAnchor))
	require.Equal(t, map[string]int{"events_id": 1}, indexes(sqlIDsBetween))
	for s, sql := range sideStatements {
		want := map[string]int{"events_channel": 2, "events_pkey": 1}
		if s.thread {
			replies := map[string]string{ascending: "replies_root", descending: "replies_newest"}[s.direction]
			want = map[string]int{replies: 2, "events_id": 2, "events_pkey": 1}
		}
		require.Equal(t, want, indexes(sql), s)
	}
	require.Equal(t, map[string]int{
		"events_arrival": 2, "events_author": 1, "events_id": 4, "events_pkey": 3, "event_tags_key": 3,
		"replies_pkey": 1, "replies_root": 2, "replies_newest": 2, "read_positions_pkey": 3, "read_positions_rewound": 1,
	}, indexes(sqlUnread))
}
