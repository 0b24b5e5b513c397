package commitlog

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

func TestPurge_FollowsEarlierEntriesAndRepeatsUntilDone(t *testing.T) {
	f := newFixture(t)
	f.exec(`INSERT INTO commitlog.consumers (name) VALUES ('media')`)
	f.commit(1, "earlier")
	want := Purge{Community: 1, PubKey: &nostr.PubKey{1}, Until: 99}
	f.send(want.Queue)

	step := func(done bool, result error) (called bool) {
		f.Purge = func(_ context.Context, got Purge) (bool, error) {
			require.Equal(t, want, got)
			called = true
			return done, result
		}
		for _, id := range f.poll().purges {
			_, err := f.purge(t.Context(), id)
			require.ErrorIs(t, err, result)
		}
		return called
	}
	require.False(t, step(true, nil), "the purge must wait for the cursor")
	f.receive(1, nil)
	f.commit(1, "later")
	require.True(t, step(true, errUnavailable))
	f.exec(`UPDATE commitlog.purges SET available_at = now()`)
	require.True(t, step(false, nil))
	require.True(t, step(true, nil))
	require.Equal(t, 1, f.count("purges"), "media has not finished yet")

	f.Name = "media"
	f.DB = pgtest.NewAs(t, "apiary_media")
	require.True(t, step(true, nil))
	require.Zero(t, f.count("purges"))
}

func TestPurge_OfCommunityLeavesNothingInTheLog(t *testing.T) {
	f := newFixture(t)
	f.commit(1, "bad")
	f.receive(1, func(*Batch) error { panic("bug") })
	f.commit(1, "never read")
	f.audit(1, "community.deleted")
	f.exec(`INSERT INTO commitlog.gaps VALUES ('audit', 1, 1); DELETE FROM ingest.communities WHERE id = 1`)
	f.send(Purge{Community: 1}.Queue)
	require.Empty(t, f.poll().purges, "the purge must wait for the audit records")
	require.Equal(t, []string{"community.deleted"}, f.receive(1, nil))
	require.Len(t, f.poll().purges, 1)
	require.Zero(t, f.count("dead_letters")+f.count("gaps")+f.count("audit_records"))
}

func TestPurge_IsRetriedAfterPanic(t *testing.T) {
	f := newFixture(t)
	f.send(Purge{Community: 7}.Queue)
	var calls atomic.Int32
	f.Purge = func(context.Context, Purge) (bool, error) { panic(calls.Add(1)) }
	f.start()
	require.Eventually(t, func() bool {
		f.exec(`UPDATE commitlog.purges SET available_at = now()`)
		return calls.Load() > 1
	}, time.Minute, 50*time.Millisecond)
}
