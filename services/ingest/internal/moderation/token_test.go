package moderation_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

func TestConsumeToken_RejectsReplay(t *testing.T) {
	f := storetest.New(t)
	second := f.NewCommunity("two.example", directory.AccessOpen)
	at := time.Unix(nostrtest.Epoch, 0)
	for i, community := range []int64{f.Community, second} {
		require.NoError(t, f.Moderation.ConsumeToken(t.Context(), community, nostr.ID{1},
			at.Add(time.Duration(i)*time.Minute)))
		require.ErrorIs(t, f.Moderation.ConsumeToken(t.Context(), community, nostr.ID{1}, at), moderation.ErrTokenUsed)
	}
	require.ErrorIs(t, f.Moderation.ConsumeToken(t.Context(), 999, nostr.ID{1}, at), txn.ErrNoCommunity)
	for _, want := range []int{1, 0} {
		removed, err := f.Moderation.PruneTokens(t.Context(), at.Add(time.Second), 10)
		require.NoError(t, err)
		require.Equal(t, want, removed)
	}
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.http_tokens WHERE community_id = $1`, second))
}
