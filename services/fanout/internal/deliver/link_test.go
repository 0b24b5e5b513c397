package deliver

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func register(t *testing.T, l *Link, id uint64) *Handle {
	t.Helper()
	h, err := l.Register(id, 3)
	require.NoError(t, err)
	return h
}

func delivery(seq uint64) *Delivery {
	return &Delivery{
		Size:     100,
		Envelope: &commonv1.Envelope{Header: &commonv1.Header{Seq: int64(seq)}, Raw: []byte("{}")},
	}
}

func next(t *testing.T, l *Link) []*fanoutv1.Item {
	t.Helper()
	items, err := l.Next(t.Context())
	require.NoError(t, err)
	return items
}

func TestLink_PreservesOrder(t *testing.T) {
	t.Parallel()
	l := NewLink(Limits{Items: 10, Bytes: 1 << 20, Handles: 10})
	a, b := register(t, l, 1), register(t, l, 2)
	l.Attached(a)
	n, ok := l.Deliver(delivery(5), []*Handle{a, b})
	require.True(t, ok)
	require.Equal(t, 2, n)
	l.Watermark(3, &commonv1.Position{Epoch: 1, Seq: 1})
	items := next(t, l)
	require.Len(t, items, 3)
	require.Equal(t, uint64(1), items[0].GetAttached().GetHandle())
	require.Equal(t, []uint64{1, 2}, items[1].GetDelivery().GetHandles())
	require.Equal(t, int64(5), items[1].GetDelivery().GetEnvelope().GetHeader().GetSeq())
	require.Equal(t, int64(3), items[2].GetWatermark().GetCommunity())
	count, bytes := l.Depth()
	require.Zero(t, count)
	require.Zero(t, bytes)
}

func TestDeliver_OverflowDropsOnlyRecipients(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]Limits{
		"items": {Items: 2, Bytes: 1 << 20, Handles: 10},
		"bytes": {Items: 100, Bytes: 400, Handles: 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := NewLink(limits)
			a, b, c := register(t, l, 1), register(t, l, 2), register(t, l, 3)
			for seq := range uint64(2) {
				_, ok := l.Deliver(delivery(seq), []*Handle{a, b, c})
				require.True(t, ok)
			}
			_, ok := l.Deliver(delivery(2), []*Handle{a})
			require.False(t, ok)
			_, ok = l.Deliver(delivery(3), []*Handle{a, b})
			require.False(t, ok)
			require.False(t, a.alive)
			require.True(t, c.alive)

			items := next(t, l)
			require.Len(t, items, 3, "want two deliveries and one merged Lost")
			lost := items[2].GetLost()
			require.Equal(t, []uint64{1, 2}, lost.GetHandles())
			require.Equal(t, fault.Overloaded, lost.GetReason())

			n, ok := l.Deliver(delivery(4), []*Handle{a, b, c})
			require.True(t, ok)
			require.Equal(t, 1, n, "dropped handles must stay dropped after the queue empties")
			require.Equal(t, []uint64{3}, next(t, l)[0].GetDelivery().GetHandles())
		})
	}
}

func TestDeliver_OversizedItemFitsEmptyQueue(t *testing.T) {
	t.Parallel()
	l := NewLink(Limits{Items: 2, Bytes: 10, Handles: 1})
	_, ok := l.Deliver(delivery(1), []*Handle{register(t, l, 1)})
	require.True(t, ok)
}

func TestWatermark_SkippedWhenFullUnlessItListsHandles(t *testing.T) {
	t.Parallel()
	l := NewLink(Limits{Items: 1, Bytes: 1 << 20, Handles: 1})
	l.Watermark(1, nil)
	l.Watermark(1, nil)
	l.Watermark(1, nil, register(t, l, 7))
	items := next(t, l)
	require.Len(t, items, 2)
	require.Equal(t, []uint64{7}, items[1].GetWatermark().GetCaughtUp())
}

func TestRegister_InvalidatesReplacedHandle(t *testing.T) {
	t.Parallel()
	l := NewLink(Limits{Items: 10, Bytes: 1 << 20, Handles: 1})
	old := register(t, l, 7)
	require.Same(t, old, l.Unregister(7))
	h := register(t, l, 7)
	l.Attached(old)
	l.Drop(old, fault.Overloaded, "late")
	n, ok := l.Deliver(delivery(1), []*Handle{old})
	require.True(t, ok)
	require.Zero(t, n)
	count, _ := l.Depth()
	require.Zero(t, count)

	_, err := l.Register(8, 4)
	require.ErrorIs(t, err, ErrTooManyHandles)
	require.Same(t, h, l.Unregister(7))
	require.Nil(t, l.Unregister(7))
}

