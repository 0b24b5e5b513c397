package live_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func delivery(sequence uint64, env *commonv1.Envelope, handles ...uint64) *fanoutv1.Item {
	return &fanoutv1.Item{Item: &fanoutv1.Item_Delivery{Delivery: &fanoutv1.Delivery{
		Partition: gatewaytest.Partition(gatewaytest.OpenCommunity, ""), Stream: commonv1.Stream_STREAM_EVENTS,
		Position: gatewaytest.Position(sequence), Handles: handles, Envelope: env,
	}}}
}

func TestBatch_IsEquivalentToSingleDeliveries(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			return send(&searchv1.QueryResponse{Snapshot: gatewaytest.Snapshot(15, 15)})
		}
	})
	var clients []*gatewaytest.Client
	var handles []uint64
	for i, sub := range []string{"s", "s", "own", "s"} { // the last client's history covers events before 15
		c := gw.Login(gatewaytest.OpenHost, "alice")
		limit := `{"limit":0}`
		if i == 3 {
			limit = `{"limit":5}`
		}
		c.Send(`["REQ","` + sub + `",` + limit + `]`)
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
	for n := 10; n < 90; n++ {
		items = append(items, delivery(uint64(n), gatewaytest.NumberedEnvelope(t, n), handles...))
	}
	items = append(items, delivery(90, gatewaytest.NumberedEnvelope(t, 50), handles...)) // published again
	items = append(items, delivery(91, gatewaytest.NumberedEnvelope(t, 91), handles...))
	items = append(items, delivery(92, gatewaytest.NumberedEnvelope(t, 92), handles[0]))
	items = append(items, delivery(93, gatewaytest.NumberedEnvelope(t, 93), handles...))
	items = append(items, &fanoutv1.Item{
		Item: &fanoutv1.Item_Lost{Lost: &fanoutv1.Lost{Handles: handles[1:2], Reason: fault.NotFound}},
	})
	items = append(items, delivery(94, gatewaytest.NumberedEnvelope(t, 94), handles...))
	gw.Fanouts[0].Link(t).Send(items...)
	// These subscriptions already have the first event of this batch.
	gw.Fanouts[0].Link(t).Send(delivery(94, gatewaytest.NumberedEnvelope(t, 94), handles[2:]...),
		delivery(95, gatewaytest.NumberedEnvelope(t, 95), handles[2:]...))

	want := [][]string{
		append(numbers(10, 89), numbers(91, 94)...),
		append(append(numbers(10, 89), numbers(91, 91)...), numbers(93, 93)...),
		append(append(numbers(10, 89), numbers(91, 91)...), numbers(93, 95)...),
		append(append(numbers(15, 89), numbers(91, 91)...), numbers(93, 95)...),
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
}

func TestBatch_OverflowDeliversPrefixThenCloses(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SendQueueFrames = 100 }))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	handle := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetHandle()
	env := gatewaytest.Envelope(t, "", 100, nostrtest.Content(strings.Repeat("x", 5_000)))
	var items []*fanoutv1.Item
	for n := 1; n <= 400; n++ {
		items = append(items, delivery(uint64(n), gatewaytest.CloneWithID(env, n), handle))
	}
	gw.Fanouts[0].Link(t).Send(items...)
	events := 0
	for f := c.Next(); f.Label != wire.LabelClosed; f = c.Next() {
		require.Equal(t, wire.LabelEvent, f.Label, strconv.Itoa(events))
		events++
	}
	require.Equal(t, 100, events)
}
