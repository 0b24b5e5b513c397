package sdk

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// presenceEvent returns a user's presence, signed with another key.
func presenceEvent(t *testing.T, signer, user, status string) *nostr.Event {
	t.Helper()
	event := &nostr.Event{
		Kind: nostr.KindPresence, CreatedAt: time.Now().Unix(), Content: status,
		Tags: nostr.Tags{{"p", nostrtest.PubKey(user).String()}},
	}
	require.NoError(t, event.Sign(nostrtest.Key(signer)))
	return event
}

func presenceFilter(kind nostr.Kind, name string) nostr.Filter {
	return nostr.Filter{Kinds: []nostr.Kind{kind}, Authors: []nostr.PubKey{nostrtest.PubKey(name)}}
}

func TestQuery_ShowsRelaySignedPresence(t *testing.T) {
	for _, kind := range []nostr.Kind{nostr.KindPresence, nostr.KindPresenceSnapshot} {
		event, other := presenceEvent(t, "relay", "alice", "online"), presenceEvent(t, "relay", "mallory", "online")
		overSocket := startRelay(t, serveEvents([]*nostr.Event{other, event, note(t, "unrelated", 1)}))
		_, overHTTP := newHTTPRelay(t,
			cannedResponse{200, fmt.Sprintf("[%s,%s]", other.AppendJSON(nil), event.AppendJSON(nil))})
		for _, cfg := range []Config{overSocket, overHTTP} {
			events, err := Collect(connect(t, cfg).Events(t.Context(), presenceFilter(kind, "alice")))
			require.NoError(t, err)
			require.Len(t, events, 1)
			require.Equal(t, event.ID, events[0].ID)
		}
	}
}

func TestSubscribe_ShowsRelaySignedPresence(t *testing.T) {
	online, offline := presenceEvent(t, "relay", "alice", "online"), presenceEvent(t, "relay", "alice", "offline")
	other := presenceEvent(t, "relay", "mallory", "away")
	cfg := startRelay(t, serveEvents([]*nostr.Event{online}, other, offline))
	got := take(t, cfg, presenceFilter(nostr.KindPresence, "alice"), SubscribeOptions{History: 1}, 2)
	require.Equal(t, []string{"online", "offline"}, got)
}

func TestMatches_UsesPTagAsAuthorOnlyForPresence(t *testing.T) {
	event := presenceEvent(t, "relay", "alice", "online")
	filter := presenceFilter(nostr.KindPresence, "alice")
	require.True(t, matches(&filter, event))
	earlier := event.CreatedAt - 1
	filter.Until = &earlier
	require.False(t, matches(&filter, event), "other conditions still apply")
	filter = presenceFilter(nostr.KindText, "alice")
	require.False(t, matches(&filter, event), "the filter is for another kind")
	mention := &nostr.Event{Kind: nostr.KindText, CreatedAt: 1, Tags: event.Tags}
	require.NoError(t, mention.Sign(nostrtest.Key("relay")))
	require.False(t, matches(&filter, mention), "the event is not presence")
	filter = presenceFilter(nostr.KindPresence, "alice")
	filter.MatchesNothing = true
	require.False(t, matches(&filter, event))
}

func TestMatches_ChannelEventsWithoutChannelTag(t *testing.T) {
	t.Parallel()
	filter := Tagged('h', []string{"den"})
	require.True(t, matches(&filter, &nostr.Event{Kind: 39002, Tags: nostr.Tags{{"d", "den"}}}))
	require.True(t, matches(&filter, &nostr.Event{Kind: nostr.KindReaction}))
	require.False(t, matches(&filter, &nostr.Event{Kind: nostr.KindReaction, Tags: nostr.Tags{{"h", "other"}}}))
	require.False(t, matches(&filter, &nostr.Event{Kind: nostr.KindChat}))
	require.True(t, matches(&filter, &nostr.Event{Kind: nostr.KindComment}))
	filter.Kinds = []nostr.Kind{nostr.KindChat}
	require.False(t, matches(&filter, &nostr.Event{Kind: nostr.KindReaction}), "other conditions still apply")
}
