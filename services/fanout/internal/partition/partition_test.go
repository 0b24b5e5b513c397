package partition

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/limit"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// caughtUpPeer returns a gateway whose handles have all finished their replays, and their IDs.
func caughtUpPeer(t *testing.T, handles, queueItems int) (gw *peer, ids []uint64) {
	t.Helper()
	gw = &peer{link: deliver.NewLink(deliver.Limits{Items: queueItems, Bytes: 1 << 20, Handles: handles})}
	for id := range uint64(handles) {
		h, _, err := gw.link.Register(id, 0)
		require.NoError(t, err)
		gw.caughtUp, ids = append(gw.caughtUp, h), append(ids, id)
	}
	return gw, ids
}

// drain empties gw's queue without blocking.
func drain(t *testing.T, gw *peer) (items []*fanoutv1.Item) {
	t.Helper()
	for queued, _ := gw.link.Depth(); len(items) < queued; {
		next, err := gw.link.Next(t.Context())
		require.NoError(t, err)
		items = append(items, next...)
	}
	return items
}

func TestSendWatermarks_ListsEveryHandleOnce(t *testing.T) {
	for name, tt := range map[string]struct{ handles, queueItems, ticks int }{
		"one full watermark": {deliver.MaxCaughtUp, 1, 1},
		"several watermarks": {2*deliver.MaxCaughtUp + 1, 3, 1},
		"queue fills up":     {2*deliver.MaxCaughtUp + 1, 1, 3},
	} {
		t.Run(name, func(t *testing.T) {
			p := &Partition{cursor: position.Cursor{position.After(1, 7), position.After(1, 3)}}
			gw, want := caughtUpPeer(t, tt.handles, tt.queueItems)
			var got []uint64
			for range tt.ticks {
				p.sendWatermarks(gw)
				for _, item := range drain(t, gw) {
					w := item.GetWatermark()
					require.LessOrEqual(t, len(w.GetCaughtUp()), deliver.MaxCaughtUp)
					require.Equal(t, p.cursor, position.CursorFromProto(w.GetCursor(), position.Cursor{}))
					got = append(got, w.GetCaughtUp()...)
				}
			}
			require.Equal(t, want, got)
			p.sendWatermarks(gw)
			require.Empty(t, drain(t, gw))
		})
	}
}

// Listing the handle would let the gateway resume it after the event that it missed.
func TestSendWatermarks_OmitsHandleThatMissedDelivery(t *testing.T) {
	p := &Partition{cursor: position.Cursor{position.After(1, 7)}}
	gw, ids := caughtUpPeer(t, 2, 1)
	served, missed := gw.caughtUp[:1], gw.caughtUp[1:]
	gw.link.Deliver(&deliver.Delivery{}, served) // fills the queue
	p.sendWatermarks(gw)
	gw.link.Deliver(&deliver.Delivery{}, missed)
	items := drain(t, gw)
	require.Len(t, items, 2)
	require.Equal(t, ids[:1], items[0].GetDelivery().GetHandles())
	require.Equal(t, ids[1:], items[1].GetLost().GetHandles())

	_, _, err := gw.link.Register(ids[1], 0) // resubscribed, and not yet replayed
	require.NoError(t, err)
	p.sendWatermarks(gw)
	items = drain(t, gw)
	require.Len(t, items, 1)
	require.Equal(t, ids[:1], items[0].GetWatermark().GetCaughtUp())
}

func TestQueueReplay_RotatesSlotsAmongCommunities(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		p := New(0, Config{}, Deps{ClientReplaySlots: limit.NewFairSemaphore(1, nil)})
		for _, community := range []int64{1, 1, 1, 1, 2} {
			gw := &peer{replays: map[int64]*replayQueue{}}
			p.queueReplay(ctx, &subscription{Subscribe: Subscribe{Community: community, ClientReplay: true}, peer: gw})
			synctest.Wait()
		}
		for _, community := range []int64{1, 1, 2, 1, 1} {
			r := (<-p.replayed).replay
			require.Equal(t, community, r.queue.key)
			p.closeReplay(r)
			require.Empty(t, r.peer.replays)
		}
	})
}
