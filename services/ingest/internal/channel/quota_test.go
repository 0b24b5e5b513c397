package channel_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// Refusals, of what there may be so many of.
func memberQuotaReached(n int, what string) policy.Verdict {
	return policy.Verdict{
		Reason: fault.Restricted, Message: fmt.Sprintf("you and your agents have made %d %s, as many as you may", n, what),
	}
}

func communityQuotaReached(n int, what string) policy.Verdict {
	return policy.Verdict{
		Reason: fault.Restricted, Message: fmt.Sprintf("the community has %d %s, as many as it may have", n, what),
	}
}

// A key makes so many channels, together with its agents; owners and admins of the community make
// as many as that may have.
func TestQuota_LimitsChannels(t *testing.T) {
	f := newTalk(t)
	f.Configure(func(c *storetest.Config) {
		c.Channels.Channels = channel.Quota{Member: 3, Community: 7}
	})
	mine := memberQuotaReached(3, "channels")
	made := 0
	create := func(by string) (string, policy.Verdict) {
		made++
		h := fmt.Sprint("hall-", made)
		return h, f.Submit(f.ask(by, nostr.KindCreateGroup, nostrtest.Channel(h), nostrtest.Tag("name", h)))
	}
	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	require.NoError(t, f.Attest(f.Community, "robot", "alice", time.Time{}))
	first, v := create("alice")
	require.True(t, v.Accepted(), v.Message)
	for _, by := range []string{"bot", "robot"} {
		_, v = create(by)
		require.True(t, v.Accepted(), v.Message)
	}
	for _, by := range []string{"alice", "bot", "robot"} {
		h, v := create(by)
		require.Equal(t, mine, v)
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channels WHERE h = $1`, h))
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channel_members WHERE channel_id NOT IN (SELECT id FROM ingest.channels)`))
	}
	require.Equal(t, channel.AlreadyExists,
		f.Submit(f.ask("alice", nostr.KindCreateGroup, nostrtest.Channel(first), nostrtest.Tag("name", "x"))),
		"what was answered before is answered as before")
	require.True(t, f.Submit(f.ask("alice", nostr.KindDeleteGroup, nostrtest.Channel(first))).Accepted())
	_, v = create("robot")
	require.True(t, v.Accepted(), "there is room for one: %s", v.Message)

	f.PutMember(f.Community, "admin", policy.RoleAdmin)
	for range 4 {
		_, v = create("admin")
		require.True(t, v.Accepted(), v.Message)
	}
	full := communityQuotaReached(7, "channels")
	for _, by := range []string{"admin", "owner", "bob"} {
		_, v = create(by)
		require.Equal(t, full, v)
	}
	f.open("alice", "bob") // is no channel
	other := f.NewCommunity("two.example", directory.AccessOpen)
	require.True(t, f.Submit(f.Command(other, "alice", nostr.KindCreateGroup, nostrtest.Channel("hall"),
		nostrtest.Tag("name", "x"))).Accepted())
}

// Whoever opens a conversation first has made it; the others of it have not. One that is there
// opens as ever.
func TestQuota_LimitsConversations(t *testing.T) {
	f := newTalk(t)
	f.Configure(func(c *storetest.Config) {
		c.Channels.Channels = channel.Quota{Member: 1, Community: 1}
		c.Channels.Conversations = channel.Quota{Member: 2, Community: 4}
	})
	open := func(by string, with ...string) policy.Verdict {
		return f.Submit(f.ask(by, nostr.KindOpenConversation, pTags(with...)...))
	}
	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	h := f.open("alice", "bob")
	f.open("bot", "bob")
	mine := memberQuotaReached(2, "conversations")
	require.Equal(t, mine, open("alice", "carol"))
	require.Equal(t, mine, open("bot", "carol"))
	require.Equal(t, mine, f.Submit(f.ask("alice", nostr.KindAddToConversation,
		append(pTags("carol"), nostrtest.Channel(h))...)))
	require.Equal(t, h, f.open("alice", "bob"))
	f.open("bob", "carol")
	f.open("owner", "carol")
	require.Equal(t, communityQuotaReached(4, "conversations"), open("owner", "bob"))
	require.Equal(t, h, f.open("bob", "alice"))
}

// However many replicas make channels and conversations at once, there are never more than there
// may be.
func TestQuota_ExactUnderConcurrency(t *testing.T) {
	f := newTalk(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica(), f.Replica()}
	for _, s := range stores {
		s.Configure(func(c *storetest.Config) {
			c.Channels.Channels = channel.Quota{Member: 5, Community: 9}
			c.Channels.Conversations = channel.Quota{Member: 4, Community: 7}
		})
	}
	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	var group errgroup.Group
	for i := range 30 {
		by := []string{"alice", "bot", "carol"}[i%3]
		batch := []*policy.Candidate{
			f.ask(by, nostr.KindCreateGroup, nostrtest.Channel(fmt.Sprint("a-", i)), nostrtest.Tag("name", "x")),
			f.ask(by, nostr.KindCreateGroup, nostrtest.Channel(fmt.Sprint("b-", i)), nostrtest.Tag("name", "x")),
		}
		talk := []*policy.Candidate{f.ask(by, nostr.KindOpenConversation, pTags(fmt.Sprint("friend ", i))...)}
		for _, together := range [][]*policy.Candidate{batch, talk} {
			group.Go(func() error {
				_, err := stores[i%len(stores)].Events.Commit(t.Context(), together)
				return err
			})
		}
	}
	require.NoError(t, group.Wait())
	of := func(kind string, names ...string) (n int) {
		for _, name := range names {
			key := nostrtest.PubKey(name)
			n += f.Count(`SELECT count(*) FROM ingest.channels WHERE (type = 'dm') = $1 AND created_by = $2`,
				kind == "dm", key[:])
		}
		return n
	}
	require.Equal(t, 9, of("", "alice", "bot", "carol"))
	require.LessOrEqual(t, of("", "alice", "bot"), 5)
	require.LessOrEqual(t, of("", "carol"), 5)
	require.Equal(t, 7, of("dm", "alice", "bot", "carol"))
	require.LessOrEqual(t, of("dm", "alice", "bot"), 4)
	require.LessOrEqual(t, of("dm", "carol"), 4)
}
