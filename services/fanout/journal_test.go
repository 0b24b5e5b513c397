package fanout

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/bus"
	"github.com/apiary-relay/apiary/pkg/bus/subject"
	"github.com/apiary-relay/apiary/pkg/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// fakeJournal records published messages and returns one per page. Reads fail with NotFound until
// enableJournal is called.
type fakeJournal struct {
	lock     sync.Mutex
	messages map[uint32][]*searchv1.JournalMessage
	failures int // number of upcoming reads that fail with Overloaded
}

func (j *fakeJournal) enableJournal(failures int) {
	j.lock.Lock()
	defer j.lock.Unlock()
	j.messages, j.failures = map[uint32][]*searchv1.JournalMessage{}, failures
}

func (j *fakeJournal) record(partition uint32, at position.Position, batch []byte) {
	j.lock.Lock()
	defer j.lock.Unlock()
	if j.messages != nil {
		j.messages[partition] = append(j.messages[partition],
			&searchv1.JournalMessage{Epoch: at.Epoch, Sequence: at.Sequence, Batch: batch})
	}
}

func (j *fakeJournal) ReadJournal(
	_ context.Context, in *searchv1.ReadJournalRequest, _ ...grpc.CallOption,
) (*searchv1.ReadJournalResponse, error) {
	j.lock.Lock()
	defer j.lock.Unlock()
	if j.messages == nil {
		return nil, fault.New(fault.NotFound, "")
	}
	if j.failures--; j.failures >= 0 {
		return nil, fault.New(fault.Overloaded, "")
	}
	for _, m := range j.messages[in.GetPartition()] {
		at := position.After(m.GetEpoch(), m.GetSequence())
		if at.IsAfter(position.FromProto(in.GetAfter())) && !at.IsAfter(position.FromProto(in.GetUpto())) {
			return &searchv1.ReadJournalResponse{Messages: []*searchv1.JournalMessage{m}, Next: at.Proto()}, nil
		}
	}
	return &searchv1.ReadJournalResponse{}, nil
}

func TestJournal_RecoversLostStream(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.enableJournal(2)
	seen, missed := c.event("hive"), c.event("hive")
	c.publish(seen, missed)
	from := c.cursorAfter(seen)
	c.search.deleteChannel("hive", bob)
	secret := c.event("hive", versions(0, 1))
	c.publish(secret)
	c.server.RestartEmpty(t)
	c.reconnect()
	later := c.event("hive", versions(0, 1))
	c.publish(later)

	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice), resume(from)),
		subscribe(2, "hive", chats, asKeys(bob), resume(from)))
	g.requireAttached(1)
	g.requireAttached(2)
	require.True(t, g.requireDelivery(missed, 1).GetRecovered())
	require.True(t, g.requireDelivery(secret, 1).GetRecovered())
	require.False(t, g.requireDelivery(later, 1).GetRecovered())
	g.requireQuiet()
}

func TestJournal_TimeoutReportsGap(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.enableJournal(1 << 30)
	g := c.startNode(func(cfg *Config, _ *Deps) { cfg.ReplayTimeout = 200 * time.Millisecond }).attach()
	g.send(subscribe(1, "hive", chats, resume(position.Cursor{position.Events: position.After(1, 1)})))
	g.requireAttached(1)
	g.requireLost(fault.NotFound, 1)
}

func TestJournal_GapSparesNewerSubscriptionsInSameReplay(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	seen := c.event("hive")
	c.publish(seen, c.event("hive"))
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats, resume(position.Cursor{position.Events: position.After(1, 1)})),
		subscribe(2, "hive", chats, resume(c.cursorAfter(seen))))
	g.requireAttached(1)
	g.requireAttached(2)
	g.requireLost(fault.Overloaded, 2)
	g.requireLost(fault.NotFound, 1)
}

// overflowStream shrinks the stream and publishes enough events to evict the first ones.
func (c *cluster) overflowStream() (events []*event) {
	c.server.ShrinkStream(c.t, position.Events.Name(), 64<<10)
	for range 8 {
		e := c.event("hive", content(string(make([]byte, 4<<10))))
		c.publish(e)
		events = append(events, e)
	}
	return events
}

func TestJournal_RecoversEvictedMessages(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.search.enableJournal(1)
	events := c.overflowStream()
	g := c.startNode().attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(events[0]))))
	g.requireAttached(1)
	for _, e := range events[1:] {
		require.False(t, g.requireDelivery(e, 1).GetRecovered(), "Recovered is only for lost streams")
	}
	g.requireQuiet()
}

// laggingBus blocks the committed-event consumer until the test sends a message on first. It
// delivers that message and then starts the real consumer.
type laggingBus struct {
	*bus.Bus
	first chan *searchv1.JournalMessage
}

func (b laggingBus) ConsumeOrdered(
	ctx context.Context, stream, subj string, start uint64, handle func(context.Context, bus.Msg) error,
	opts ...bus.OrderedOption,
) error {
	if stream == subject.StreamEvents {
		select {
		case m := <-b.first:
			_ = handle(ctx, bus.Msg{Epoch: m.GetEpoch(), Sequence: m.GetSequence(), Data: m.GetBatch()})
		case <-ctx.Done():
		}
	}
	return b.Bus.ConsumeOrdered(ctx, stream, subj, start, handle, opts...)
}

// A consumer can learn of a gap after it has already delivered a message from that range.
func TestJournal_LateGap(t *testing.T) {
	t.Parallel()
	for seen, name := range []string{"continues from the journal", "reports a skipped message"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.search.enableJournal(0)
			lagging := laggingBus{c.bus, make(chan *searchv1.JournalMessage)}
			g := c.startNode(func(_ *Config, d *Deps) { d.Bus = lagging }).attach()
			g.send(subscribe(1, "hive", chats))
			g.requireAttached(1)
			events := c.overflowStream()
			lagging.first <- c.search.messages[events[0].envelope.GetHeader().GetPartition()][seen]
			g.requireDelivery(events[seen], 1)
			if seen > 0 {
				g.requireLost(fault.NotFound, 1)
				return
			}
			for _, e := range events[1:] {
				g.requireDelivery(e, 1)
			}
		})
	}
}
