package chat_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func memberQuotaReached(n int, noun string) policy.Verdict {
	return policy.Verdict{
		Reason: fault.Restricted, Message: fmt.Sprintf("you and your agents have reached the limit of %d %s", n,
			noun),
	}
}

func communityQuotaReached(n int, noun string) policy.Verdict {
	return policy.Verdict{
		Reason: fault.Restricted, Message: fmt.Sprintf("the community has reached its limit of %d %s", n, noun),
	}
}

// A user's agents share the user's quota. Moderators are limited only by the community quota.
func TestQuota_LimitsChannels(t *testing.T) {
	f := newCommandFixture(t)
	f.Configure(func(c *storetest.Config) {
		c.Channels = channel.Quota{Member: 3, Community: 7}
	})
	overQuota := memberQuotaReached(3, "channels")
	created := 0
	create := func(by string) (string, policy.Verdict) {
		created++
		h := fmt.Sprint("hall-", created)
		return h, f.Submit(f.newCommand(by, nostr.KindCreateChannel, nostrtest.Channel(h), nostrtest.Tag("name", h)))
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
		require.Equal(t, overQuota, v)
		require.Zero(t, f.Count(`SELECT count(*) FROM ingest.channels WHERE h = $1`, h))
		require.Zero(t, f.Count(`
SELECT count(*) FROM ingest.channel_members WHERE channel_id NOT IN (SELECT id FROM ingest.channels)`))
	}
	require.Equal(t, channel.AlreadyExists,
		f.Submit(f.newCommand("alice", nostr.KindCreateChannel, nostrtest.Channel(first), nostrtest.Tag("name", "x"))),
		"the duplicate check precedes the quota check")
	require.True(t, f.Submit(f.newCommand("alice", nostr.KindDeleteChannel, nostrtest.Channel(first))).Accepted())
	_, v = create("robot")
	require.True(t, v.Accepted(), "the deletion must free quota: %s", v.Message)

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
	f.open("alice", "bob") // conversations have their own quota
	other := f.NewCommunity("two.example", api.AccessOpen)
	require.True(t, f.Submit(f.Command(other, "alice", nostr.KindCreateChannel, nostrtest.Channel("hall"),
		nostrtest.Tag("name", "x"))).Accepted())
}

// A conversation counts only against the user who created it. Existing ones can always be reopened.
func TestQuota_LimitsConversations(t *testing.T) {
	f := newCommandFixture(t)
	f.Configure(func(c *storetest.Config) {
		c.Channels = channel.Quota{Member: 1, Community: 1}
		c.Conversations = channel.Quota{Member: 2, Community: 4}
	})
	open := func(by string, with ...string) policy.Verdict {
		return f.Submit(f.newCommand(by, nostr.KindOpenConversation, pTags(with...)...))
	}
	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	h := f.open("alice", "bob")
	f.open("bot", "bob")
	overQuota := memberQuotaReached(2, "conversations")
	require.Equal(t, overQuota, open("alice", "carol"))
	require.Equal(t, overQuota, open("bot", "carol"))
	require.Equal(t, overQuota, f.Submit(f.newCommand("alice", nostr.KindAddToConversation,
		append(pTags("carol"), nostrtest.Channel(h))...)))
	require.Equal(t, h, f.open("alice", "bob"))
	f.open("bob", "carol")
	f.open("owner", "carol")
	require.Equal(t, communityQuotaReached(4, "conversations"), open("owner", "bob"))
	require.Equal(t, h, f.open("bob", "alice"))
}

func TestQuota_ExactUnderConcurrency(t *testing.T) {
	f := newCommandFixture(t)
	stores := []*storetest.Fixture{f.Replica(), f.Replica(), f.Replica()}
	for _, s := range stores {
		s.Configure(func(c *storetest.Config) {
			c.Channels = channel.Quota{Member: 5, Community: 9}
			c.Conversations = channel.Quota{Member: 4, Community: 7}
		})
	}
	require.NoError(t, f.Attest(f.Community, "bot", "alice", time.Time{}))
	var group errgroup.Group
	for i := range 30 {
		by := []string{"alice", "bot", "carol"}[i%3]
		batch := []*policy.ValidatedEvent{
			f.newCommand(by, nostr.KindCreateChannel, nostrtest.Channel(fmt.Sprint("a-", i)), nostrtest.Tag("name", "x")),
			f.newCommand(by, nostr.KindCreateChannel, nostrtest.Channel(fmt.Sprint("b-", i)), nostrtest.Tag("name", "x")),
		}
		conversations := []*policy.ValidatedEvent{
			f.newCommand(by, nostr.KindOpenConversation, pTags(fmt.Sprint("friend ", i))...),
		}
		for _, validated := range [][]*policy.ValidatedEvent{batch, conversations} {
			group.Go(func() error {
				_, err := stores[i%len(stores)].Events.Commit(t.Context(), validated)
				return err
			})
		}
	}
	require.NoError(t, group.Wait())
	createdBy := func(kind string, names ...string) (n int) {
		for _, name := range names {
			key := nostrtest.PubKey(name)
			n += f.Count(`SELECT count(*) FROM ingest.channels WHERE (type = 'dm') = $1 AND created_by = $2`,
				kind == "dm", key[:])
		}
		return n
	}
	require.Equal(t, 9, createdBy("", "alice", "bot", "carol"))
	require.LessOrEqual(t, createdBy("", "alice", "bot"), 5)
	require.LessOrEqual(t, createdBy("", "carol"), 5)
	require.Equal(t, 7, createdBy("dm", "alice", "bot", "carol"))
	require.LessOrEqual(t, createdBy("dm", "alice", "bot"), 4)
	require.LessOrEqual(t, createdBy("dm", "carol"), 4)
}
