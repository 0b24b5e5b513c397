package fanout

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/bus/subject"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

var everything = nostr.Filter{}

func TestAccess_RevocationIsImmediate(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)), subscribe(2, "hive", chats, asKeys(bob)),
		subscribe(3, "hive", chats, asKeys(bob, alice)))
	for h := uint64(1); h <= 3; h++ {
		g.requireAttached(h)
	}
	before := c.event("hive")
	c.publish(before)
	g.requireDelivery(before, 1, 2, 3)
	checks := c.search.checkCount()
	again := c.event("hive")
	c.publish(again)
	g.requireDelivery(again, 1, 2, 3)
	require.Equal(t, checks, c.search.checkCount(), "an unchanged ACL version must not trigger a check")

	v := c.search.revoke("hive", bob)
	after := c.event("hive", versions(0, v))
	c.publish(after)
	g.requireLost(fault.Blocked, 2)
	g.requireDelivery(after, 1, 3)
	g.send(subscribe(4, "hive", chats, asKeys(bob)))
	g.requireAttached(4)
	v = c.search.allow("hive", bob)
	restored := c.event("hive", versions(0, v))
	c.publish(restored)
	g.requireDelivery(restored, 1, 3, 4)
	g.requireQuiet()
}

// A revoked subscriber receives Lost even if no event matches its filter. A subscriber that never
// had access receives nothing, as if the channel did not exist.
func TestAccess_ChannelRevocationSendsLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	carol := nostr.PubKey{0xca}
	c.search.revoke("hive", carol)
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)),
		subscribe(2, "hive", nostr.Filter{Kinds: []nostr.Kind{1}}, asKeys(bob)), subscribe(3, "hive", chats, asKeys(carol)))
	for h := uint64(1); h <= 3; h++ {
		g.requireAttached(h)
	}
	before := c.event("hive", versions(0, 1))
	c.publish(before)
	g.requireDelivery(before, 1)
	v := c.search.revoke("hive", bob)
	after := c.event("hive", versions(0, v))
	c.publish(after)
	g.requireLost(fault.Blocked, 2)
	g.requireDelivery(after, 1)
	g.requireQuiet()
}

func TestAccess_CommunityRevocationSendsLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	g.send(subscribe(1, "", chats, asKeys(alice)), subscribe(2, "", chats, asKeys(bob)),
		subscribe(3, "", chats, asKeys(bob, alice)))
	for h := uint64(1); h <= 3; h++ {
		g.requireAttached(h)
	}
	v := c.search.revoke("", bob)
	after := c.event("", versions(v, 0))
	c.publish(after)
	g.requireLost(fault.Restricted, 2)
	g.requireDelivery(after, 1, 3)
	again := c.event("", versions(v, 0))
	c.publish(again)
	g.requireDelivery(again, 1, 3)
	g.requireQuiet()
}

func TestAccess_DeliversOnlyAfterGrant(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.revoke("hidden", alice)
	g := c.startReplica().attach()
	g.send(subscribe(1, "hidden", chats))
	g.requireAttached(1)
	c.publish(c.event("hidden", versions(0, 1)))
	g.requireQuiet()
	v := c.search.allow("hidden", alice)
	e := c.event("hidden", versions(0, v))
	c.publish(e)
	g.requireDelivery(e, 1)
}

func TestAccess_FailedCheckBlocksOnlyItsCommunity(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow()
	g.send(subscribe(2, "wax", chats, inCommunity(2)))
	g.requireAttached(2)
	other := c.event("wax", ofCommunity(2))
	c.publish(other)
	g.requireDelivery(other, 2)

	c.search.fail(errDown)
	checks := c.search.checkCount()
	blocked := c.event("hive", versions(0, c.search.allow("hive", bob)))
	c.publish(blocked)
	require.Eventually(t, func() bool { return c.search.checkCount() > checks }, waitTimeout, time.Millisecond)
	other = c.event("wax", ofCommunity(2))
	c.publish(other)
	g.requireDelivery(other, 2)
	c.search.fail(nil)
	g.requireDelivery(blocked, 1)
}

func TestAccess_TimeoutDropsUncheckedSubscriptions(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startReplica(withShortRetries)
	g := n.attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice)))
	g.requireAttached(1)
	first := c.event("hive")
	c.publish(first)
	g.requireDelivery(first, 1)
	c.search.fail(errDown)
	g.send(subscribe(2, "hive", chats, asKeys(bob)))
	g.requireAttached(2)
	// Alice has a cached permission for these versions, but Bob does not.
	e := c.event("hive")
	c.publish(e)
	g.requireLost(fault.Overloaded, 2)
	g.requireDelivery(e, 1)
}

