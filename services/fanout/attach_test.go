package fanout

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/placement"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

var (
	chats     = nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}}
	reactions = nostr.Filter{Kinds: []nostr.Kind{nostr.KindReaction}}
	typing    = nostr.Filter{Kinds: []nostr.Kind{20001}}
)

func TestDelivery_StartsAfterAttached(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.publish(c.event("hive"))
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats), subscribe(2, "hive", nostr.Filter{}), subscribe(3, "hive", reactions),
		subscribe(4, "wax", chats))
	starts := map[uint64]position.Cursor{}
	for range 4 {
		item := g.next()
		require.NotNil(t, item.GetAttached())
		starts[item.GetAttached().GetHandle()] = position.CursorFromProto(item.GetAttached().GetFrom(), position.Cursor{})
	}
	require.Equal(t, position.After(c.epoch(position.Events), 1), starts[1][position.Events])

	chat, reaction := c.event("hive"), c.event("hive", ofKind(nostr.KindReaction))
	c.publish(chat, reaction)
	d := g.requireDelivery(chat, 1, 2)
	require.Equal(t, chat.at, position.FromProto(d.GetPosition()))
	require.Equal(t, chat.envelope.GetHeader().GetPartition(), d.GetPartition())
	g.requireDelivery(reaction, 2, 3)
	typed := c.event("hive", ofKind(20001))
	c.publish(typed)
	require.Equal(t, position.Ephemeral.Proto(), g.requireDelivery(typed, 2).GetStream())
	g.requireQuiet()
}

// A reaction without an h tag matches #h filters for its target's channel. So does channel state.
func TestDelivery_MatchesInheritedChannel(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	tag := func(values ...string) nostr.Filter {
		return nostr.Filter{Tags: []nostr.TagCondition{{Name: 'h', Values: values}}}
	}
	g.send(subscribe(1, "hive", tag("hive")))
	g.requireAttached(1)
	g.send(subscribe(2, "hive", tag("wax")))
	g.requireAttached(2)
	tagged := c.event("hive", func(e *event) { e.Tags = nostr.Tags{{"h", "hive"}} })
	plain, state := c.event("hive", ofKind(nostr.KindReaction)), c.event("hive", ofKind(nostr.KindGroupMetadata))
	c.publish(tagged, plain, state)
	g.requireDelivery(tagged, 1)
	g.requireDelivery(plain, 1)
	g.requireDelivery(state, 1)
	g.requireQuiet()
}

func TestDelivery_IsolatesTopics(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(1, "", nostr.Filter{}))
	g.requireAttached(1)
	g.send(subscribe(2, "hive", nostr.Filter{}, inCommunity(2)))
	g.requireAttached(2)
	g.send(subscribe(3, "hive", nostr.Filter{}))
	g.requireAttached(3)
	global, channel, other := c.event(""), c.event("hive"), c.event("hive", ofCommunity(2))
	for _, tt := range []struct {
		e      *event
		handle uint64
	}{{global, 1}, {other, 2}, {channel, 3}} {
		c.publish(tt.e)
		g.requireDelivery(tt.e, tt.handle)
	}
	g.requireQuiet()
}

func TestDelivery_OncePerGateway(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.startNode()
	g1, g2 := n.attach(), n.attach()
	g1.send(subscribe(1, "hive", chats), subscribe(2, "hive", chats))
	g1.requireAttached(1)
	g1.requireAttached(2)
	g2.send(subscribe(1, "hive", chats))
	g2.requireAttached(1)
	e := c.event("hive")
	c.publish(e)
	g1.requireDelivery(e, 1, 2)
	g2.requireDelivery(e, 1)
	g1.requireQuiet()
}

func TestAttach_ReplaceAndUnsubscribe(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats), subscribe(2, "hive", chats))
	g.requireAttached(1)
	g.requireAttached(2)
	g.send(subscribe(1, "hive", reactions), unsubscribe(2), unsubscribe(77))
	g.requireAttached(1)
	chat, reaction := c.event("hive"), c.event("hive", ofKind(nostr.KindReaction))
	c.publish(chat, reaction)
	g.requireDelivery(reaction, 1)
	g.send(subscribe(1, "wax", chats)) // most likely another partition
	g.requireAttached(1)
	c.publish(c.event("hive", ofKind(nostr.KindReaction)))
	wax := c.event("wax")
	c.publish(wax)
	g.requireDelivery(wax, 1)
}

