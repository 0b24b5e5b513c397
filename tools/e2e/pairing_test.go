package e2e_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// via returns the configuration of a client that reaches url through the given gateway.
func via(gateway, url string) client.Config {
	return client.Config{URL: url, Addr: strings.TrimPrefix(gateway, "ws://")}
}

func deadline(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func dialRaw(t *testing.T, cfg client.Config) *client.Conn {
	t.Helper()
	conn, err := client.Dial(deadline(t), cfg)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

// exchange sends a frame, unless it is nil, and returns the next frame from the relay.
func exchange(t *testing.T, conn *client.Conn, frame []byte) wire.RelayFrame {
	t.Helper()
	if frame != nil {
		require.NoError(t, conn.Write(deadline(t), frame))
	}
	response, err := conn.Read(deadline(t))
	require.NoError(t, err)
	return response
}

func testPairing(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	url := "ws://" + c.CreateCommunity(t, "pairing.example", user(t, "owner")) + "/pair"
	desktop, phone := dialRaw(t, via(c.Gateway(0), url)), dialRaw(t, via(c.Gateway(1), url))
	elsewhere := dialRaw(t, via(c.Gateway(1), "ws://localhost/pair"))
	subscribe := func(id string, f nostr.Filter) wire.Label {
		return exchange(t, desktop, wire.AppendReq(nil, id, f)).Label
	}
	publish := func(conn *client.Conn, ev *nostr.Event) bool {
		return exchange(t, conn, wire.AppendClientEvent(nil, ev.AppendJSON(nil))).OK
	}
	offer := func(to string) *nostr.Event {
		return nostrtest.Event(t, "phone", nostrtest.Kind(nostr.KindPairing), pTag(to), unique())
	}
	mine := kindAddressedTo(nostr.KindPairing, "desktop")
	require.Equal(t, wire.LabelClosed, subscribe("a", ofKinds(nostr.KindPairing)))
	require.Equal(t, wire.LabelClosed, subscribe("a", kindAddressedTo(nostr.KindChat, "desktop")))
	require.Equal(t, wire.LabelEOSE, subscribe("a", mine))
	require.Equal(t, wire.LabelClosed, subscribe("b", mine))
	require.NoError(t, desktop.Write(deadline(t), wire.AppendClose(nil, "a")))
	require.Equal(t, wire.LabelEOSE, subscribe("b", mine))

	forged, want := offer("desktop"), offer("desktop")
	forged.Content = "changed"
	require.False(t, publish(phone, forged))
	require.False(t, publish(phone, nostrtest.Event(t, "phone", pTag("desktop"))))
	require.True(t, publish(phone, offer("tablet")))
	require.True(t, publish(elsewhere, offer("desktop")))
	require.True(t, publish(phone, want))
	require.Equal(t, want.AppendJSON(nil), exchange(t, desktop, nil).RawEvent)
}

func testPairingLimits(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	cfg := via(c.Gateway(0), "ws://localhost/pair")
	conn := dialRaw(t, cfg)
	for range 33 {
		require.NoError(t, conn.Write(deadline(t), wire.AppendClose(nil, "a")))
	}
	_, err := conn.Read(deadline(t))
	require.ErrorContains(t, err, "maximum 32")

	for range 17 {
		if conn, err = client.Dial(deadline(t), cfg); err != nil {
			break
		}
		t.Cleanup(conn.Close)
	}
	var rejected *client.StatusError
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, http.StatusTooManyRequests, rejected.StatusCode)
}
