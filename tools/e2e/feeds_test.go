package e2e_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// Two communities have the same users and channel IDs. Each feed must contain only its own
// community's events, from channels that the user can read.
func testFeeds(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	const h = "feeds"
	toBob := pTag(user(t, "bob"))
	now := time.Now().Unix()
	published := map[string][]*nostr.Event{}
	for i, host := range []string{"feeds-a.example", "feeds-b.example"} {
		c.CreateCommunity(t, host, user(t, "alice"))
		alice := e2e.DialHost(t, c.Gateway(i), host, user(t, "alice"))
		alice.MustPublish(nostrtest.Kind(nostr.KindRelayAddMember), toBob)
		for _, channel := range []string{h, h + "-private"} {
			opts := []nostrtest.Option{nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(channel)}
			if channel != h {
				opts = append(opts, nostrtest.Tag("private"))
			}
			alice.MustPublish(opts...)
		}
		send := func(channel string, kind nostr.Kind, ago int64, opts ...nostrtest.Option) *nostr.Event {
			return alice.MustPublish(append(opts, nostrtest.Kind(kind), nostrtest.Channel(channel), nostrtest.CreatedAt(now-ago),
				nostrtest.Content(host))...)
		}
		published[host] = []*nostr.Event{
			send(h, nostr.KindChat, 0, toBob), send(h, nostr.KindForumComment, 1, toBob), // mentions
			send(h, nostr.KindMessageReminder, 2, toBob),                // needs action
			send(h, nostr.KindChat, 3), send(h, nostr.KindForumPost, 4), // activity, like the first mention
		}
		send(h+"-private", nostr.KindChat, 0, toBob)
		send(h+"-private", nostr.KindMessageReminder, 0, toBob)
		send(h, nostr.KindChat, 5, pTag(user(t, "alice")))
	}
	for host, want := range published {
		feed := func(fields string) []*nostr.Event {
			t.Helper()
			return queryHTTP(t, c.Gateway(1), host, user(t, "bob"), `[{`+fields+`}]`)
		}
		require.Equal(t, want[:2], feed(`"feed_types":["mentions"]`))
		require.Equal(t, want[2:3], feed(`"feed_types":["needs_action"]`))
		require.Equal(t, want, feed(`"feed_types":["mentions","needs_action","agent_activity"],"limit":5`))
		require.Equal(t, append(want[2:3:3], want[0]), feed(`"feed_types":["needs_action","activity"],"limit":2`))
		require.Equal(t, want[:1], feed(`"feed_types":["mentions"],"kinds":[9],"#h":["`+h+`"]`))
		require.Empty(t, feed(`"feed_types":["mentions","activity"],"#h":["`+h+`-private"]`))
		require.Empty(t, feed(`"feed_types":["mentions"],"since":`+strconv.FormatInt(now+1, 10)))
	}
}
