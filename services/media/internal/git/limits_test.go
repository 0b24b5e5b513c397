package git_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/objstore"
	"github.com/apiary-relay/apiary/pkg/testkit/gittest"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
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

	f.local.Commit("main", "", 1)
	f.local.Fails("until the weekly repack", "push", r.url, "+main")
	f.repack(r)
	f.local.Git("push", r.url, "+main")
}

func TestRepack_RewritesOnceAWeek(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.local.Commit("main", "", 100)
	leaked := f.local.Commit("leak", "main", 1)
	f.local.Git("push", r.url, "main", "leak", "main:merged")
	pushed := f.collect()
	f.local.Git("push", r.url, ":merged")
	f.maintainAfter(r, "1 minute")
	whole := f.collect()
	require.NotEqual(t, pushed, whole)

	f.local.Git("branch", "-D", "leak")
	f.local.Git("push", r.url, ":leak")
	f.maintainAfter(r, "1 minute")
	require.Equal(t, whole, f.collect())

	// The scheduled rewrite must not postpone a merge.
	for range 31 {
		f.local.Commit("main", "main", 1)
		f.local.Git("push", r.url, "main")
	}
	before, err := f.catalog.Totals(t.Context())
	require.NoError(t, err)
	f.maintainAfter(r, "1 minute")
	after, err := f.catalog.Totals(t.Context())
	require.NoError(t, err)
	require.Less(t, after.Bytes, before.Bytes, "the merged pack must not repeat the large one")
	f.maintainAfter(r, "167 hours")
	require.Len(t, f.collect(), 2)
	require.Subset(t, f.collect(), whole)
	f.requireMirrored()

	f.maintainAfter(r, "1 hour")
	require.Len(t, f.collect(), 1)
	gittest.Init(t).Fails("not our ref", "fetch", r.url, leaked)
	f.requireMirrored()
}

func TestRepack_FailsIfAKeptPackIsReplaced(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.local.Commit("main", "", 1)
	f.local.Git("push", f.start().url, "main")
	id := catalog.RepositoryID{Community: 1, Name: "site"}
	snapshot, err := f.catalog.Snapshot(t.Context(), id)
	require.NoError(t, err)
	err = f.catalog.CommitRepack(t.Context(), id, snapshot.Refs, []string{"replaced"}, nil)
	require.ErrorContains(t, err, "another repack")
	require.NoError(t, f.catalog.CommitRepack(t.Context(), id, snapshot.Refs, f.collect(), nil))
	f.requireMirrored()
}

func TestPush_IsRefusedWhileAQuotaIsWaiting(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	f.catalog.CommunityQuota = 1 << 20
	r := f.start()
	f.local.Commit("main", "", 1)
	f.local.Git("push", r.url, "main", "main:topic")
	f.exec(`INSERT INTO media.waiting_objects VALUES ('blobs/1/old', 1, NULL, 1 << 20, media.deletion_time())`)
	f.local.Commit("main", "main", 1)
	f.local.Fails("the community's deleted files", "push", r.url, "main")
	f.local.Git("push", r.url, ":topic")
	f.collect()
	f.local.Git("push", r.url, "main")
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

func TestPush_FailsIfItsReservationWasCollected(t *testing.T) {
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.local.Commit("main", "", 1)
	f.store.beforeNextPut(func() { f.exec(`DELETE FROM media.garbage`) })
	f.local.Fails("the pack expired", "push", r.url, "main")
	require.Empty(t, f.local.Git("ls-remote", r.url))
	f.local.Git("push", r.url, "main")
}

func TestPush_LimitsTheNumberOfPacks(t *testing.T) {
	t.Parallel()
	f := newFixture(t, objstore.Config{})
	r := f.start()
	f.local.Commit("main", "", 1)
	// The packs have no objects, so they must appear after the push has been validated.
	addPacks := func(n int) {
		f.exec(`DELETE FROM media.packs`)
		f.store.beforeNextPut(func() {
			f.exec(`INSERT INTO media.packs SELECT 1, 'site', n, 0, sha256(''), 0 FROM generate_series(1, $1::int) AS n`, n)
		})
	}
	addPacks(1000)
	f.local.Fails("too many recent pushes", "push", r.url, "main")
	addPacks(999)
	f.local.Git("push", r.url, "main")
}
