package write_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Any member can pin a message any number of times. That must not make it undeletable.
func TestDeletion_ExpiresDependentsInPages(t *testing.T) {
	const page = 100
	f := storetest.New(t)
	f.CreateChannel("c")
	message := f.Chat("alice", "c", "pinned")
	f.MustAccept(message)
	pins := make([]*policy.ValidatedEvent, 2*page+1)
	for i := range pins {
		pins[i] = f.Chat("mallory", "c", strconv.Itoa(i), nostrtest.Kind(nostr.KindMessagePin), storetest.E(message))
	}
	f.Commit(pins...)
	f.MustAccept(f.Chat("alice", "c", "edited", nostrtest.Kind(nostr.KindMessageEdit), storetest.E(message)))
	visible := func(kind nostr.Kind) int {
		return f.Count(`SELECT count(*) FROM ingest.events WHERE kind = $1 AND expires_at IS NULL`, kind)
	}
	f.MustAccept(f.ValidatedEvent("mallory", storetest.Deletion(storetest.E(pins[0]))...))
	require.Equal(t, 2*page, visible(nostr.KindMessagePin), "the message still exists")

	f.MustAccept(f.ValidatedEvent("alice", storetest.Deletion(storetest.E(message))...))
	require.Zero(t, visible(nostr.KindMessageEdit))
	require.Equal(t, page, visible(nostr.KindMessagePin))
	_, err := f.Events.SweepExpired(t.Context(), clock.Assume(time.Unix(nostrtest.Epoch, 0)), 1000)
	require.NoError(t, err)
	require.Zero(t, visible(nostr.KindMessagePin))
}
