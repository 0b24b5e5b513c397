package write_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
)

func TestPrune_KeepsRecentAndNewestEntries(t *testing.T) {
	f := storetest.New(t)
	other := f.NewCommunity("two.example", api.AccessOpen)
	write := func(community tenant.ID, n int, age string) {
		_, err := f.Admin.Exec(t.Context(), `INSERT INTO ingest.moderation_actions (community_id, action, actor, decided_at)
SELECT $1, 'ban', $2, now() - $4::interval FROM generate_series(1, $3)`, community, storetest.Key("owner"), n, age)
		require.NoError(t, err)
	}
	remaining := func(community tenant.ID) int {
		return f.Count(`SELECT count(*) FROM ingest.moderation_actions WHERE community_id = $1`, community)
	}
	write(f.Community, 30, "3 years")
	write(f.Community, api.MaxModerationLimit-10, "2 years")
	write(f.Community, 7, "1 day")
	write(other, 20, "3 years")
	year := time.Now().AddDate(-1, 0, 0)
	prune := func(limit int) int {
		n, err := modlog.Prune(t.Context(), f.Events.DB, clock.Assume(year), limit)
		require.NoError(t, err)
		return n
	}
	require.Equal(t, 10, prune(10), "one page")
	require.Equal(t, 17, prune(100))
	require.Zero(t, prune(100))
	require.Equal(t, api.MaxModerationLimit, remaining(f.Community))
	require.Equal(t, 20, remaining(other), "the newest entries must be kept regardless of age")

	write(f.Community, api.MaxModerationLimit+5, "1 day")
	require.Equal(t, api.MaxModerationLimit-7, prune(10_000))
	require.Equal(t, api.MaxModerationLimit+12, remaining(f.Community),
		"recent entries must be kept regardless of count")
}
