package e2e_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// communityPair is two communities with the same users: Alice owns both and Bob is a member of
// both.
type communityPair struct {
	*testing.T
	c          *e2e.Cluster
	hosts      [2]string
	alice, bob [2]*e2e.Client
}

// newCommunityPair creates the communities. name must be unique across test cases.
func newCommunityPair(t *testing.T, c *e2e.Cluster, name string) *communityPair {
	t.Helper()
	x := &communityPair{T: t, c: c}
	for i, side := range []string{"left", "right"} {
		x.hosts[i] = c.CreateCommunity(t, side+"."+name+".example", user(t, "alice"))
		c.PutMember(t, x.hosts[i], user(t, "bob"))
		x.alice[i] = e2e.DialHost(t, c.Gateway(0), x.hosts[i], user(t, "alice"))
		x.bob[i] = e2e.DialHost(t, c.Gateway(1), x.hosts[i], user(t, "bob"))
	}
	return x
}

func testProfilesPerCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	x := newCommunityPair(t, c, "profiles")
	var profiles [2]*nostr.Event
	for i := range profiles {
		profiles[i] = x.alice[i].MustPublish(nostrtest.Kind(nostr.KindMetadata),
			nostrtest.Content(`{"name":"Alice of `+x.hosts[i]+`"}`))
	}
	profile := byAuthor(user(t, "alice"))
	profile.Kinds = []nostr.Kind{nostr.KindMetadata}
	for i, want := range profiles {
		require.Equal(t, []*nostr.Event{want}, x.bob[i].Query(profile))
		require.Empty(t, x.bob[1-i].Query(nostr.Filter{IDs: []nostr.ID{want.ID}}))
	}
}

// lookupName returns the NIP-05 response for name at host.
func lookupName(t *testing.T, url, host, name string) string {
	t.Helper()
	status, response := e2e.HTTP(t, http.MethodGet, url, host, "/.well-known/nostr.json?name="+name, nil, "")
	require.Equal(t, http.StatusOK, status, response)
	return response
}

func testNamesPerCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	x := newCommunityPair(t, c, "local-part")
	for i, client := range []*e2e.Client{x.alice[0], x.bob[1]} {
		client.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"nip05":"sam@`+x.hosts[i]+`"}`))
	}
	for i, name := range []string{"alice", "bob"} {
		key := nostrtest.PubKey(user(t, name)).String()
		want := `{"names":{"sam":"` + key + `"},"relays":{"` + key + `":["ws://` + x.hosts[i] + `"]}}`
		indexed := func() bool { return lookupName(t, c.Gateway(i), x.hosts[i], "sam") == want }
		jobtest.Eventually(t, indexed, time.Minute, 20*time.Millisecond, "profile was not indexed")
	}
}

func testSameChannelIDInTwoCommunities(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	x := newCommunityPair(t, c, "one-channel")
	const h = "6d1c4bd3-6f0a-4d8f-9d43-1f1f6c1c8c55"
	var messages [2]*nostr.Event
	for i := range messages {
		x.alice[i].MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h),
			nostrtest.Tag("name", x.hosts[i]))
		messages[i] = x.alice[i].MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h),
			nostrtest.Content("on "+x.hosts[i]))
	}
	for i, want := range messages {
		got := queryHTTP(t, c.Gateway(1), x.hosts[i], user(t, "bob"), `[{"kinds":[9],"#h":["`+h+`"]}]`)
		require.Equal(t, []*nostr.Event{want}, got)
	}
}

func testLiveEventsPerCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	x := newCommunityPair(t, c, "presence-of-two")
	h := channelID(t)
	typing := inChannel(h)
	typing.Kinds = []nostr.Kind{nostr.KindTyping}
	var subs [2]*e2e.Sub
	for i, status := range []string{"online", "away"} {
		announce(x.alice[i], status)
		x.alice[i].MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h), nostrtest.Tag("name", "Hall"))
		subs[i] = x.bob[i].Subscribe(typing)
	}
	var last [2]*nostr.Event
	for i, status := range []string{"online", "away"} {
		require.Equal(t, map[nostr.PubKey]string{nostrtest.PubKey(user(t, "alice")): status},
			statuses(t, x.bob[i].Query(presenceFilter(user(t, "alice")))))
		last[i] = x.alice[i].MustPublish(nostrtest.Kind(nostr.KindTyping), nostrtest.Channel(h),
			nostrtest.Content("on "+x.hosts[i]))
	}
	for i, s := range subs {
		require.Equal(t, last[i], s.Next(), "an event leaked from the other community")
		again := x.alice[i].MustPublish(nostrtest.Kind(nostr.KindTyping), nostrtest.Channel(h),
			nostrtest.Content("again on "+x.hosts[i]))
		require.Equal(t, again, s.Next())
		s.RequireEmpty()
	}
}
