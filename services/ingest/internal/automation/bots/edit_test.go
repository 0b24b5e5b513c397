package bots

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestSupersede_WinsUntilTheSecondIsFull(t *testing.T) {
	const now = 1000
	var last edit
	count := 0
	for ; ; count++ {
		ev := &nostr.Event{Kind: nostr.KindMessageEdit, Tags: nostr.Tags{nostr.NonceTag()}}
		if err := supersede(ev, last, now); err != nil {
			require.ErrorIs(t, err, errTooManyEdits)
			break
		}
		next := edit{ID: ev.ComputeID(), CreatedAt: ev.CreatedAt}
		require.LessOrEqual(t, next.CreatedAt, int64(now+nostr.MaxMessageLead))
		require.True(t, next.CreatedAt > last.CreatedAt || next.ID.String() < last.ID.String())
		last = next
	}
	require.GreaterOrEqual(t, count, 128)
	require.NoError(t, supersede(&nostr.Event{}, last, now+1))
}
