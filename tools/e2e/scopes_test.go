package e2e_test

import (
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

func signsOnlyMessagesForToken(co *company) {
	vera := co.session("vera", "")
	channel := mustPost(co.T, vera.Client, sdk.CreateChannel(sdk.ChannelOptions{Name: "plans"})).Channel
	token := co.tokenOf(vera)
	mustPost(co.T, token, sdk.NewMessage(channel, "Done"))
	address := "30617:" + vera.PubKey().String() + ":app"
	for name, ev := range map[string]*nostr.Event{
		"move a repository":   {Kind: nostr.KindGitRepository, Tags: nostr.Tags{{"d", "app"}, {"buzz-channel", channel}}},
		"delete a repository": {Kind: nostr.KindDeletion, Tags: nostr.Tags{{"a", address}}},
		"replace the profile": {Kind: nostr.KindMetadata, Content: "{}"},
	} {
		require.ErrorIs(co, errOf(token.Publish(co.Context(), ev)), sdk.ErrDenied, name)
	}
}

func hidesJoinRequestsFromToken(co *company) {
	channel := mustPost(co.T, co.as(co.owner), sdk.CreateChannel(sdk.ChannelOptions{Name: "plans"})).Channel
	vera := co.session("vera", "")
	mustPost(co.T, vera.Client, &nostr.Event{Kind: nostr.KindJoinRequest, Tags: nostr.Tags{{"h", channel}}})
	requests := nostr.Filter{Kinds: []nostr.Kind{nostr.KindJoinRequest}}
	found, err := vera.Query(co.Context(), requests)
	require.NoError(co, err)
	require.Len(co, found, 1)
	found, err = co.tokenOf(vera).Query(co.Context(), requests)
	require.NoError(co, err)
	require.Empty(co, found, "a join request can hold an invite code")
}
