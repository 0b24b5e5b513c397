package gateway_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
)

// Whoever is disconnected, for whatever reason, hears first what became of the events that were on
// their way, and gets what was asked for unless it may not have it any more.
func TestWhatIsInHandIsAnsweredBeforeAClose(t *testing.T) {
	const events = 3
	for _, tt := range []struct {
		name  string
		end   func(t *testing.T, w *world, revocations *control, c *client) // and takes what is said at once
		code  websocket.StatusCode
		count wire.Label
	}{
		{"too large", func(t *testing.T, _ *world, _ *control, c *client) {
			t.Helper()
			c.send(strings.Repeat("x", 5000))
			c.expect(wire.LabelNotice)
			c.send(`["REQ","more",{}]`) // what follows is not taken up
		}, websocket.StatusMessageTooBig, wire.LabelCount},
		{"drained", func(t *testing.T, w *world, _ *control, c *client) {
			t.Helper()
			drained := make(chan error, 1)
			go func() { drained <- w.service.Drain(t.Context()) }()
			t.Cleanup(func() { require.NoError(t, take(t, drained)) })
		}, websocket.StatusServiceRestart, wire.LabelCount},
		{"banned", func(t *testing.T, w *world, revocations *control, c *client) {
			t.Helper()
			w.search.set(func() { w.search.onAccess = func([]byte) bool { return false } })
			alice := nostrtest.PubKey("alice")
			revocations.revoke(t, openCommunity,
				&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: alice[:]}, AclVersion: 7})
			c.expect(wire.LabelClosed)
			c.expect(wire.LabelClosed)
			c.expect(wire.LabelNotice)
		}, websocket.StatusPolicyViolation, wire.LabelClosed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			revocations, option := controlled()
			w := newWorld(t, option, with(func(c *gateway.Config) { c.MaxMessageSize, c.DrainWindow = 2000, 0 }))
			answer := make(chan struct{})
			came := make(chan struct{}, events+1)
			wait := func() {
				came <- struct{}{}
				<-answer
			}
			w.ingests[0].answer(func(*ingestv1.Submission) *ingestv1.Verdict {
				wait()
				return &ingestv1.Verdict{}
			})
			w.search.set(func() {
				w.search.onCount = func(*searchv1.CountRequest) (uint64, error) {
					wait()
					return 0, nil
				}
			})
			c := w.login(openHost, "alice")
			c.send(`["REQ","s",{"limit":0}]`)
			c.eose("s")
			c.send(`["COUNT","n",{"kinds":[1]}]`)
			take(t, came)
			for i := range events {
				c.publish(nostrtest.Event(t, "alice", nostrtest.Content(strconv.Itoa(i))))
			}
			take(t, came)
			c.send(`["REQ","last",{"limit":0}]`)
			c.eose("last")

			tt.end(t, w, revocations, c)
			c.quiet()
			close(answer)
			labels := map[wire.Label]int{}
			for range events + 1 {
				f := c.next()
				labels[f.Label]++
				require.Equal(t, f.Label == wire.LabelOK, f.OK)
			}
			require.Equal(t, map[wire.Label]int{wire.LabelOK: events, tt.count: 1}, labels)
			code, _ := c.closed()
			require.Equal(t, tt.code, code)
		})
	}
}

// A verdict that does not come keeps nobody for ever.
func TestAConnectionIsClosedWithoutAVerdict(t *testing.T) {
	w := newWorld(t, with(func(c *gateway.Config) { c.MaxMessageSize = 2000 }))
	w.ingests[0].answer(func(*ingestv1.Submission) *ingestv1.Verdict { return nil })
	c := w.login(openHost, "alice")
	c.publish(nostrtest.Event(t, "alice"))
	c.send(strings.Repeat("x", 5000))
	code, _ := c.closed()
	require.Equal(t, websocket.StatusMessageTooBig, code)
}
