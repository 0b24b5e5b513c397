package gateway_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// startResumable opens a subscription at position 10 and returns its first cursor.
func startResumable(t *testing.T, gw *gatewaytest.Harness, c *gatewaytest.Client) string {
	t.Helper()
	gw.SetHistory(gatewaytest.Position(10))
	c.Send(`["REQ","s",{"cursor":"","kinds":[1]}]`)
	cursor := c.Expect(wire.LabelCursor).Cursor
	c.ExpectEOSE("s")
	gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
	return cursor
}

func TestResume_PagesMissedEventsThenRegisters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		cursor := startResumable(t, gw, c)
		missed := [][]byte{gatewaytest.NumberedEnvelope(t, 0).GetRaw(), gatewaytest.NumberedEnvelope(t, 1).GetRaw()}
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(q *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				page := uint64(q.GetAfter().GetSeq() - 10)
				return send(&searchv1.QueryResponse{
					Position: gatewaytest.Position(11 + page), Events: missed[page : page+1], Truncated: page == 0,
				})
			}
		})
		c.Send(`["REQ","s",{"cursor":"` + cursor + `","kinds":[1]}]`)
		c.ExpectEOSE("s")
		for _, raw := range missed {
			require.Equal(t, string(raw), string(c.Expect(wire.LabelEvent).RawEvent))
		}
		c.Expect(wire.LabelCursor)
		require.Equal(t, int64(12), gatewaytest.Receive(t, gw.Fanouts[0].Subscribed).GetAfter().GetSeq())
	})
}

func TestResume_CursorCoversLiveEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		startResumable(t, gw, c)
		gw.Fanouts[0].Publish(15, gatewaytest.Envelope(t, ""))
		c.ExpectEvent("s")
		c.Send(`["REQ","s",{"cursor":"` + c.Expect(wire.LabelCursor).Cursor + `","kinds":[1]}]`)
		gatewaytest.Receive(t, gw.Fanouts[0].Subscribed)
		require.Equal(t, int64(15), gw.Search.Queries()[1].GetAfter().GetSeq())
	})
}

func TestResume_UnknownPositionExpiresCursor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		cursor := startResumable(t, gw, c)
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(*searchv1.QueryRequest, func(*searchv1.QueryResponse) error) error {
				return fault.New(fault.NotFound, "")
			}
		})
		c.Send(`["REQ","s",{"cursor":"` + cursor + `","kinds":[1]}]`)
		c.ExpectEOSE("s")
		require.Equal(t, wire.CursorExpired, c.Expect(wire.LabelClosed).Message)
	})
}

func TestResume_PositionThatFanoutLosesExpiresCursor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		startResumable(t, gw, c)
		link := gw.Fanouts[0].Link(t)
		link.SendLost(fault.NotFound, link.Handles(gatewaytest.OpenCommunity, "")...)
		require.Equal(t, wire.CursorExpired, c.Expect(wire.LabelClosed).Message)
	})
}
