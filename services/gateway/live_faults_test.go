package gateway_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// replayer gives a fake fanout replica realistic ordering: it registers handles between events and
// replays missed events before live ones. Unless reliable is set, it also injects random faults.
type replayer struct {
	mu       sync.Mutex // serializes subscribe and publish, like a real feed
	log      []*commonv1.Envelope
	live     map[*gatewaytest.Link][]uint64
	dead     map[*gatewaytest.Link]bool // canceled, although sent items may still arrive
	after    map[uint64]uint64          // the position that each handle started at
	reliable bool
}

func newReplayer(replica *gatewaytest.Fanout, reliable bool) *replayer {
	r := &replayer{
		live: make(map[*gatewaytest.Link][]uint64), dead: make(map[*gatewaytest.Link]bool), after: make(map[uint64]uint64),
		reliable: reliable,
	}
	replica.OnSubscribe(r.subscribe)
	return r
}

// committed returns event n of the global topic, counting from 0.
func committed(n int) *commonv1.Envelope {
	ev := gatewaytest.UnsignedEvents(1, "event "+strconv.Itoa(n))[0]
	return &commonv1.Envelope{
		Raw: ev.AppendJSON(nil),
		Header: &commonv1.Header{
			Id: ev.ID[:], Kind: 1, Community: gatewaytest.OpenCommunity,
		},
	}
}

func (r *replayer) subscribe(l *gatewaytest.Link, s *fanoutv1.Subscribe) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dead[l] {
		return true
	}
	if !r.reliable && rand.N(20) == 0 {
		l.SendLost(fault.Overloaded, s.GetHandle())
		return true
	}
	head := uint64(len(r.log))
	l.SendAttached(s)
	for n := uint64(s.GetAfter().GetSeq()) + 1; n <= head; n++ {
		l.Deliver(n, r.log[n-1], s.GetHandle())
	}
	if uint64(s.GetAfter().GetSeq()) <= head {
		l.SendWatermark(s, head, s.GetHandle())
	}
	r.after[s.GetHandle()] = uint64(s.GetAfter().GetSeq())
	r.live[l] = append(r.live[l], s.GetHandle())
	return true
}

func (r *replayer) publish(env *commonv1.Envelope) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, env)
	n := uint64(len(r.log))
	for l, handles := range r.live {
		if len(handles) == 0 {
			delete(r.live, l)
			continue
		}
		due := slices.DeleteFunc(slices.Clone(handles), func(h uint64) bool { return r.after[h] >= n })
		l.Deliver(n, env, due...)
		if r.reliable {
			continue
		}
		switch rand.N(200) {
		case 0:
			l.SendWatermark(&fanoutv1.Subscribe{Community: gatewaytest.OpenCommunity}, n, due...)
		case 1: // shed one subscription
			last := len(handles) - 1
			l.SendLost(fault.Overloaded, handles[last])
			r.live[l] = handles[:last]
		case 2: // break the stream
			delete(r.live, l)
			r.dead[l] = true
			l.Cancel(fault.New(fault.Overloaded, "injected failure"))
		}
	}
}

func TestLive_ExactlyOnceInOrderUnderRandomFaults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const subs, events = 5, 3000
		// The send queue must never overflow.
		gw := gatewaytest.New(t, gatewaytest.WithFanouts(3), gatewaytest.WithConfig(func(c *gateway.Config) {
			c.SendQueueFrames = subs * events
		}))
		var replicas []*replayer
		for _, f := range gw.Fanouts {
			replicas = append(replicas, newReplayer(f, false))
		}
		c := gw.Login(gatewaytest.OpenHost, "alice")
		for i := range subs {
			c.Send(`["REQ","s` + strconv.Itoa(i) + `",{"limit":0}]`)
		}
		for range subs {
			c.Expect(wire.LabelEOSE)
		}
		go func() {
			for n := range events {
				env := committed(n)
				for _, r := range replicas {
					r.publish(env)
				}
			}
		}()
		next := make(map[string]int)
		for range subs * events {
			f := c.Expect(wire.LabelEvent)
			require.Contains(t, string(f.RawEvent), `"event `+strconv.Itoa(next[f.SubID])+`"`, "subscription %s", f.SubID)
			next[f.SubID]++
		}
		c.ExpectNoFrame()
	})
}
