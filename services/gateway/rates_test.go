package gateway_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// quota is the answer to what comes too fast.
const quota = "rate-limited: quota exceeded; retry in 1s"

// Whatever comes too fast gets its answer, and nothing of it reaches ingest or search; other
// clients are not concerned.
func TestWhoIsTooFastIsTold(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
		c.EventRate, c.EventBurst, c.ReqRate, c.ReqBurst = 2, 1, 2, 1
	}))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	const many = 6
	for i := range many {
		c.Publish(nostrtest.Event(t, "alice", nostrtest.Content(strconv.Itoa(i))))
	}
	accepted := 0
	for range many {
		ok := c.Expect(wire.LabelOK)
		if ok.OK {
			accepted++
		} else {
			require.Equal(t, quota, ok.Message)
		}
	}
	require.Less(t, accepted, many)
	require.Len(t, gw.Ingests[0].Received(), accepted)

	for i := range many {
		c.Send(fmt.Sprintf(`["REQ","s%d",{"kinds":[1]}]`, i))
	}
	opened := 0
	for range many {
		if f := c.Next(); f.Label == wire.LabelEOSE {
			opened++
		} else {
			require.Equal(t, wire.LabelClosed, f.Label)
			require.Equal(t, quota, f.Message)
		}
	}
	require.Less(t, opened, many)
	for range many {
		c.Send(`["COUNT","c",{"kinds":[1]}]`)
	}
	counted := 0
	for range many {
		if f := c.Next(); f.Label == wire.LabelCount {
			counted++
		} else {
			require.Equal(t, wire.LabelClosed, f.Label)
			require.Equal(t, quota, f.Message)
		}
	}
	require.Less(t, counted, many)

	other := gw.Login(gatewaytest.OpenHost, "bob")
	other.Send(`["REQ","s",{"kinds":[1]}]`)
	other.ExpectEOSE("s")
}

// Who sends what is broken is not cut off, but read slowly, and connecting anew is no way out; who
// sends nothing broken is not concerned, from the same address.
func TestOffendersAreReadSlowly(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.ViolationRate, c.ViolationBurst = 1, 1 }))
	good := gw.Login(gatewaytest.OpenHost, "alice")
	for range 2 {
		c := gw.Login(gatewaytest.OpenHost, "bob")
		for range 2 {
			c.Send(`["REQ",`)
			require.True(t, strings.HasPrefix(c.Expect(wire.LabelNotice).Message, "invalid: "))
		}
		began := time.Now()
		c.Send(`["REQ","s",{"kinds":[1]}]`)
		good.Send(`["REQ","s",{"kinds":[1]}]`)
		good.ExpectEOSE("s")
		require.Empty(t, c.Frames, "who sends what is broken is answered later")
		c.ExpectEOSE("s")
		require.GreaterOrEqual(t, time.Since(began), 200*time.Millisecond)
	}
}

// A flood of the smallest frames is held back as such, not by what is in them.
func TestFramesAreReadAtARate(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.ReadRate, c.ReadBurst = 4<<10, 4<<10 }))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	for range 10 { // 1 KiB each
		c.Send(`["CLOSE","s"]`)
	}
	c.Send(`["REQ","a",{"kinds":[1]}]`)
	c.ExpectEOSE("a")
	began := time.Now()
	c.Send(`["REQ","b",{"kinds":[1]}]`) // they may all have come in one read, and this in the next
	c.ExpectEOSE("b")
	require.GreaterOrEqual(t, time.Since(began), 200*time.Millisecond)
}

// Connections of one address that send much share what the address may send; one that sends little
// does not wait.
func TestFloodsOfAnAddressAreReadAtARate(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) {
		c.IPReadRate, c.IPReadBurst = 4<<10, 4<<10
	}))
	c, calm := gw.Login(gatewaytest.OpenHost, "alice"), gw.Login(gatewaytest.OpenHost, "bob")
	flood := time.Now()
	for range 64 { // 1 KiB each: what each connection may send that has just come, what the address may, and some more
		c.Send(`["CLOSE","s"]`)
	}
	c.Send(`["REQ","a",{"kinds":[1]}]`)
	calm.Send(`["REQ","a",{"kinds":[1]}]`)
	calm.ExpectEOSE("a")
	require.Empty(t, c.Frames, "who floods is answered later")
	c.ExpectEOSE("a")
	require.GreaterOrEqual(t, time.Since(flood), 200*time.Millisecond)
}

// Until a client has sent a good event, and again after an invalid one, little of it is on the way
// at a time.
func TestTheUntrustedWait(t *testing.T) {
	const many, untrusted = 40, 16
	for _, tt := range []struct {
		name     string
		verdicts []fault.Reason // of the first events; the others get none
		want     int            // of the others, on the way at a time
	}{
		{"new", nil, untrusted},
		{"good", []fault.Reason{fault.Accepted}, many},
		{"known", []fault.Reason{fault.Duplicate}, many},
		{"forged", []fault.Reason{fault.Accepted, fault.Invalid}, untrusted},
		{"refused for another reason", []fault.Reason{fault.Accepted, fault.Restricted}, many},
	} {
		t.Run(tt.name, func(t *testing.T) {
			gw := gatewaytest.New(t)
			verdicts := tt.verdicts
			gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
				if len(verdicts) == 0 {
					return nil
				}
				v := &ingestv1.Verdict{Reason: verdicts[0]}
				verdicts = verdicts[1:]
				return v
			})
			c := gw.Login(gatewaytest.OpenHost, "alice")
			for i := range tt.verdicts {
				c.Publish(nostrtest.Event(t, "alice", nostrtest.Content(strconv.Itoa(i))))
				c.Expect(wire.LabelOK)
			}
			for i := range many {
				c.Publish(nostrtest.Event(t, "alice", nostrtest.Content("more"+strconv.Itoa(i))))
			}
			underWay := func() int { return len(gw.Ingests[0].Received()) - len(tt.verdicts) }
			// the fake does not tell
			require.Eventually(t, func() bool { return underWay() >= tt.want }, gatewaytest.Timeout, time.Millisecond)
			c.ExpectNoFrame()
			require.Equal(t, tt.want, underWay())
		})
	}
}