func TestAudience_PrivateMessages(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	carol := nostr.PubKey{0xca}
	g.send(subscribe(1, "", everything, asKeys(alice)), subscribe(2, "", everything, asKeys(bob)),
		subscribe(3, "", everything, asKeys(carol)))
	for h := uint64(1); h <= 3; h++ {
		g.requireAttached(h)
	}
	wrap := c.event("", ofKind(nostr.KindGiftWrap), from(nostr.PubKey{9}), tagged("p", alice.String()))
	message := c.event("", ofKind(4), from(bob), tagged("p", alice.String()))
	note := c.event("", ofKind(nostr.KindText))
	c.publish(wrap, message, note)
	g.requireDelivery(wrap, 1)
	g.requireDelivery(message, 1, 2)
	g.requireDelivery(note, 1, 2, 3)
}

func TestAudience_RestrictedKinds(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	carol := nostr.PubKey{0xca}
	g.send(subscribe(1, "", everything, asKeys(alice)), subscribe(2, "", everything, asKeys(bob)),
		subscribe(3, "", everything, asKeys(carol)))
	for h := uint64(1); h <= 3; h++ {
		g.requireAttached(h)
	}
	toBob := tagged("p", bob.String())
	for _, tt := range []struct {
		name string
		e    *event
		to   []uint64
	}{
		{"reminder", c.event("", ofKind(nostr.KindReminder), from(alice), toBob), []uint64{1}},
		{"push lease", c.event("", ofKind(nostr.KindPushLease), from(alice)), []uint64{1}},
		{"persona", c.event("", ofKind(nostr.KindPersona), from(alice)), []uint64{1}},
		{
			"shared persona", c.event("", ofKind(nostr.KindPersona), from(alice), tagged("shared", "true")), []uint64{1, 2, 3},
		},
		{
			"invalid shared tag", c.event("", ofKind(nostr.KindTeamCatalog), from(alice), tagged("shared", "yes")),
			[]uint64{1},
		},
		{"agent frame", c.event("", ofKind(nostr.KindAgentFrame), from(alice), toBob), []uint64{1, 2}},
		{"membership notice", c.event("", ofKind(nostr.KindMemberAdded), from(nostr.PubKey{9}), toBob), []uint64{2}},
		{"agent memory", c.event("", ofKind(nostr.KindAgentMemory), from(alice), toBob), []uint64{1, 2}},
		{"turn metric", c.event("", ofKind(nostr.KindTurnMetric), from(alice), toBob), []uint64{2}},
		{
			"hidden conversations", c.event("", ofKind(nostr.KindHiddenConversations), from(nostr.PubKey{9}), toBob),
			[]uint64{2},
		},
	} {
		t.Log(tt.name)
		c.publish(tt.e)
		g.requireDelivery(tt.e, tt.to...)
	}
	c.publish(c.event("", ofKind(nostr.KindTurnMetric), from(alice), toBob, tagged("p", carol.String())))
	g.requireQuiet()
}

// A revoked key cannot receive its private events by sharing a subscription with an allowed key.
func TestAudience_RecipientKeyNeedsAccess(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	carol := nostr.PubKey{0xca}
	g.send(subscribe(1, "", everything, asKeys(alice, carol)), subscribe(2, "", everything, asKeys(bob, carol)))
	g.requireAttached(1)
	g.requireAttached(2)
	v := c.search.revoke("", bob)
	wrap := c.event("", ofKind(nostr.KindGiftWrap), from(nostr.PubKey{9}), tagged("p", alice.String()),
		tagged("p", bob.String()), versions(v, 0))
	live := c.event("", ofKind(nostr.KindLiveGiftWrap), from(nostr.PubKey{9}), tagged("p", bob.String()), versions(v, 0))
	message := c.event("", ofKind(4), from(bob), tagged("p", alice.String()), versions(v, 0))
	report := c.event("", ofKind(1984), from(bob), versions(v, 0))
	note := c.event("", ofKind(nostr.KindText), versions(v, 0))
	c.publish(wrap, live, message, report, note)
	g.requireDelivery(wrap, 1)
	g.requireDelivery(message, 1)
	g.requireDelivery(note, 1, 2)
	g.requireQuiet()
}

