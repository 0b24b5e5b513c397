package modlog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// The log goes when it is old, but what the moderators' list may show stays.
func TestPrune_KeepsRecentAndNewestEntries(t *testing.T) {
	f := storetest.New(t)
	other := f.NewCommunity("two.example", directory.AccessOpen)
	write := func(community int64, n int, age string) {
		_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.moderation_actions (community_id, action, actor, decided_at)
SELECT $1, 'ban', $2, now() - $4::interval FROM generate_series(1, $3)`, community, storetest.Key("owner"), n, age)
		require.NoError(t, err)
	}
	left := func(community int64) int {
		return f.Count(`SELECT count(*) FROM ingest.moderation_actions WHERE community_id = $1`, community)
	}
	write(f.Community, 30, "3 years")
	write(f.Community, tenant.MaxModerationList-10, "2 years")
	write(f.Community, 7, "1 day")
	write(other, 20, "3 years")
	year := time.Now().AddDate(-1, 0, 0)
	forget := func(limit int) int {
		n, err := modlog.Prune(t.Context(), f.Events.DB, year, limit)
		require.NoError(t, err)
		return n
	}
	require.Equal(t, 10, forget(10), "a page")
	require.Equal(t, 17, forget(100))
	require.Zero(t, forget(100))
	require.Equal(t, tenant.MaxModerationList, left(f.Community))
	require.Equal(t, 20, left(other), "they are all that its moderators see")

	write(f.Community, tenant.MaxModerationList+5, "1 day")
	require.Equal(t, tenant.MaxModerationList-7, forget(10_000))
	require.Equal(t, tenant.MaxModerationList+12, left(f.Community), "what is not old stays, however much it is")
}
