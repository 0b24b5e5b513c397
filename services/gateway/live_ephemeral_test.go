package gateway_test

import (
	"strconv"
	"testing"
	"testing/synctest"

	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestLive_DeliversEphemeralEventOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
		gw.SetHistory(gatewaytest.Position(10))
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Send(`["REQ","s",{"limit":0}]`)
		c.ExpectEOSE("s")
		first, _ := gw.NextSubscribe()
		for _, n := range []int{1, 1, 2} { // a submission is retried
			gw.Fanouts[first].Publish(0, gatewaytest.NumberedEnvelope(t, n))
		}
		expectNumbered(t, c, "s", 1)
		expectNumbered(t, c, "s", 2)

		gw.Fanouts[1-first].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
			l.SendAttached(s)
			for n := 1; n <= 3; n++ { // the other replica is behind
				l.Deliver(0, gatewaytest.NumberedEnvelope(t, n), s.GetHandle())
			}
			return true
		})
		gw.Stop("fanout-" + strconv.Itoa(first))
		expectNumbered(t, c, "s", 3)
	})
}
