package gateway_test

import (
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestPublish_RetriesOnAnotherReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithIngests(2))
		var first atomic.Bool
		victim := make(chan *gatewaytest.Ingest, 2)
		for _, in := range gw.Ingests {
			in.OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
				if first.CompareAndSwap(false, true) {
					victim <- in
					return nil
				}
				return &ingestv1.Verdict{}
			})
		}
		c := gw.Login(gatewaytest.OpenHost, "alice")
		ev := nostrtest.Event(t, "alice")
		c.Publish(ev)
		dead := gatewaytest.Receive(t, victim)
		dead.BreakStreams()
		f := c.Expect(wire.LabelOK)
		require.True(t, f.OK, f.Message)
		require.Equal(t, ev.ID, f.EventID)
		c.ExpectNoFrame()
	})
}

func TestPublish_RetriesOnlyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		in := gw.Ingests[0]
		got := make(chan struct{}, 10)
		in.OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
			got <- struct{}{}
			return nil
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Publish(nostrtest.Event(t, "alice"))
		gatewaytest.Receive(t, got)
		in.BreakStreams()
		gatewaytest.Receive(t, got) // retried on the same replica after it reconnects
		in.BreakStreams()
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Equal(t, "error: temporarily unavailable, try again", f.Message)
		c.ExpectNoFrame()
		require.Len(t, in.Received(), 2)
	})
}

func TestPublish_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
			c.SubmitTimeout = 200 * time.Millisecond
		}))
		late := make(chan *ingestv1.Submission, 1)
		gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
			late <- s
			return nil
		})
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Publish(nostrtest.Event(t, "alice"))
		gatewaytest.Receive(t, late)
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Contains(t, f.Message, "error: timed out")
		c.ExpectNoFrame()
	})
}

func TestPublish_FailsWithoutIngest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithIngests(0), gatewaytest.WithConfig(func(c *gateway.Config) {
			c.SubmitWait = 100 * time.Millisecond
		}))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Publish(nostrtest.Event(t, "alice"))
		f := c.Expect(wire.LabelOK)
		require.False(t, f.OK)
		require.Equal(t, "error: temporarily unavailable, try again", f.Message)
	})
}

func TestPublish_WaitsForIngestRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		gw.Stop("ingest-0")
		c.Publish(nostrtest.Event(t, "alice"))
		gw.StartIngest(0)
		f := c.Expect(wire.LabelOK)
		require.True(t, f.OK, f.Message)
	})
}

func TestPublish_PreservesConnectionOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 500
		gw := gatewaytest.New(t, gatewaytest.WithIngests(2))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		events := gatewaytest.UnsignedEvents(n, "a")
		go func() {
			for _, ev := range events {
				_ = c.WS.Write(t.Context(), websocket.MessageText, wire.AppendClientEvent(nil, nostrtest.Raw(ev)))
			}
		}()
		for range n {
			require.True(t, c.Expect(wire.LabelOK).OK)
		}
		got := append(gw.Ingests[0].Received(), gw.Ingests[1].Received()...)
		require.Len(t, got, n)
		for i, s := range got {
			require.Equal(t, string(nostrtest.Raw(events[i])), string(s.GetRaw()),
				"a connection's events should reach one replica in order")
		}
	})
}

func TestPublish_OneOKPerEventDespiteStreamFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, each = 8, 500
		gw := gatewaytest.New(t, gatewaytest.WithIngests(3))
		stop := make(chan struct{})
		var chaos sync.WaitGroup
		chaos.Go(func() {
			tick := time.NewTicker(20 * time.Millisecond)
			defer tick.Stop()
			for i := range 30 {
				select {
				case <-stop:
					return
				case <-tick.C:
					gw.Ingests[i%len(gw.Ingests)].BreakStreams()
				}
			}
		})
		var wg sync.WaitGroup
		for i := range clients {
			c := gw.Login(gatewaytest.OpenHost, "alice")
			events := gatewaytest.UnsignedEvents(each, strconv.Itoa(i))
			wg.Go(func() {
				for _, ev := range events {
					_ = c.WS.Write(t.Context(), websocket.MessageText, wire.AppendClientEvent(nil, nostrtest.Raw(ev)))
				}
			})
			wg.Go(func() {
				seen := make(map[nostr.ID]int)
				for range each {
					select {
					case f, ok := <-c.Frames:
						if ok && f.Label == wire.LabelOK {
							seen[f.EventID]++
						}
					case <-time.After(gatewaytest.Timeout):
					}
				}
				for _, ev := range events {
					if seen[ev.ID] != 1 {
						t.Errorf("event %s got %d OKs", ev.ID, seen[ev.ID])
					}
				}
			})
		}
		wg.Wait()
		close(stop)
		chaos.Wait()
	})
}

func TestPublish_PrefersOneReplicaPerCommunity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithIngests(3))
		var clients []*gatewaytest.Client
		for range 6 {
			clients = append(clients, gw.Login(gatewaytest.OpenHost, "alice"))
		}
		received := func() (counts []int) {
			for _, in := range gw.Ingests {
				counts = append(counts, len(in.Received()))
			}
			return counts
		}
		// The preference is stable once all streams are open.
		require.Eventually(t, func() bool {
			before := received()
			for i, ev := range gatewaytest.UnsignedEvents(len(clients), "") {
				clients[i].Publish(ev)
				clients[i].Expect(wire.LabelOK)
			}
			for i, n := range received() {
				if n-before[i] == len(clients) {
					return true
				}
			}
			return false
		}, gatewaytest.Timeout, time.Millisecond)
	})
}
