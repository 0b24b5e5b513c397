package chat_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/diagnose"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func memberQuotaReached(n int, noun string) policy.Verdict {
	return policy.Restricted(fmt.Sprintf("you and your agents have reached the limit of %d %s", n, noun)).
		WithCode(errcode.QuotaReached)
}

func communityQuotaReached(n int, noun string) policy.Verdict {
	return policy.Restricted(fmt.Sprintf("the community has reached its limit of %d %s", n, noun)).
		WithCode(errcode.QuotaReached)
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

func TestQuota_LimitsAClosedCommunitysConversationsOnlyByMember(t *testing.T) {
	f := newCommandFixture(t)
	f.Configure(func(c *storetest.Config) { c.Conversations = channel.Quota{Member: 2, Community: 1} })
	closed := f.NewClosedCommunity()
	open := func(by, with string) policy.Verdict {
		return f.Submit(f.Command(closed, by, nostr.KindOpenConversation, pTags(with)...))
	}
	require.True(t, open("bob", "carol").Accepted())
	require.True(t, open("bob", "admin").Accepted())
	require.Equal(t, memberQuotaReached(2, "conversations"), open("bob", "second"))

	// The count is missing after an upgrade.
	f.Exec(`UPDATE ingest.communities SET access = 'open', conversation_count = NULL WHERE id <> $1`)
	require.Equal(t, communityQuotaReached(1, "conversations"), open("carol", "admin"))
}

// entriesRead returns the number of entries that work reads in the indexes of a table.
func entriesRead(f *storetest.Fixture, table string, work func()) int {
	total := func() int {
		for _, conn := range append(f.Events.Pool.AcquireAllIdle(f.T.Context()), f.Admin.AcquireAllIdle(f.T.Context())...) {
			_, err := conn.Exec(f.T.Context(), `SELECT pg_stat_force_next_flush()`)
			conn.Release()
			require.NoError(f.T, err)
		}
		return f.Count(`SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = $1`, table)
	}
	before := total()
	work()
	return total() - before
}

func TestQuota_ReadsNoOtherConversations(t *testing.T) {
	const others = 1000
	f := newCommandFixture(t)
	f.Configure(func(c *storetest.Config) {
		c.Channels = channel.Quota{Member: 5, Community: 5}
		c.Conversations = channel.Quota{Member: 5, Community: others + 1}
	})
	f.Exec(`INSERT INTO ingest.channels (community_id, h, type, visibility, participants, created_by)
SELECT $1, n, 'dm', 'private', sha256(int4send(n)), sha256('') FROM generate_series(1, $2::int) AS n`, others)
	require.Less(t, entriesRead(f.Fixture, "channels", func() {
		f.open("alice", "bob")
		f.CreateChannel("new", nostrtest.Tag("name", "New"), nostrtest.Tag("unique_name"))
	}), others/4)
	require.Equal(t, communityQuotaReached(others+1, "conversations"),
		f.Submit(f.newCommand("alice", nostr.KindOpenConversation, pTags("carol")...)))
	f.Exec(`DELETE FROM ingest.channels WHERE community_id = $1 AND h = '1'`)
	f.open("alice", "carol")
}

func TestHeadroom_ExportsALimitWhileItIsHalfFull(t *testing.T) {
	f := newCommandFixture(t)
	monitor := diagnose.Headroom(f.Events.Pool, diagnose.Quotas{Channels: 2})
	reader := metric.NewManualReader()
	require.NoError(t, monitor.Observe(metric.NewMeterProvider(metric.WithReader(reader)).Meter("test"), "used"))
	collect := func() []metricdata.ScopeMetrics {
		require.NoError(t, monitor.Refresh(t.Context()))
		var collected metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &collected))
		return collected.ScopeMetrics
	}
	f.CreateChannel("hall")
	point := collect()[0].Metrics[0].Data.(metricdata.Gauge[float64]).DataPoints[0]
	require.InDelta(t, 0.5, point.Value, 0)
	require.Equal(t, "flag=--ingest.channels-per-community,host=one.example,quota=channels",
		point.Attributes.Encoded(attribute.DefaultEncoder()))
	f.MustSend("owner", nostr.KindDeleteChannel, "hall")
	require.Empty(t, collect())
}
