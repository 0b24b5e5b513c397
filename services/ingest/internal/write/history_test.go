package write_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

func TestAnnounceChanges_CoalescesASweep(t *testing.T) {
	t.Parallel()
	f := storetest.New(t).WithKey()
	f.CreateChannel("swept")
	f.CreateChannel("quiet")
	end := time.Now().Add(time.Hour)
	for _, text := range []string{"one", "two", "three"} {
		f.MustAccept(f.Chat("alice", "swept", text, storetest.Expiration(end)))
	}
	var notices []nostr.Tags
	f.OnPublish(func(p events.Published) {
		for _, envelope := range storetest.Envelopes(p) {
			ev, err := wire.DecodeEvent(envelope.GetRaw(), wire.Limits{})
			require.NoError(t, err)
			notices = append(notices, ev.Tags)
		}
	})
	eraseOne := func() {
		n, err := f.Events.SweepExpired(t.Context(), clock.Assume(end), 1)
		require.NoError(t, err)
		require.Equal(t, 1, n)
	}
	announce := func() bool {
		more, err := f.Events.AnnounceChanges(t.Context())
		require.NoError(t, err)
		return more
	}
	setAnnouncedAt := func(value string) {
		_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.channels SET history_announced_at = `+value)
		require.NoError(t, err)
	}

	eraseOne()
	eraseOne()
	announce()
	require.Equal(t, []nostr.Tags{{{"h", "swept"}, {"cause", "removed"}}}, notices)
	require.False(t, announce())

	eraseOne()
	setAnnouncedAt(`now()`)
	require.True(t, announce(), "the channel waits for its turn")
	require.Len(t, notices, 1)
	setAnnouncedAt(`now() - interval '1 minute'`)
	announce()
	require.Len(t, notices, 2)
	require.Equal(t, 3, f.Count(`SELECT sum(history_version) FROM ingest.channels`))
}

func TestSweepExpired_RaisesNoVersionForTheEditsOfADeletedMessage(t *testing.T) {
	t.Parallel()
	f := storetest.New(t)
	f.CreateChannel("c")
	deleted := f.Chat("alice", "c", "deleted")
	f.MustAccept(deleted, f.Chat("alice", "c", "new", nostrtest.Kind(nostr.KindMessageEdit), storetest.E(deleted)),
		f.ValidatedEvent("alice", storetest.Deletion(storetest.E(deleted))...))
	n, err := f.Events.SweepExpired(t.Context(), clock.Assume(time.Now()), 10)
	require.NoError(t, err)
	require.Equal(t, 1, n)
	require.Zero(t, f.Count(`SELECT sum(history_version) FROM ingest.channels`))
}
