package gateway_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestBatch_IsEquivalentToSingleDeliveries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		var clients []*gatewaytest.Client
		var handles []uint64
		for _, sub := range []string{"s", "s", "own"} {
			c := gw.Login(gatewaytest.OpenHost, "alice")
			c.Send(`["REQ","` + sub + `",{"limit":0}]`)
			c.ExpectEOSE(sub)
			clients, handles = append(clients, c), append(handles, gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle())
		}
		numbers := func(first, last int) (all []string) {
			for n := first; n <= last; n++ {
				all = append(all, gatewaytest.EventID(t, gatewaytest.NumberedEnvelope(t, n)))
			}
			return all
		}

		var items []*fanoutv1.Item
		for n := 10; n <= 90; n++ {
			items = append(items, gatewaytest.Delivery(uint64(n), gatewaytest.NumberedEnvelope(t, n), handles...))
		}
		items = append(items, gatewaytest.Delivery(91, gatewaytest.NumberedEnvelope(t, 91), handles...))
		items = append(items, gatewaytest.Delivery(92, gatewaytest.NumberedEnvelope(t, 92), handles[0]))
		items = append(items, gatewaytest.Delivery(93, gatewaytest.NumberedEnvelope(t, 93), handles...))
		items = append(items, &fanoutv1.Item{
			Item: &fanoutv1.Item_Lost{Lost: &fanoutv1.Lost{Handles: handles[1:2], Reason: fault.NotFound}},
		})
		items = append(items, gatewaytest.Delivery(94, gatewaytest.NumberedEnvelope(t, 94), handles...))
		gw.Fanouts[0].Link(t).Send(items...)

		want := [][]string{
			numbers(10, 94), append(numbers(10, 91), numbers(93, 93)...), append(numbers(10, 91), numbers(93, 94)...),
		}
		for i, c := range clients {
			sub := "s"
			if i == 2 {
				sub = "own"
			}
			for _, id := range want[i] {
				require.Equal(t, id, c.ExpectEvent(sub), "client %d", i)
			}
			if i == 1 {
				require.Equal(t, gatewaytest.Lagged, c.Expect(wire.LabelClosed).Message)
			}
			c.ExpectNoFrame()
		}
	})
}

func TestBatch_OverflowDeliversPrefixThenCloses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames = 100 }))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		handle := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle()
		env := gatewaytest.Envelope(t, "", nostrtest.Content(strings.Repeat("x", 5_000)))
		var items []*fanoutv1.Item
		for n := 1; n <= 400; n++ {
			items = append(items, gatewaytest.Delivery(uint64(n), env, handle))
		}
		gw.Fanouts[0].Link(t).Send(items...)
		events := 0
		for f := c.Next(); f.Label != wire.LabelClosed; f = c.Next() {
			require.Equal(t, wire.LabelEvent, f.Label, strconv.Itoa(events))
			events++
		}
		require.Equal(t, 100, events)
	})
}

func TestBatch_EndingWithAnEphemeralEventMovesThePosition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		gw.SetHistory(gatewaytest.Position(10))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, s := gw.NextSubscribe()
		gw.Fanouts[first].Link(t).Send(
			gatewaytest.Delivery(11, gatewaytest.NumberedEnvelope(t, 11), s.GetHandle()),
			gatewaytest.Delivery(0, gatewaytest.NumberedEnvelope(t, 12), s.GetHandle()))
		expectNumbered(t, c, "s", 11)
		expectNumbered(t, c, "s", 12)

		gw.Stop("fanout-" + strconv.Itoa(first))
		_, resumed := gw.NextSubscribe()
		require.Equal(t, int64(11), resumed.GetAfter().GetSeq(), "the other replica must not repeat the stored event")
	})
}
