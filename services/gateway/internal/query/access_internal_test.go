package query

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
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

func TestNameReader_ResumesWithoutAListThatOmitsTheReader(t *testing.T) {
	t.Parallel()
	named := nostr.PubKey{1}
	list := &nostr.Event{
		Kind: nostr.KindChannelMembers, Tags: slices.Repeat(nostr.Tags{{"p", named.String()}}, kind.MaxChannelMembers),
	}
	stored := list.AppendJSON(nil)
	for reader, sent := range map[nostr.PubKey]bool{named: true, {2}: false} {
		raw, err := new(Executor).nameReader(t.Context(), &searchv1.QueryRequest{
			Principal: &commonv1.Principal{Pubkeys: [][]byte{reader[:]}}, After: &commonv1.Position{},
		}, stored)
		require.NoError(t, err)
		require.Equal(t, sent, raw != nil)
	}
}
