package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// slowSink accepts one event per call.
type slowSink struct{ Target }

func (slowSink) Attached()              {}
func (slowSink) Ready() bool            { return true }
func (slowSink) Offer([]*hub.Event) int { return 1 }

func TestGroup_CheckpointNeverPassesRefusedEvent(t *testing.T) {
	m, err := metrics.New(noop.NewMeterProvider().Meter(""))
	require.NoError(t, err)
	lv := New(Config{Partitions: 1}, nil, nil, m)
	l := &link{parts: map[uint32]*progress{}, bindings: map[uint64]*binding{}, backlog: &lv.backlog}
	at := func(sequence uint64) position { return position{epoch: 1, sequence: sequence} }
	g, ok := lv.AttachGroup([]Spec{{Target: slowSink{}}}, slowSink{}, encodeCheckpoint(map[uint32]position{0: at(1)}))
	require.True(t, ok)
	a := g[0]
	a.registered = true
	bind := func() *binding {
		a.cur = lv.subscribe(a, l)
		a.cur.confirm(a.last)
		lv.onAttached(a.cur)
		return a.cur
	}
	watermark := func(sequence uint64, caughtUp ...uint64) {
		l.onWatermark(lv, &fanoutv1.Watermark{Cursor: cursor{events: at(sequence)}.proto(), CaughtUp: caughtUp}, l.count())
	}
	deliverTwo := func(b *binding, first uint64) {
		b.deliver(&pendingBatch{positions: []position{at(first), at(first + 1)}, at: at(first + 1)},
			hub.NewBatch(&hub.Event{}, &hub.Event{}))
		watermark(first+1, b.handle)
	}
	expect := func(sequence uint64, wantCaughtUp bool) {
		t.Helper()
		got, caughtUp := g.Checkpoint()
		require.Equal(t, encodeCheckpoint(map[uint32]position{0: at(sequence)}), got)
		require.Equal(t, wantCaughtUp, caughtUp)
	}

	isFailover := func() bool { return !l.queue[len(l.queue)-1].GetSubscribe().GetClientReplay() }

	old := bind()
	require.False(t, isFailover(), "starts from a checkpoint")
	expect(1, false)
	deliverTwo(old, 2)
	deliverTwo(old, 4) // before the loop handles the pause
	expect(2, false)
	lv.onPause(t.Context(), a)
	deliverTwo(old, 6) // was in flight when the loop handled it
	b := bind()
	require.False(t, isFailover(), "still replaying from the checkpoint")
	watermark(8, old.handle) // does not apply to b
	expect(2, false)
	require.True(t, b.replayOverdue(-time.Second))
	watermark(9, b.handle)
	expect(9, true)
	require.False(t, b.replayOverdue(-time.Second))
	b = bind()
	require.True(t, isFailover())
	deliverTwo(b, 10)
	lv.onPause(t.Context(), a)
	bind()
	require.False(t, isFailover(), "fell behind after catching up")
}

func TestCheckpoint_RoundsDownPositionsThatDoNotFit(t *testing.T) {
	oldest, near := position{1, 10, 3}, position{1, 99, 0}
	positions := map[uint32]position{7: oldest, 2: near, 3: {2, 11, 0}, 9: {1, 1 << 40, 0}}
	b := encodeCheckpoint(positions)
	require.False(t, decodeCheckpoint(b[1:], positions))
	require.True(t, decodeCheckpoint(b, positions))
	require.Equal(t, map[uint32]position{7: oldest, 2: near, 3: oldest, 9: oldest}, positions)
}
