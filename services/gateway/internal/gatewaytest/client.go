package gatewaytest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// Client is a WebSocket client that buffers incoming frames. Its methods fail the test on error.
type Client struct {
	tb        testing.TB
	WS        *websocket.Conn
	Host      string
	Challenge string
	Frames    chan wire.RelayFrame // closed when the connection has ended
	err       error                // read error; valid once Frames is closed
}

// Dial connects to host and reads the NIP-42 challenge.
func (h *Harness) Dial(host string) *Client {
	h.TB.Helper()
	c, err := h.TryDial(host)
	require.NoError(h.TB, err)
	f := c.Next()
	require.Equal(h.TB, wire.LabelAuth, f.Label)
	require.Len(h.TB, f.Message, 64)
	c.Challenge = f.Message
	return c
}

// TryDial connects to host without reading the challenge. A rejected upgrade yields a
// *client.StatusError.
func (h *Harness) TryDial(host string) (*Client, error) {
	ctx, cancel := context.WithTimeout(h.TB.Context(), Timeout)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{URL: "ws://" + host, Addr: h.Addr, DialContext: h.DialContext})
	if err != nil {
		return nil, err
	}
	c := &Client{tb: h.TB, WS: conn.WebSocket(), Host: host, Frames: make(chan wire.RelayFrame, 1<<12)}
	go func() {
		defer close(c.Frames)
		for {
			f, err := conn.Read(context.WithoutCancel(h.TB.Context()))
			if err != nil {
				c.err = err
				return
			}
			c.Frames <- f
		}
	}()
	h.TB.Cleanup(func() {
		conn.Close()
		for open := true; open; { // wait for the reader to exit
			_, open = <-c.Frames
		}
	})
	return c, nil
}

// DialRejected checks that the gateway rejects an upgrade for host, and returns the response.
func (h *Harness) DialRejected(host string) client.Response {
	h.TB.Helper()
	_, err := h.TryDial(host)
	var rejected *client.StatusError
	require.ErrorAs(h.TB, err, &rejected)
	return rejected.Response
}

// Login connects and authenticates as each of the named test users.
func (h *Harness) Login(host string, names ...string) *Client {
	h.TB.Helper()
	c := h.Dial(host)
	for _, name := range names {
		c.Auth(name)
		f := c.Next()
		require.True(h.TB, f.OK, f.Message)
	}
	return c
}

// Auth sends an AUTH event signed by the named test user. It does not wait for the OK.
func (c *Client) Auth(name string) *nostr.Event {
	c.tb.Helper()
	ev := nostrtest.Auth(c.tb, name, c.Challenge, "ws://"+c.Host+"/", time.Now().Unix())
	c.Send(string(wire.AppendClientAuth(nil, nostrtest.Raw(ev))))
	return ev
}

// Send sends a text message.
func (c *Client) Send(text string) {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(c.tb.Context(), Timeout)
	defer cancel()
	require.NoError(c.tb, c.WS.Write(ctx, websocket.MessageText, []byte(text)))
}

// Publish sends an EVENT.
func (c *Client) Publish(ev *nostr.Event) {
	c.tb.Helper()
	c.Send(string(wire.AppendClientEvent(nil, nostrtest.Raw(ev))))
}

// Next returns the next frame.
func (c *Client) Next() wire.RelayFrame {
	c.tb.Helper()
	select {
	case f, ok := <-c.Frames:
		if !ok {
			require.NoError(c.tb, c.err, "connection ended")
		}
		return f
	case <-time.After(Timeout):
		require.FailNow(c.tb, "timed out waiting for a frame")
		return wire.RelayFrame{}
	}
}

// Expect returns the next frame, which must have the given label.
func (c *Client) Expect(label wire.Label) wire.RelayFrame {
	c.tb.Helper()
	f := c.Next()
	require.Equal(c.tb, label.String(), f.Label.String(), "%s %s", f.SubID, f.Message)
	return f
}

// WaitClosed discards frames until the connection closes and returns the close code and reason. The
// code is -1 if there was no close frame.
func (c *Client) WaitClosed() (websocket.StatusCode, string) {
	c.tb.Helper()
	deadline := time.After(Timeout)
	for {
		select {
		case _, ok := <-c.Frames:
			if !ok {
				var ce websocket.CloseError
				if !errors.As(c.err, &ce) {
					return -1, c.err.Error()
				}
				return ce.Code, ce.Reason
			}
		case <-deadline:
			require.FailNow(c.tb, "timed out waiting for the connection to close")
		}
	}
}

// ExpectNoFrame checks that the connection stays open and idle for a short time.
func (c *Client) ExpectNoFrame() {
	c.tb.Helper()
	select {
	case f, ok := <-c.Frames:
		require.False(c.tb, ok, "unexpected frame %s %s %s", f.Label, f.SubID, f.Message)
		require.NoError(c.tb, c.err, "connection ended")
	case <-time.After(QuietPeriod):
	}
}

// ExpectEvent reads an EVENT for subscription sub and returns the hex event ID.
func (c *Client) ExpectEvent(sub string) string {
	c.tb.Helper()
	f := c.Expect(wire.LabelEvent)
	require.Equal(c.tb, sub, f.SubID)
	return f.EventID.String()
}

// ExpectEOSE reads the EOSE of subscription sub.
func (c *Client) ExpectEOSE(sub string) {
	c.tb.Helper()
	require.Equal(c.tb, sub, c.Expect(wire.LabelEOSE).SubID)
}

// ExpectOpen checks that the gateway still serves requests on this connection.
func (c *Client) ExpectOpen() {
	c.tb.Helper()
	c.Send(`["COUNT","alive",{}]`)
	for c.Next().Label != wire.LabelCount { // skip frames already in flight
	}
}
