package live_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestLive_SpreadsHotTopicWithoutGapsOrDuplicates(t *testing.T) {
	const subs = 9
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(3), gatewaytest.WithConfig(func(c *gateway.Config) {
		c.SpreadSubscriptions = subs / 3
	}))
	gw.WaitForLinks()
	var nodes []*replayer
	for _, f := range gw.Fanouts {
		r := &replayer{
			node: f, live: make(map[*gatewaytest.Link][]uint64), dead: make(map[*gatewaytest.Link]bool), reliable: true,
		}
		f.OnSubscribe(r.subscribe)
		nodes = append(nodes, r)
	}
	c := gw.Login(gatewaytest.OpenHost, "alice")
	for i := range subs {
		c.Send(`["REQ","s` + strconv.Itoa(i) + `",{"limit":0}]`)
	}
	for range subs {
		c.Expect(wire.LabelEOSE)
	}
	serving := func() (counts []int) {
		for _, f := range gw.Fanouts {
			n := 0
			for _, l := range f.Links() {
				n += l.NumSubscriptions()
			}
			counts = append(counts, n)
		}
		return counts
	}
	next := make(map[string]int)
	published := 0
	publish := func() {
		env := committed(published)
		published++
		for _, r := range nodes {
			r.publish(env)
		}
		for range subs {
			f := c.Expect(wire.LabelEvent)
			require.Contains(t, string(f.RawEvent), `"event `+strconv.Itoa(next[f.SubID])+`"`, "subscription %s", f.SubID)
			next[f.SubID]++
		}
	}
	require.Eventually(t, func() bool {
		publish()
		counts := serving()
		return counts[0] == 3 && counts[1] == 3 && counts[2] == 3
	}, gatewaytest.Timeout, 10*time.Millisecond, "subscriptions were not spread evenly")
	publish()
	c.ExpectNoFrame()
}
