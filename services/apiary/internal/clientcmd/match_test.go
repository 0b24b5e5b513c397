package clientcmd

import (
	"bytes"
	"fmt"
	"io"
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
		want := string(event.AppendJSON(nil)) + "\n"
		filter := presenceFilter(kind, "alice")

		var out bytes.Buffer
		cfg := startRelay(t, serveEvents([]*nostr.Event{other, event, note(t, "unrelated", 1)}))
		require.NoError(t, Query(t.Context(), cfg, filter, Output{Stdout: &out, JSON: true}))
		require.Equal(t, want, out.String())

		out.Reset()
		body := fmt.Sprintf("[%s,%s]", other.AppendJSON(nil), event.AppendJSON(nil))
		_, cfg = newHTTPRelay(t, cannedResponse{200, body})
		require.NoError(t, Query(t.Context(), cfg, filter, Output{Stdout: &out, JSON: true}))
		require.Equal(t, want, out.String())
	}
}

func TestListen_ShowsRelaySignedPresence(t *testing.T) {
	online, offline := presenceEvent(t, "relay", "alice", "online"), presenceEvent(t, "relay", "alice", "offline")
	other := presenceEvent(t, "relay", "mallory", "offline")
	cfg, out := startRelay(t, serveEvents([]*nostr.Event{online}, other, offline)), newLineWriter()
	listen(t, cfg, presenceFilter(nostr.KindPresence, "alice"), 1, Output{Stdout: out, Stderr: io.Discard, JSON: true})
	require.Equal(t, string(online.AppendJSON(nil)), out.next(t))
	require.Equal(t, string(offline.AppendJSON(nil)), out.next(t))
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
