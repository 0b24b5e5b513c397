package identity_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

func TestConsume_RejectsReplay(t *testing.T) {
	f := storetest.New(t)
	second := f.NewCommunity("two.example", api.AccessOpen)
	at := time.Unix(nostrtest.Epoch, 0)
	for i, community := range []tenant.ID{f.Community, second} {
		require.NoError(t, credential.Consume(t.Context(), f.Events.DB, community, nostr.ID{1},
			at.Add(time.Duration(i)*time.Minute), ""))
		require.ErrorIs(t, credential.Consume(t.Context(), f.Events.DB, community, nostr.ID{1}, at, ""),
			credential.ErrReplayed)
	}
	require.ErrorIs(t, credential.Consume(t.Context(), f.Events.DB, 999, nostr.ID{1}, at, ""), txn.ErrNoCommunity)
	server := &credential.Server{DB: f.Events}
	for _, want := range []int{1, 0} {
		removed, err := server.PruneConsumed(t.Context(), clock.Assume(at.Add(time.Second)), 10)
		require.NoError(t, err)
		require.Equal(t, want, removed)
	}
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.used_auth_events WHERE community_id = $1`, second))
}
