package gateway_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// Pending EVENTs get their OK before any close. Pending reads complete unless access was revoked.
func TestSocket_FinishesInFlightRequestsBeforeClosing(t *testing.T) {
	t.Parallel()
	const events = 3
	for _, tt := range []struct {
		name string
		// end triggers the close and reads any immediate responses.
		end   func(t *testing.T, gw *gatewaytest.Harness, revocations *gatewaytest.Control, c *gatewaytest.Client)
		code  websocket.StatusCode
		count wire.Label
	}{
		{"too large", func(t *testing.T, _ *gatewaytest.Harness, _ *gatewaytest.Control, c *gatewaytest.Client) {
			t.Helper()
			c.Send(strings.Repeat("x", 5000))
			c.Expect(wire.LabelNotice)
			c.Send(`["REQ","more",{}]`) // must be ignored
		}, websocket.StatusMessageTooBig, wire.LabelCount},
		{"drained", func(t *testing.T, gw *gatewaytest.Harness, _ *gatewaytest.Control, c *gatewaytest.Client) {
			t.Helper()
			drained := make(chan error, 1)
			go func() { drained <- gw.Service.Drain(t.Context()) }()
			t.Cleanup(func() { require.NoError(t, gatewaytest.Receive(t, drained)) })
		}, websocket.StatusServiceRestart, wire.LabelCount},
		{"banned", func(t *testing.T, gw *gatewaytest.Harness, revocations *gatewaytest.Control, c *gatewaytest.Client) {
			t.Helper()
			gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
			alice := nostrtest.PubKey("alice")
			revocations.Revoke(t, gatewaytest.OpenCommunity,
				&busv1.Revocation{Target: &busv1.Revocation_Pubkey{Pubkey: alice[:]}, AclVersion: 7})
			c.Expect(wire.LabelClosed)
			c.Expect(wire.LabelClosed)
			c.Expect(wire.LabelNotice)
		}, websocket.StatusPolicyViolation, wire.LabelClosed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				revocations, option := gatewaytest.NewControl()
				gw := gatewaytest.New(t, option, gatewaytest.WithConfig(func(c *gateway.Config) {
					c.MaxMessageSize, c.DrainWindow = 2000, 0
				}))
				release := make(chan struct{})
				arrived := make(chan struct{}, events+1)
				wait := func() {
					arrived <- struct{}{}
					<-release
				}
				gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict {
					wait()
					return &ingestv1.Verdict{}
				})
				gw.Search.WithLock(func() {
					gw.Search.OnCount = func(*searchv1.CountRequest) (uint64, error) {
						wait()
						return 0, nil
					}
				})
				c := gw.Login(gatewaytest.OpenHost, "alice")
				c.Send(`["REQ","s",{"limit":0}]`)
				c.ExpectEOSE("s")
				c.Send(`["COUNT","n",{"kinds":[1]}]`)
				gatewaytest.Receive(t, arrived)
				for i := range events {
					c.Publish(nostrtest.Event(t, "alice", nostrtest.Content(strconv.Itoa(i))))
				}
				gatewaytest.Receive(t, arrived)
				c.Send(`["REQ","last",{"limit":0}]`)
				c.ExpectEOSE("last")

				tt.end(t, gw, revocations, c)
				c.ExpectNoFrame()
				close(release)
				labels := map[wire.Label]int{}
				for range events + 1 {
					f := c.Next()
					labels[f.Label]++
					require.Equal(t, f.Label == wire.LabelOK, f.OK)
				}
				require.Equal(t, map[wire.Label]int{wire.LabelOK: events, tt.count: 1}, labels)
				code, _ := c.WaitClosed()
				require.Equal(t, tt.code, code)
			})
		})
	}
}

func TestSocket_ClosesAfterDrainTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t, gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxMessageSize = 2000 }))
		gw.Ingests[0].OnSubmit(func(*ingestv1.Submission) *ingestv1.Verdict { return nil })
		c := gw.Login(gatewaytest.OpenHost, "alice")
		c.Publish(nostrtest.Event(t, "alice"))
		c.Send(strings.Repeat("x", 5000))
		code, _ := c.WaitClosed()
		require.Equal(t, websocket.StatusMessageTooBig, code)
	})
}