func TestDelivery_DropsDuplicates(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	first, second := c.event("hive"), c.event("hive")
	c.publish(first)
	c.publish(first, second)
	g.requireDelivery(first, 1)
	g.requireDelivery(second, 1)
	g.requireQuiet()
}

// A reminder is delivered once when stored and once when due, even within the deduplication window.
func TestDelivery_RedeliversDueReminder(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(1, "", nostr.Filter{}))
	g.requireAttached(1)
	written := c.event("")
	due := &event{Event: written.Event, envelope: proto.CloneOf(written.envelope)}
	due.envelope.Header.DueAt = written.CreatedAt + 1
	c.publish(written)
	c.publish(due, written)
	c.publish(due)
	require.Zero(t, g.requireDelivery(written, 1).GetEnvelope().GetHeader().GetDueAt())
	require.NotZero(t, g.requireDelivery(due, 1).GetEnvelope().GetHeader().GetDueAt())
	g.requireQuiet()
}

// The same event in two communities is not a duplicate, even if they share a partition.
func TestDelivery_DeduplicatesPerCommunity(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	neighbor := int64(community + 1)
	for placement.Partition(neighbor, "hive", testPartitions) != placement.Partition(community, "hive", testPartitions) {
		neighbor++
	}
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats), subscribe(2, "hive", chats, inCommunity(neighbor)))
	g.requireAttached(1)
	g.requireAttached(2)
	first := c.event("hive")
	second := c.event("hive", ofCommunity(neighbor), func(e *event) { e.ID = first.ID })
	c.publish(first)
	c.publish(second, first)
	g.requireDelivery(first, 1)
	g.requireDelivery(second, 2)
	g.requireQuiet()
}

func TestDelivery_SkipsMalformedEnvelopes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", nostr.Filter{}))
	g.requireAttached(1)
	badJSON, missingID, good := c.event("hive"), c.event("hive"), c.event("hive")
	badJSON.envelope.Raw = []byte("{")
	missingID.envelope.Header.Id = nil
	_, err := c.bus.Publish(t.Context(), position.Events.Subject(good.envelope.GetHeader().GetPartition()),
		"", []byte{0xff})
	require.NoError(t, err)
	c.publish(badJSON, missingID, good)
	g.requireDelivery(good, 1)
}

func TestWatermark_AdvancesWithoutMatches(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", reactions))
	g.requireAttached(1)
	e := c.event("hive")
	c.publish(e) // matches no subscription
	want := position.After(e.at.Epoch, e.at.Sequence)
	for {
		item := <-g.items
		require.NotNil(t, item.GetWatermark())
		require.Equal(t, e.envelope.GetHeader().GetPartition(), item.GetWatermark().GetPartition())
		if position.CursorFromProto(item.GetWatermark().GetCursor(), position.Cursor{})[position.Events] == want {
			return
		}
	}
}

func TestAttach_RejectsInvalidRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode().attach()
	bad := map[uint64]func(*fanoutv1.Subscribe){
		1: func(s *fanoutv1.Subscribe) { s.Community = 0 },
		2: func(s *fanoutv1.Subscribe) { s.Principal = nil },
		3: func(s *fanoutv1.Subscribe) { s.Principal.Pubkeys[0] = []byte("short") },
		4: func(s *fanoutv1.Subscribe) { s.Filters[0].Kinds = []uint32{1 << 20} },
		5: func(s *fanoutv1.Subscribe) { s.Channel = string(make([]byte, maxChannelBytes+1)) },
		6: func(s *fanoutv1.Subscribe) { s.Filters[0].Kinds = make([]uint32, maxValues+1) },
	}
	for handle, mutate := range bad {
		g.send(subscribe(handle, "hive", chats, mutate))
		g.requireLost(fault.Invalid, handle)
	}
	g.send(subscribe(9, "hive", chats))
	g.requireAttached(9)

	g.send(make([]*fanoutv1.Command, maxCommands+1)...)
	require.Equal(t, fault.Invalid, fault.ReasonOf(g.waitClosed()))
}

func TestAttach_LimitsHandles(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	g := c.startNode(func(cfg *Config, _ *Deps) { cfg.MaxSubscriptions = 1 }).attach()
	g.send(subscribe(1, "hive", chats))
	g.requireAttached(1)
	g.send(subscribe(2, "hive", chats))
	g.requireLost(fault.Overloaded, 2)
}
