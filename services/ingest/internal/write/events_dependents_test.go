package write_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestSweepExpired_ErasesEditsOfRemovedMessages(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("c")
	end := time.Now().Add(time.Hour)
	deleted, expiring := f.Chat("alice", "c", "deleted"), f.Chat("alice", "c", "expiring", storetest.Expiration(end))
	edit := nostrtest.Kind(nostr.KindMessageEdit)
	f.MustAccept(deleted, expiring,
		f.Chat("alice", "c", "new", edit, storetest.E(deleted)), f.Chat("alice", "c", "new", edit, storetest.E(expiring)),
		f.ValidatedEvent("alice", storetest.Deletion(storetest.E(deleted))...))
	editsAfterSweep := func(now time.Time) int {
		_, err := f.Events.SweepExpired(t.Context(), clock.Assume(now), 10)
		require.NoError(t, err)
		return f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 40003`)
	}
	require.Equal(t, 1, editsAfterSweep(time.Now()))
	require.Zero(t, editsAfterSweep(end))
}
