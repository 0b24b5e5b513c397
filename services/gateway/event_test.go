package gateway_test

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestVerdictsBecomeOKs(t *testing.T) {
	for _, tt := range []struct {
		name   string
		reason fault.Reason
		msg    string
		ok     bool
		want   string
	}{
		{"accepted", fault.Accepted, "", true, ""},
		{"with a message", fault.Accepted, "welcome", true, "welcome"},
		{"duplicate", fault.Duplicate, "a newer version is stored", true, "duplicate: a newer version is stored"},
		{"invalid", fault.Invalid, "bad signature", false, "invalid: bad signature"},
		{"restricted", fault.Restricted, "not a channel member", false, "restricted: not a channel member"},
		{"rate-limited", fault.RateLimited, "", false, "rate-limited: slow down"},
		{"internal", fault.InternalFault, "internal (ref 1a2b3c4d)", false, "error: internal (ref 1a2b3c4d)"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			gw := gatewaytest.New(t)
			gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
				return &ingestv1.Verdict{Reason: tt.reason, Message: tt.msg}
			})
			c := gw.Login(gatewaytest.OpenHost, "alice")
			ev := nostrtest.Event(t, "alice", nostrtest.Content("raw \"bytes\" é"))
			c.Publish(ev)
			f := c.Expect(wire.LabelOK)
			require.Equal(t, ev.ID, f.EventID)
			require.Equal(t, tt.ok, f.OK)
			require.Equal(t, tt.want, f.Message)
			got := gw.Ingests[0].Received()
			require.Len(t, got, 1)
			require.Equal(t, string(nostrtest.Raw(ev)), string(got[0].GetRaw()))
			require.Equal(t, int64(gatewaytest.OpenCommunity), got[0].GetCommunity())
			pk := nostrtest.PubKey("alice")
			require.Equal(t, [][]byte{pk[:]}, got[0].GetPrincipal().GetPubkeys())
		})
	}
}

func TestRawBytesTravelAsTheyAre(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	raw := strings.Replace(string(nostrtest.Raw(nostrtest.Event(t, "alice"))), `"content":""`, `  "content" : ""`, 1)
	c.Send(`[ "EVENT" , ` + raw + ` ]`)
	require.True(t, c.Expect(wire.LabelOK).OK)
	require.Equal(t, raw, string(gw.Ingests[0].Received()[0].GetRaw()))
}

// A stream that breaks while an event waits for its verdict costs a retry on another replica, not
// an error.
func TestASubmissionIsRetriedElsewhere(t *testing.T) {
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
}

func TestASubmissionIsRetriedOnlyOnce(t *testing.T) {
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
	gatewaytest.Receive(t, got) // the same replica, after the stream came back
	in.BreakStreams()
	f := c.Expect(wire.LabelOK)
	require.False(t, f.OK)
	require.Equal(t, "error: temporarily unavailable, try again", f.Message)
	c.ExpectNoFrame()
	require.Len(t, in.Received(), 2)
}

func TestVerdictsHaveADeadline(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.SubmitTimeout = 200 * time.Millisecond }))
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
}

func TestWithoutIngestEventsFail(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithIngests(0), gatewaytest.WithConfig(func(c *gateway.Config) {
		c.SubmitWait = 100 * time.Millisecond
	}))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	c.Publish(nostrtest.Event(t, "alice"))
	f := c.Expect(wire.LabelOK)
	require.False(t, f.OK)
	require.Equal(t, "error: temporarily unavailable, try again", f.Message)
}

func TestAnIngestRestartIsWaitedFor(t *testing.T) {
	gw := gatewaytest.New(t)
	c := gw.Login(gatewaytest.OpenHost, "alice")
	gw.Stop("ingest-0")
	c.Publish(nostrtest.Event(t, "alice"))
	gw.StartIngest(0)
	f := c.Expect(wire.LabelOK)
	require.True(t, f.OK, f.Message)
}

func TestWhatAClientPipelinesStaysInOrder(t *testing.T) {
	const n = 500
	gw := gatewaytest.New(t, gatewaytest.WithIngests(2))
	c := gw.Login(gatewaytest.OpenHost, "alice")
	events := gatewaytest.UnsignedEvents(n, "a")
	go func() {
		for _, ev := range events {
			_ = c.WS.Write(t.Context(), 1, wire.AppendClientEvent(nil, nostrtest.Raw(ev)))
		}
	}()
	for range n {
		require.True(t, c.Expect(wire.LabelOK).OK)
	}
	got := append(gw.Ingests[0].Received(), gw.Ingests[1].Received()...)
	require.Len(t, got, n)
	for i, s := range got {
		require.Equal(t, string(nostrtest.Raw(events[i])), string(s.GetRaw()),
			"one replica gets all of a connection, in order")
	}
}

// Every EVENT gets exactly one OK, whatever happens to the streams meanwhile.
func TestOneOKEach(t *testing.T) {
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
				_ = c.WS.Write(t.Context(), 1, wire.AppendClientEvent(nil, nostrtest.Raw(ev)))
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
}

// A client that sends without reading its OKs is held back, and nobody else is.
func TestAClientThatDoesNotReadIsHeldBack(t *testing.T) {
	gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxPendingEvents = 4 }))
	hold := nostrtest.PubKey("alice")
	gw.Ingests[0].OnSubmit(func(s *ingestv1.Submission) *ingestv1.Verdict {
		if string(s.GetPrincipal().GetPubkeys()[0]) == string(hold[:]) {
			return nil
		}
		return &ingestv1.Verdict{}
	})
	c := gw.Login(gatewaytest.OpenHost, "alice")
	for _, ev := range gatewaytest.UnsignedEvents(20, "a") {
		c.Publish(ev)
	}
	other := gw.Login(gatewaytest.OpenHost, "bob")
	other.Publish(nostrtest.Event(t, "bob"))
	require.True(t, other.Expect(wire.LabelOK).OK)
	require.Len(t, gw.Ingests[0].Received(), 4+1, "four of the first client may be in flight")
}
