package gateway_test

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestLive_SpreadsLargeCommunityWithoutGapsOrDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const subs = 9
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(3), gatewaytest.WithConfig(func(c *gateway.Config) {
			c.SpreadSubscriptions = subs / 3
		}))
		var replicas []*replayer
		for _, f := range gw.Fanouts {
			replicas = append(replicas, newReplayer(f, true))
		}
		var clients []*gatewaytest.Client
		for range subs {
			c := gw.Login(gatewaytest.OpenHost, "alice")
			c.Send(`["REQ","s",{"limit":0}]`)
			c.ExpectEOSE("s")
			clients = append(clients, c)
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
		published := 0
		publish := func() {
			env := committed(published)
			published++
			for _, r := range replicas {
				r.publish(env)
			}
			for _, c := range clients {
				f := c.Expect(wire.LabelEvent)
				require.Contains(t, string(f.RawEvent), `"event `+strconv.Itoa(published-1)+`"`)
			}
		}
		require.Eventually(t, func() bool {
			publish()
			counts := serving()
			return counts[0] == 3 && counts[1] == 3 && counts[2] == 3
		}, gatewaytest.Timeout, 10*time.Millisecond, "subscriptions were not spread evenly")
		publish()
		clients[0].ExpectNoFrame()
	})
}