func TestClose_FlushesQueue(t *testing.T) {
	t.Parallel()
	l := NewLink(Limits{Items: 10, Bytes: 1 << 20, Handles: 2})
	h := register(t, l, 1)
	_, ok := l.Deliver(delivery(1), []*Handle{h})
	require.True(t, ok)
	l.Close()
	n, ok := l.Deliver(delivery(2), []*Handle{h})
	require.True(t, ok)
	require.Zero(t, n)
	require.Len(t, next(t, l), 1)
	_, err := l.Next(t.Context())
	require.ErrorIs(t, err, io.EOF)
}

// nextWithSize returns the next batch and its encoded size.
func nextWithSize(t *testing.T, l *Link) (items []*fanoutv1.Item, bytes int) {
	t.Helper()
	items = next(t, l)
	return items, proto.Size(&fanoutv1.AttachResponse{Items: items})
}

// sizedDelivery returns a delivery with a payload of the given length and an accurate Size.
func sizedDelivery(seq uint64, content int) *Delivery {
	d := &Delivery{
		Epoch:    time.Now().UnixNano(),
		Envelope: &commonv1.Envelope{Header: &commonv1.Header{Seq: int64(seq)}, Raw: bytes.Repeat([]byte("x"), content)},
	}
	d.Size = proto.Size(d.Envelope)
	return d
}

func TestNext_LimitsBatchSize(t *testing.T) {
	t.Parallel()
	const deliveries = 1000
	l := NewLink(Limits{Items: 2 * deliveries, Bytes: 64 << 20, Handles: deliveries})
	var handles []*Handle
	for id := range uint64(deliveries) {
		handles = append(handles, register(t, l, id+1<<50))
	}
	for seq := range uint64(deliveries) {
		_, ok := l.Deliver(sizedDelivery(seq, 500), handles[:1])
		require.True(t, ok)
		l.Attached(handles[seq])
	}
	var seqs []int64
	batches := 0
	for ; len(seqs) < deliveries; batches++ {
		items, size := nextWithSize(t, l)
		require.LessOrEqual(t, size, rpc.BatchBytes)
		for _, i := range items {
			if d := i.GetDelivery(); d != nil {
				seqs = append(seqs, d.GetEnvelope().GetHeader().GetSeq())
			}
		}
	}
	require.IsIncreasing(t, seqs)
	require.Less(t, batches, deliveries/30)

	for range 2 {
		_, ok := l.Deliver(sizedDelivery(0, rpc.BatchBytes), handles[:1])
		require.True(t, ok)
	}
	require.Len(t, next(t, l), 1)
	require.Len(t, next(t, l), 1)

	for range deliveries {
		l.Watermark(1, &commonv1.Position{Epoch: 1, Seq: 1})
	}
	items, size := nextWithSize(t, l)
	require.LessOrEqual(t, size, rpc.BatchBytes)
	require.Greater(t, len(items), deliveries/4)
}

// Handle lists count toward maxBatchBytes but not toward rpc.BatchBytes.
func TestNext_BatchesEventsWithManyHandles(t *testing.T) {
	t.Parallel()
	const subscribers, deliveries = 2000, 40
	l := NewLink(Limits{Items: 1000, Bytes: 64 << 20, Handles: subscribers})
	var handles []*Handle
	for id := range uint64(subscribers) {
		handles = append(handles, register(t, l, id+1<<50))
	}
	for seq := range uint64(deliveries) {
		_, ok := l.Deliver(sizedDelivery(seq, 500), handles)
		require.True(t, ok)
	}
	items, size := nextWithSize(t, l)
	require.Len(t, items, deliveries)
	require.LessOrEqual(t, size, maxBatchBytes)
	for seq := range uint64(2 * deliveries) {
		_, ok := l.Deliver(sizedDelivery(seq, 50), handles)
		require.True(t, ok)
	}
	items, size = nextWithSize(t, l)
	require.Less(t, len(items), 2*deliveries)
	require.LessOrEqual(t, size, maxBatchBytes)
	require.Zero(t, len(next(t, l))-(2*deliveries-len(items)))

	for _, h := range handles {
		l.Drop(h, fault.Overloaded, "")
	}
	items, size = nextWithSize(t, l)
	require.Len(t, items, 1)
	require.LessOrEqual(t, size, rpc.BatchBytes)
}

func TestWaitWritable_BlocksWhileFull(t *testing.T) {
	t.Parallel()
	l := NewLink(Limits{Items: 2, Bytes: 1 << 20, Handles: 2})
	require.NoError(t, l.WaitWritable(t.Context()))
	l.Reject(1, fault.Invalid, "bad filter")
	l.Reject(2, fault.Overloaded, "draining")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, l.WaitWritable(ctx), context.Canceled)
	done := make(chan error, 1)
	go func() { done <- l.WaitWritable(t.Context()) }()
	require.Len(t, next(t, l), 2)
	require.NoError(t, <-done)
}
