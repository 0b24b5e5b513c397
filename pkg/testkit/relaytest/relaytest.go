// Package relaytest provides a scripted fake relay for testing Nostr clients.
package relaytest

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// Conn is the relay's side of one connection.
type Conn struct {
	// Host is the Host header of the upgrade request.
	Host string
	// WebSocket is the underlying connection.
	WebSocket *websocket.Conn

	tb testing.TB
}

// Start serves Handler on a loopback port until the test ends and returns its ws:// URL.
func Start(tb testing.TB, scripts ...func(Conn)) string {
	tb.Helper()
	server := httptest.NewServer(Handler(tb, scripts...))
	tb.Cleanup(server.Close)
	return "ws://" + server.Listener.Addr().String()
}

// Handler runs the nth script on the nth WebSocket connection and drops the connection when the
// script returns. Connections beyond the last script are closed immediately.
func Handler(tb testing.TB, scripts ...func(Conn)) http.Handler {
	tb.Helper()
	next := make(chan func(Conn), len(scripts))
	for _, script := range scripts {
		next <- script
	}
	var running sync.WaitGroup
	tb.Cleanup(running.Wait)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		running.Add(1)
		defer running.Done()
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer ws.CloseNow()
		select {
		case script := <-next:
			script(Conn{Host: r.Host, WebSocket: ws, tb: tb})
		default:
			ws.Close(websocket.StatusTryAgainLater, "no script left")
		}
	})
}

// Send writes a frame. It does nothing if the client has disconnected.
func (c Conn) Send(frame []byte) { _ = c.WebSocket.Write(c.tb.Context(), websocket.MessageText, frame) }

// SendEvents sends one EVENT frame per event.
func (c Conn) SendEvents(subID string, events ...*nostr.Event) {
	for _, event := range events {
		c.Send(wire.AppendEvent(nil, subID, event.AppendJSON(nil)))
	}
}

// Read returns the client's next frame, or the zero Frame if the client has disconnected.
func (c Conn) Read() wire.Frame {
	_, data, err := c.WebSocket.Read(c.tb.Context())
	if err != nil {
		return wire.Frame{}
	}
	frame, err := wire.Decode(data, wire.DefaultLimits())
	if err != nil {
		c.tb.Errorf("client sent malformed frame %q: %v", data, err)
	}
	return frame
}

// Wait discards frames until the client disconnects.
func (c Conn) Wait() {
	for c.Read().Label != wire.LabelUnknown {
		continue
	}
}

// Authenticate sends a NIP-42 challenge and accepts the response. An invalid response fails the
// test.
func (c Conn) Authenticate() {
	const challenge = "challenge"
	c.Send(wire.AppendAuth(nil, challenge))
	frame := c.Read()
	event, err := wire.DecodeEvent(frame.RawEvent, wire.DefaultLimits())
	if err == nil {
		err = auth.CheckAuthEvent(event, challenge, []string{c.Host}, time.Now(), time.Minute)
	}
	if err != nil {
		c.tb.Errorf("check AUTH event: %v", err)
	}
	c.Send(wire.AppendOK(nil, frame.EventID, err == nil, ""))
}

// ReplyOK reads an EVENT or AUTH frame and responds with an OK.
func (c Conn) ReplyOK(accepted bool, message string) {
	c.Send(wire.AppendOK(nil, c.Read().EventID, accepted, message))
}

// ReplyStored reads a REQ, responds with the events and EOSE, and returns the REQ.
func (c Conn) ReplyStored(events ...*nostr.Event) wire.Frame {
	req := c.Read()
	c.SendEvents(req.SubID, events...)
	c.Send(wire.AppendEOSE(nil, req.SubID))
	return req
}