// Reports go to their author and to current moderators, provided that they can read the topic.
func TestAudience_ReportsReachModerators(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	carol := nostr.PubKey{0xca}
	c.search.promote(carol)
	g.send(subscribe(1, "hive", everything, asKeys(alice)), subscribe(2, "hive", everything, asKeys(bob)),
		subscribe(3, "hive", everything, asKeys(carol)), subscribe(4, "hive", everything, asKeys(bob, carol)))
	for h := uint64(1); h <= 4; h++ {
		g.requireAttached(h)
	}
	report := func(v uint64) *event { return c.event("hive", ofKind(1984), from(bob), versions(v, 0)) }
	first := report(1)
	chat := c.event("hive", from(bob))
	c.publish(first, chat)
	g.requireDelivery(first, 2, 3, 4)
	g.requireDelivery(chat, 1, 2, 3, 4)

	c.search.promote(alice)
	second := report(c.search.demote(carol))
	c.publish(second)
	g.requireDelivery(second, 1, 2, 4)
	third := c.event("hive", ofKind(1984), from(nostr.PubKey{9}), versions(0, c.search.revoke("hive", alice)))
	c.publish(third)
	g.requireLost(fault.Blocked, 1)
	g.requireQuiet()
}

func TestAccess_GlobalChannelStateRequiresChannelAccess(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	c.search.revoke("hive", bob)
	g.send(subscribe(1, "", everything, asKeys(alice)), subscribe(2, "", everything, asKeys(bob)))
	g.requireAttached(1)
	g.requireAttached(2)
	g.send(subscribe(3, "hive", everything, asKeys(alice)))
	g.requireAttached(3)
	state := c.event("hive", ofKind(nostr.KindChannelMetadata), tagged("d", "hive"), versions(0, 1))
	c.publish(state)
	g.requireDelivery(state, 1, 3)
	c.publish(c.event("", ofKind(nostr.KindChannelMembers), tagged("d", "hive"))) // no channel to check
	c.publish(c.event("hive"))
	require.Equal(t, []uint64{3}, g.next().GetDelivery().GetHandles(), "other kinds must not reach global subscriptions")
}

func TestAccess_LowerVersionPermissionAppliesOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	// Search reports version 0, as it does for a deleted channel.
	e := c.event("hive", versions(0, 7))
	c.publish(e)
	g.requireDelivery(e, 1)
	v := c.search.revoke("hive", alice)
	require.Less(t, v, uint64(7))
	c.publish(c.event("hive", versions(0, v)))
	g.requireLost(fault.Blocked, 1)
	g.requireQuiet()
}

func TestAccess_ReportsRevocationWithoutEarlierCheck(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startReplica().attach()
	g.send(subscribe(1, "hive", reactions, readable("hive")))
	g.requireAttached(1)
	g.requireCaughtUp(1)
	require.Zero(t, c.search.checkCount(), "subscribing in a quiet community must not cost a check")
	c.publish(c.event("hive", versions(0, c.search.revoke("hive", alice))))
	g.requireLost(fault.Blocked, 1)
}

func TestAccess_ReportsRevocationDuringCatchUp(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.follow()
	start := c.search.head(community)
	e := c.event("hive", versions(0, c.search.revoke("hive", bob)))
	c.publish(e)
	g.requireDelivery(e, 1)
	g.send(subscribe(2, "hive", reactions, asKeys(bob), readable("hive"), after(start)))
	g.requireAttached(2)
	g.requireLost(fault.Blocked, 2)
}

// A delayed NATS message holds an event that was deleted before the subscriber was added.
func TestAccess_LaterGrantDoesNotRevealDeletedEvent(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	v := c.search.revoke("hive", alice)
	g := c.startReplica(withoutPoll).attach()
	g.send(subscribe(1, "hive", chats, moved))
	g.requireAttached(1)
	g.requireCaughtUp(1)
	secret := c.event("hive", versions(0, v))
	kept := c.event("hive", versions(0, v))
	delayed := c.search.commit(secret, kept)
	c.search.delete(secret)
	c.search.allow("hive", alice)
	c.notify(subject.Log(community), delayed)
	g.requireDelivery(kept, 1)
}

func TestDelivery_TracesSampledEnvelopes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	spans := tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	g := c.follow(func(_ *Config, d *Deps) { d.Tracer = provider.Tracer("fanout") })
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	e, plain := c.event("hive", traced(parent)), c.event("hive")
	c.publish(e, plain)
	g.requireDelivery(e, 1)
	g.requireDelivery(plain, 1)
	ended := spans.Ended()
	require.Len(t, ended, 1)
	require.Equal(t, "fanout.match", ended[0].Name())
	require.Equal(t, "0af7651916cd43dd8448eb211c80319c", ended[0].SpanContext().TraceID().String())
	require.Equal(t, "b7ad6b7169203331", ended[0].Parent().SpanID().String())
	require.True(t, slices.ContainsFunc(ended[0].Attributes(), func(a attribute.KeyValue) bool {
		return a.Key == "recipients" && a.Value.AsInt64() == 1
	}))
}
