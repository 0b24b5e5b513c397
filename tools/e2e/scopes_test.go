package e2e_test

import (
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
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

func (co *company) tokenWith(s signedIn, grant api.Grant) *sdk.Client {
	co.Helper()
	token, err := api.CreateToken.Call(co.Context(), s, api.TokenRequest{Name: "script", Grant: grant})
	require.NoError(co, err)
	return co.with(s.PubKey(), token.Secret)
}

func sharesNoFileBeyondToken(co *company) {
	vera := co.session("vera", "")
	source := mustPost(co.T, co.as(co.owner), sdk.CreateChannel(sdk.ChannelOptions{Name: "source"})).Channel
	mustPost(co.T, co.as(co.owner), sdk.AddMember(source, vera.PubKey(), "member"))
	target := mustPost(co.T, vera.Client, sdk.CreateChannel(sdk.ChannelOptions{Name: "target"})).Channel
	scopes := []string{api.ScopeMessagesWrite, api.ScopeFilesRead}
	limited := co.tokenWith(vera, api.Grant{Scopes: scopes, Channels: []string{target}})
	inBoth := co.tokenWith(vera, api.Grant{Scopes: scopes, Channels: []string{source, target}})
	for text, uploader := range map[string]*sdk.Client{"her own": vera.Client, "a colleague's": co.as(co.owner)} {
		file, err := uploader.Upload(co.Context(), strings.NewReader(text), int64(len(text)),
			sdk.UploadOptions{Original: true})
		require.NoError(co, err)
		attach := func(from *sdk.Client, channel string) error {
			message := sdk.NewMessage(channel, text)
			sdk.Attach(message, file, "list.txt")
			return errOf(from.Publish(co.Context(), message))
		}
		require.NoError(co, attach(uploader, source))
		require.ErrorContains(co, attach(limited, target), "can share only", text)
		require.ErrorContains(co, attach(co.tokenOf(vera), target), "can share only", "%s, without files:read", text)
		require.NoError(co, attach(inBoth, target), text)
	}
}
