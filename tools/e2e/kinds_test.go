package e2e_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// Events of restricted kinds reach only their audience, whether live, stored or counted.
func testRestrictedKinds(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Connect(t, c.Gateway(0), user(t, "alice"))
	require.True(t, alice.Authenticate(c.Gateway(0), attestedBy(t, user(t, "bob"), user(t, "alice"), "")).OK)
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	mallory := e2e.Dial(t, c.Gateway(1), user(t, "mallory"))
	wide := byAuthor(user(t, "alice"))
	live := map[*e2e.Client]*e2e.Sub{
		alice: alice.Subscribe(wide), bob: bob.Subscribe(wide), mallory: mallory.Subscribe(wide),
	}
	toBob := nostrtest.Tag("p", nostrtest.PubKey(user(t, "bob")).String())
	all := []*e2e.Client{alice, bob, mallory}
	for _, e := range []struct {
		name    string
		event   *nostr.Event
		readers []*e2e.Client
	}{
		{
			"a reminder", alice.Sign(nostrtest.Kind(nostr.KindReminder), nostrtest.Tag("d", "tea"), toBob),
			[]*e2e.Client{alice},
		},
		{"a persona", alice.Sign(nostrtest.Kind(nostr.KindPersona), nostrtest.Tag("d", "draft")), []*e2e.Client{alice}},
		{
			"a shared persona", alice.Sign(nostrtest.Kind(nostr.KindPersona), nostrtest.Tag("d", "cook"),
				nostrtest.Tag("shared", "true")), all,
		},
		{
			"a memory", alice.Sign(nostrtest.Kind(nostr.KindAgentMemory), nostrtest.Tag("d", strings.Repeat("0a", 32)), toBob,
				encrypted("memory")), []*e2e.Client{alice, bob},
		},
		{
			"a metric", alice.Sign(nostrtest.Kind(nostr.KindTurnMetric), toBob,
				nostrtest.Tag("agent", nostrtest.PubKey(user(t, "alice")).String()), encrypted("metric")), []*e2e.Client{bob},
		},
	} {
		require.True(t, alice.Publish(e.event).OK, e.name)
		canRead := map[*e2e.Client]bool{}
		for _, reader := range e.readers {
			canRead[reader] = true
			require.Equal(t, e.event, live[reader].Next(), e.name)
		}
		for _, client := range all {
			var want []*nostr.Event
			var count uint64
			if canRead[client] {
				want, count = []*nostr.Event{e.event}, 1
			}
			byID := nostr.Filter{IDs: []nostr.ID{e.event.ID}}
			require.Equal(t, want, client.Query(byID), e.name)
			require.Equal(t, count, client.Count(byID), e.name)
		}
	}
	require.Len(t, alice.Query(wide), 4)
	require.Len(t, bob.Query(wide), 3)
	require.Len(t, mallory.Query(wide), 1)
	// Any leaked event would arrive before this public marker.
	marker := alice.MustPublish(nostrtest.Content("marker"))
	for _, client := range all {
		require.Equal(t, marker, live[client].Next())
	}

	metrics := nostr.Filter{Kinds: []nostr.Kind{nostr.KindTurnMetric}}
	require.Equal(t, "restricted: p-gated events require #p matching your pubkey", mallory.RequireRejected(metrics))
	metrics.Tags = []nostr.TagCondition{{Name: 'p', Values: []string{nostrtest.PubKey(user(t, "bob")).String()}}}
	require.Equal(t, "restricted: p-gated events require #p matching your pubkey", mallory.RequireRejected(metrics))
	require.Len(t, bob.Query(metrics), 1)
}
