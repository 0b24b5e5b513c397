package live_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// A resubmitted ephemeral event is in the stream twice. The node that takes over between the two
// copies cannot recognize the second one.
func TestLive_DropsDuplicateAcrossFailover(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithFanouts(2))
	gw.WaitForLinks()
	for _, f := range gw.Fanouts {
		f.SetHead(10)
	}
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	first, _ := gw.NextSubscribe()
	typed := gatewaytest.Envelope(t, "", 0, nostrtest.Content("typing"), nostrtest.Kind(20001))
	gw.Fanouts[first].Publish(11, typed)
	require.Equal(t, gatewaytest.EventID(t, typed), c.ExpectEvent("s"))

	gw.Fanouts[1-first].OnSubscribe(func(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
		l.SendAttached(s, 13)
		l.Deliver(14, typed, s.GetHandle())
		l.Deliver(15, gatewaytest.NumberedEnvelope(t, 15), s.GetHandle())
		return true
	})
	gw.Stop("fanout-" + strconv.Itoa(first))
	gw.NextSubscribe()
	expectNumbered(t, c, "s", 15)
}

func TestLive_ReplaysFirstCopyAfterSecondWasSeen(t *testing.T) {
	gw := gatewaytest.New(t)
	gw.Fanouts[0].SetHead(10)
	alice, bob := gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "bob")
	alice.Send(`["REQ","a",{"limit":0}]`)
	alice.ExpectEOSE("a")
	a := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	bob.Send(`["REQ","b",{"limit":0}]`)
	bob.ExpectEOSE("b")
	b := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)

	l, copied := gw.Fanouts[0].Link(t), gatewaytest.NumberedEnvelope(t, 11)
	l.Deliver(12, copied, a.GetHandle())
	require.Equal(t, gatewaytest.EventID(t, copied), alice.ExpectEvent("a"))
	l.Deliver(11, copied, b.GetHandle())
	require.Equal(t, gatewaytest.EventID(t, copied), bob.ExpectEvent("b"))
	l.Deliver(12, copied, b.GetHandle())
	l.Deliver(13, gatewaytest.NumberedEnvelope(t, 13), a.GetHandle(), b.GetHandle())
	expectNumbered(t, alice, "a", 13)
	expectNumbered(t, bob, "b", 13)
}

func TestLive_DeduplicatesPerCommunity(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Send(`["REQ","s",{"limit":0}]`)
	c.ExpectEOSE("s")
	s := gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	l := gw.Fanouts[0].Link(t)
	here, there := gatewaytest.NumberedEnvelope(t, 11), gatewaytest.NumberedEnvelope(t, 11)
	there.Header.Community++
	l.Deliver(11, there, 999_999)
	l.Deliver(12, here, s.GetHandle())
	require.Equal(t, gatewaytest.EventID(t, here), c.ExpectEvent("s"))
}
