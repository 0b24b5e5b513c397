package gateway_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/gateway"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestGateway_RejectsMalformedMessages(t *testing.T) {
	id := strings.Repeat("ab", 32)
	for _, tt := range []struct {
		name, send string
		label      wire.Label
		sub, msg   string
	}{
		{"not JSON", `hello`, wire.LabelNotice, "", "invalid: "},
		{"unknown type", `["HELLO"]`, wire.LabelNotice, "", "invalid: "},
		{"event with id", `["EVENT",{"id":"` + id + `"`, wire.LabelOK, "", "invalid: "},
		{"event without id", `["EVENT",{}]`, wire.LabelNotice, "", "invalid: "},
		{"req with sub id", `["REQ","s",7]`, wire.LabelClosed, "s", "invalid: "},
		{"req without filters", `["REQ","s"]`, wire.LabelClosed, "s", "invalid: "},
		{"unknown filter key", `["REQ","s",{"color":"red"}]`, wire.LabelClosed, "s", "unsupported: "},
		{"sub id too long", `["REQ","` + strings.Repeat("x", 257) + `",{}]`, wire.LabelNotice, "", "invalid: "},
		{"too many filters", `["REQ","s"` + strings.Repeat(`,{}`, 11) + `]`, wire.LabelClosed, "s", "invalid: "},
		{"count", `["COUNT","n",[]]`, wire.LabelClosed, "n", "invalid: "},
		{
			"long search", `["REQ","s",{"search":"` + strings.Repeat("b", 257) + `"}]`, wire.LabelClosed, "s",
			"invalid: search is longer than 256 bytes",
		},
		{
			"long search in COUNT", `["COUNT","s",{"search":"` + strings.Repeat("b", 257) + `"}]`, wire.LabelClosed, "s",
			"invalid: search is longer than 256 bytes",
		},
		{"not a channel", `["REQ","s",{"#h":["no channel"]}]`, wire.LabelClosed, "s", "invalid: "},
		{"empty channel", `["REQ","s",{"#h":[""]}]`, wire.LabelClosed, "s", "invalid: "},
		{
			"channels", `["REQ","s",{"#h":["` + strings.Repeat(`a","`, 128) + `a"]}]`, wire.LabelClosed, "s",
			"invalid: too many explicit channels (maximum 128)",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gw := gatewaytest.New(t)
				c := gw.Login(gatewaytest.OpenHost, "alice")
				c.Send(tt.send)
				f := c.Expect(tt.label)
				require.Equal(t, tt.sub, f.SubID)
				require.True(t, strings.HasPrefix(f.Message, tt.msg), f.Message)
				require.False(t, f.OK)
				c.ExpectOpen()
				require.Empty(t, gw.Ingests[0].Received())
				require.Empty(t, gw.Search.Queries())
			})
		})
	}
}

func TestGateway_RejectsBinaryMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const refused = "invalid: binary frames are not accepted"
		gw := gatewaytest.New(t)
		c := gw.Login(gatewaytest.OpenHost, "alice")
		send := func(frame string) {
			require.NoError(t, c.WS.Write(t.Context(), websocket.MessageBinary, []byte(frame)))
		}
		for _, frame := range []string{`["COUNT","n",{}]`, `["REQ","n",{}]`} {
			send(frame)
			f := c.Expect(wire.LabelClosed)
			require.Equal(t, "n", f.SubID)
			require.Equal(t, refused, f.Message)
		}
		ev := nostrtest.Event(t, "alice")
		send(string(wire.AppendClientEvent(nil, nostrtest.Raw(ev))))
		f := c.Expect(wire.LabelOK)
		require.Equal(t, ev.ID, f.EventID)
		require.Equal(t, refused, f.Message)
		send(`["CLOSE","n"]`)
		require.Equal(t, refused, c.Expect(wire.LabelNotice).Message)
		require.Empty(t, gw.Ingests[0].Received())
		c.Send(`["COUNT","n",{}]`)
		c.Expect(wire.LabelCount)
	})
}

func TestGateway_RepliesToOversizedMessageBeforeClosing(t *testing.T) {
	limit := gatewaytest.WithConfig(func(c *gateway.Config) { c.MaxMessageSize = 2000 })
	ev := nostrtest.Event(t, "alice", nostrtest.Content(strings.Repeat("x", 5000)))
	for _, tt := range []struct {
		name, send string
		check      func(t *testing.T, f wire.RelayFrame)
	}{
		{"event", string(wire.AppendClientEvent(nil, nostrtest.Raw(ev))), func(t *testing.T, f wire.RelayFrame) {
			t.Helper()
			require.Equal(t, wire.LabelOK, f.Label)
			require.Equal(t, ev.ID, f.EventID)
			require.False(t, f.OK)
		}},
		{
			"event whose id comes last",
			`["EVENT",{"content":"` + strings.Repeat("x", 5000) + `","id":"` + ev.ID.String() + `"}]`,
			func(t *testing.T, f wire.RelayFrame) {
				t.Helper()
				require.Equal(t, wire.LabelOK, f.Label)
				require.Equal(t, ev.ID, f.EventID)
				require.Equal(t, "invalid: frame is larger than 2000 bytes", f.Message)
			},
		},
		{
			"event whose id comes too late",
			`["EVENT",{"content":"` + strings.Repeat("x", 20_000) + `","id":"` + ev.ID.String() + `"}]`,
			func(t *testing.T, f wire.RelayFrame) {
				t.Helper()
				require.Equal(t, wire.LabelNotice, f.Label)
			},
		},
		{"req", `["REQ","s",{"#t":["` + strings.Repeat("x", 5000) + `"]}]`, func(t *testing.T, f wire.RelayFrame) {
			t.Helper()
			require.Equal(t, wire.LabelClosed, f.Label)
			require.Equal(t, "s", f.SubID)
		}},
		{"noise", strings.Repeat("x", 50_000), func(t *testing.T, f wire.RelayFrame) {
			t.Helper()
			require.Equal(t, wire.LabelNotice, f.Label)
			require.Equal(t, "invalid: frame too large (maximum 2000 bytes)", f.Message)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := gatewaytest.New(t, limit).Login(gatewaytest.OpenHost, "alice")
				c.Send(tt.send)
				f := c.Next()
				require.True(t, strings.HasPrefix(f.Message, "invalid: "), f.Message)
				tt.check(t, f)
				code, _ := c.WaitClosed()
				require.Equal(t, websocket.StatusMessageTooBig, code)
			})
		})
	}
	t.Run("just fits", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := gatewaytest.New(t, limit).Login(gatewaytest.OpenHost, "alice")
			pad := 2000 - len(`["COUNT","n",{"#t":[""]}]`)
			c.Send(`["COUNT","n",{"#t":["` + strings.Repeat("x", pad) + `"]}]`)
			c.Expect(wire.LabelCount)
		})
	})
}

func TestGateway_AnswersPings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := gatewaytest.New(t).Login(gatewaytest.OpenHost, "alice")
		ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.Timeout)
		defer cancel()
		for range 3 {
			require.NoError(t, c.WS.Ping(ctx))
		}
	})
}
