package git_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
)

func TestPush_ShrinksRepositoryOverLimit(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.local.Commit("main", "", 10)
	f.local.Commit("kept", "", 1)
	f.local.Git("push", f.start().url, "main", "kept", "main:topic")
	lowered := *f.catalog
	lowered.MaxRepositorySize, lowered.CommunityQuota = 1, 1
	f.catalog = &lowered
	r := f.start()

	f.local.Git("push", r.url, ":topic")
	f.local.Git("push", r.url, "+main~1:main")
	f.local.Commit("main", "", 20)
	f.local.Fails("size limit", "push", r.url, "+main")

	// A concurrent push revives a commit that the first attempt to shrink omits.
	revived := gittest.Clone(t, r.url)
	f.store.beforeNextPut(func() { revived.Git("push", r.url, "main~8:refs/heads/revived") })
	f.local.Commit("main", "", 2)
	f.local.Git("push", r.url, "+main")
	require.Len(t, f.collect(), 1)
	f.local.Git("branch", "revived", revived.Git("rev-parse", "main~8"))
	f.requireMirrored()
}

func TestRepack_BacksOff(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	requireDelay := func(hours int) {
		t.Helper()
		f.exec(`UPDATE media.repositories SET repack_at = now()`)
		_, err := f.catalog.LeaseRepack(t.Context(), time.Hour)
		require.NoError(t, err)
		var delay time.Duration
		require.NoError(t, f.db.QueryRow(t.Context(), `SELECT repack_at - now() FROM media.repositories`).Scan(&delay))
		require.EqualValues(t, hours, delay.Round(time.Hour)/time.Hour)
	}
	for _, hours := range []int{1, 2, 4, 8, 16, 32, 32} {
		requireDelay(hours)
	}
	f.repack(f.start())
	requireDelay(1)
}

func TestCache_SurvivesPanicInDownload(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.local.Commit("main", "", 1)
	f.local.Git("push", f.start().url, "main")
	broken := *f.catalog
	broken.Objects = nil
	f.catalog = &broken
	r := f.start()
	f.local.Fails("503", "fetch", r.url)
	require.Zero(t, r.Cache.Used())
}
