package hub_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func bytesOf(f wsframe.Frame) string { return string(f.Head) + string(f.Body) }

func event(size int) (*hub.Event, []byte) {
	raw := []byte(`{"content":"` + strings.Repeat("x", size) + `"}`)
	return hub.NewEvent(raw), raw
}

func TestBatch_SharedFramesMatchIndividualFrames(t *testing.T) {
	many := make([]int, 300)
	for i := range many {
		many[i] = 10 * i
	}
	for name, sizes := range map[string][]int{
		"small": {10}, "16-bit length": {300}, "large": {100_000}, "several": {10, 300, 20},
		"with a large one": {10, 100_000, 20}, "many": many,
	} {
		t.Run(name, func(t *testing.T) {
			var events []*hub.Event
			want := map[string]string{}
			ids := []string{"a", "b", `q"uote`}
			for _, size := range sizes {
				ev, raw := event(size)
				events = append(events, ev)
				for _, id := range ids {
					want[id] += bytesOf(hub.Stored(hub.Prefix(id), raw))
				}
			}
			batch := hub.NewBatch(events...)
			for _, id := range []string{"a", "b", "a", "a", "b", `q"uote`, "a"} {
				var got strings.Builder
				count := 0
				for _, f := range batch.Frames(id, hub.Prefix(id)) {
					require.True(t, f.Count() == 1 || f.Size() <= 32<<10)
					require.LessOrEqual(t, f.Count(), 64)
					got.WriteString(bytesOf(f))
					count += f.Count()
				}
				require.Equal(t, want[id], got.String())
				require.Equal(t, len(sizes), count)
			}
			one, two := batch.Frames("a", hub.Prefix("a")), batch.Frames("a", hub.Prefix("a"))
			require.Same(t, &one[0].Head[0], &two[0].Head[0], "equal subscription IDs must share frames")
			other := batch.Frames("never seen", hub.Prefix("never seen"))
			require.Same(t, &events[0].Frame(nil).Body[0], &other[0].Body[0], "the event's bytes are not copied")
		})
	}
	require.JSONEq(t, `["EVENT","s",{"id":1}]`, string(hub.Stored(hub.Prefix("s"), []byte(`{"id":1}`)).Head[2:]))
}

// member is a fake connection that closes a fixed time after Restart.
type member struct {
	conns       *hub.Conns
	closeDelay  time.Duration
	restartedAt time.Time
	wg          *sync.WaitGroup
}

func (m *member) Restart(time.Time) {
	m.restartedAt = time.Now()
	m.wg.Go(func() {
		timer := time.NewTimer(m.closeDelay)
		<-timer.C
		m.conns.Leave(m)
		m.conns.Release()
	})
}
func (m *member) Kill() {}

func fill(t *testing.T, c *hub.Conns, n int, wg *sync.WaitGroup) []*member {
	t.Helper()
	var all []*member
	for range n {
		require.True(t, c.Reserve())
		m := &member{conns: c, closeDelay: time.Second, wg: wg}
		require.True(t, c.Join(m))
		all = append(all, m)
	}
	return all
}

func TestConns_IsEmptyAfterLastRelease(t *testing.T) {
	c := hub.NewConns()
	require.True(t, c.Reserve())
	require.True(t, c.Reserve())
	c.Refuse()
	require.False(t, c.Reserve())
	require.False(t, c.Join(&member{}))
	c.Release()
	select {
	case <-c.Empty():
		require.Fail(t, "Empty was closed with a slot in use")
	default:
	}
	c.Release()
	<-c.Empty()
}

func TestDrain_SpreadsRestartsOverWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hub.NewConns()
		var wg sync.WaitGroup
		all := fill(t, c, 1000, &wg)
		start := time.Now()
		c.Drain(t.Context(), 20*time.Second, time.Time{})
		require.False(t, c.Reserve())
		perSecond := make(map[int]int)
		for _, m := range all {
			perSecond[int(m.restartedAt.Sub(start)/time.Second)]++
		}
		require.LessOrEqual(t, len(perSecond), 21)
		for s, n := range perSecond {
			require.LessOrEqual(t, n, 100, "second %d", s)
		}
		require.GreaterOrEqual(t, len(perSecond), 19)
		require.Zero(t, c.Len())
		wg.Wait()
	})
}

func TestDrain_StopsWhenContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hub.NewConns()
		var wg sync.WaitGroup
		fill(t, c, 100, &wg)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		start := time.Now()
		c.Drain(ctx, time.Minute, time.Time{})
		require.Equal(t, 2*time.Second, time.Since(start))
		wg.Wait()
	})
}

func TestDrain_NoConnections(t *testing.T) {
	c := hub.NewConns()
	c.Drain(t.Context(), time.Hour, time.Time{})
	<-c.Empty()
}
