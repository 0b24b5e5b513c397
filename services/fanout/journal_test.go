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

// journal has what a test publishes, a message on each page. It has nothing unless it is told to
// keep.
type journal struct {
	lock     sync.Mutex
	messages map[uint32][]*searchv1.JournalMessage
	unready  int // so many questions come too early
}

func (j *journal) keep(unready int) {
	j.lock.Lock()
	defer j.lock.Unlock()
	j.messages, j.unready = map[uint32][]*searchv1.JournalMessage{}, unready
}

func (j *journal) note(partition uint32, at position.Position, batch []byte) {
	j.lock.Lock()
	defer j.lock.Unlock()
	if j.messages != nil {
		j.messages[partition] = append(j.messages[partition],
			&searchv1.JournalMessage{Epoch: at.Epoch, Sequence: at.Sequence, Batch: batch})
	}
}

func (j *journal) ReadJournal(
	_ context.Context, in *searchv1.ReadJournalRequest, _ ...grpc.CallOption,
) (*searchv1.ReadJournalResponse, error) {
	j.lock.Lock()
	defer j.lock.Unlock()
	if j.messages == nil {
		return nil, fault.New(fault.NotFound, "")
	}
	if j.unready--; j.unready >= 0 {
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

func TestALostStreamIsRecovered(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.directory.keep(2)
	had, rest := c.event("hive"), c.event("hive")
	c.publish(had, rest)
	from := c.cursorAfter(had)
	c.directory.remove("hive", bob)
	secret := c.event("hive", versions(0, 1))
	c.publish(secret)
	c.server.RestartEmpty(t)
	c.reconnect()
	later := c.event("hive", versions(0, 1))
	c.publish(later)

	g := c.node().attach()
	g.send(subscribe(1, "hive", chats, asKeys(alice), resume(from)),
		subscribe(2, "hive", chats, asKeys(bob), resume(from)))
	g.attached(1)
	g.attached(2)
	require.True(t, g.delivered(rest, 1).GetRecovered())
	require.True(t, g.delivered(secret, 1).GetRecovered())
	require.False(t, g.delivered(later, 1).GetRecovered())
	g.silent()
}

func TestAJournalThatNeverAnswersIsAGap(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.directory.keep(1 << 30)
	g := c.node(func(cfg *Config, _ *Deps) { cfg.ReplayTimeout = 200 * time.Millisecond }).attach()
	g.send(subscribe(1, "hive", chats, resume(position.Cursor{position.Events: position.After(1, 1)})))
	g.attached(1)
	g.lost(fault.NotFound, 1)
}

// overrun publishes more than the stream holds from now on.
func (c *cell) overrun() (events []*event) {
	require.NoError(c.t, c.bus.EnsureStreams(c.t.Context(), bus.StreamOptions{EventsMaxBytes: 64 << 10}))
	for range 8 {
		e := c.event("hive", content(string(make([]byte, 4<<10))))
		c.publish(e)
		events = append(events, e)
	}
	return events
}

func TestWhatLeftTheStreamIsResumedFromTheJournal(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.directory.keep(1)
	events := c.overrun()
	g := c.node().attach()
	g.send(subscribe(1, "hive", chats, resume(c.cursorAfter(events[0]))))
	g.attached(1)
	for _, e := range events[1:] {
		require.False(t, g.delivered(e, 1).GetRecovered(), "nothing is missing before it")
	}
	g.silent()
}

// overtakenBus is a bus on which committed events are consumed only when the test says so, after a
// message that it names.
type overtakenBus struct {
	*bus.Bus
	first chan *searchv1.JournalMessage
}

func (b overtakenBus) ConsumeOrdered(
	ctx context.Context, stream, subj string, start uint64, handle func(context.Context, bus.Msg) error,
	opts ...bus.OrderedOption,
) error {
	if stream == subject.StreamEvents {
		select {
		case m := <-b.first:
			_ = handle(ctx, bus.Msg{Epoch: m.GetEpoch(), Sequence: m.GetSequence(), Data: m.GetBatch()}) // fails only with ctx
		case <-ctx.Done():
		}
	}
	return b.Bus.ConsumeOrdered(ctx, stream, subj, start, handle, opts...)
}

// A consumer that the stream's limits have overtaken hears of it late: it may have had messages of
// the gap.
func TestAConsumerThatWasOvertaken(t *testing.T) {
	t.Parallel()
	for had, name := range []string{"goes on from the journal", "says so if it has passed over something"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCell(t)
			c.directory.keep(0)
			late := overtakenBus{c.bus, make(chan *searchv1.JournalMessage)}
			g := c.node(func(_ *Config, d *Deps) { d.Bus = late }).attach()
			g.send(subscribe(1, "hive", chats))
			g.attached(1)
			events := c.overrun()
			late.first <- c.directory.messages[events[0].envelope.GetHeader().GetPartition()][had]
			g.delivered(events[had], 1)
			if had > 0 {
				g.lost(fault.NotFound, 1)
				return
			}
			for _, e := range events[1:] {
				g.delivered(e, 1)
			}
		})
	}
}
