package client

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// Conn is a frame-level WebSocket connection to a relay. It does not read in the background, so a
// caller that stops reading applies backpressure and stops answering pings.
//
// Only one goroutine may call Read, Expect or Authenticate at a time. The other methods are safe
// for concurrent use. Canceling a context during a read or write closes the connection.
type Conn struct {
	cfg Config
	ws  *websocket.Conn
}

// Dial opens a connection without authenticating. ctx applies only to the handshake. If the server
// declines the upgrade, the error is a *StatusError with the first 1,024 bytes of the body.
func Dial(ctx context.Context, cfg Config) (*Conn, error) {
	httpClient := &http.Client{Transport: cfg.transport()}
	defer httpClient.CloseIdleConnections()
	options := &websocket.DialOptions{HTTPClient: httpClient, HTTPHeader: cfg.header()}
	if cfg.Token != "" { // only Apiary issues credentials, and another relay may refuse an unknown subprotocol
		options.Subprotocols = []string{wire.CodesProtocol}
	}
	ws, resp, err := websocket.Dial(ctx, cfg.URL, options) //nolint:bodyclose // websocket.Dial closes the body
	if err != nil {
		if resp == nil || resp.StatusCode == http.StatusSwitchingProtocols {
			return nil, err
		}
		body, _ := io.ReadAll(resp.Body) // an in-memory copy, so reading cannot fail
		return nil, &StatusError{Response{StatusCode: resp.StatusCode, Header: resp.Header, Body: body}}
	}
	ws.SetReadLimit(maxFrameBytes)
	return &Conn{cfg: cfg, ws: ws}, nil
}

// Authenticate reads the relay's NIP-42 challenge, responds to it and reads the OK. Call it first
// on a new connection: any other frame is an error. A rejection wraps ErrAuth.
func (c *Conn) Authenticate(ctx context.Context) error {
	challenge, err := c.Expect(ctx, wire.LabelAuth)
	if err != nil {
		return fmt.Errorf("wait for challenge: %w", err)
	}
	event, err := c.cfg.AuthEvent(challenge.Message)
	if err != nil {
		return err
	}
	if err := c.Write(ctx, wire.AppendClientAuth(nil, event.AppendJSON(nil))); err != nil {
		return err
	}
	ok, err := c.Expect(ctx, wire.LabelOK)
	if err != nil {
		return fmt.Errorf("wait for OK: %w", err)
	}
	return authError(ok)
}

// Read returns the next frame, which the caller may retain. Events are not verified. A malformed
// frame yields a *wire.DecodeError and leaves the connection usable. All other errors, including a
// frame over 16 MiB, wrap ErrClosed.
func (c *Conn) Read(ctx context.Context) (wire.RelayFrame, error) {
	_, data, err := c.ws.Read(ctx)
	if err != nil {
		return wire.RelayFrame{}, fmt.Errorf("%w: %w", ErrClosed, err)
	}
	frame, err := wire.DecodeRelay(data)
	if err != nil {
		return wire.RelayFrame{}, fmt.Errorf("malformed frame %.200q: %w", data, err)
	}
	return frame, nil
}

// Expect is like Read but returns an error if the frame has a different label.
func (c *Conn) Expect(ctx context.Context, label wire.Label) (wire.RelayFrame, error) {
	frame, err := c.Read(ctx)
	if err == nil && frame.Label != label {
		err = fmt.Errorf("expected %s, got %s %q", label, frame.Label, frame.Message)
	}
	return frame, err
}

// Write sends frame as one text message, without validating it. Build frames with package wire.
// Errors wrap ErrClosed, unless ctx was already done.
func (c *Conn) Write(ctx context.Context, frame []byte) error {
	if err := ctx.Err(); err != nil {
		return err // nothing was written, so the connection can stay open
	}
	if err := c.ws.Write(ctx, websocket.MessageText, frame); err != nil {
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	return nil
}

// WebSocket returns the underlying connection, for control frames and binary messages.
func (c *Conn) WebSocket() *websocket.Conn { return c.ws }

// Close closes the connection immediately, without a closing handshake.
func (c *Conn) Close() { _ = c.ws.CloseNow() }
