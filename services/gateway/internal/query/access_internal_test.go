package query

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestWatchAccess_IgnoresReadsAsSomeoneElse(t *testing.T) {
	t.Parallel()
	as := func(key nostr.PubKey) Caller {
		return Caller{Principal: &commonv1.Principal{Pubkeys: [][]byte{key[:]}}}
	}
	agent := nostr.PubKey{1}
	ctx, confirmed := WatchAccess(t.Context(), agent)
	as(nostr.PubKey{2}).noteAccess(ctx, true)
	require.False(t, confirmed())
	as(agent).noteAccess(ctx, true)
	require.True(t, confirmed())
}
