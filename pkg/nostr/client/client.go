package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// challengeWait is how long Connect waits for a challenge before it probes the relay.
const challengeWait = 3 * time.Second

// Client multiplexes requests over one connection. It is safe for concurrent use.
//
// Canceling a request's context abandons only that request, unless its frame is still being written
// a second later. In that case the connection closes.
type Client struct {
	conn       *Conn
	challenged chan struct{} // closed when the first challenge arrives
	done       chan struct{} // closed when the read loop exits

	mu        sync.Mutex // guards the fields below and every Subscription's queue
	err       error
	challenge string
	pending   map[nostr.ID][]chan wire.RelayFrame // requests awaiting an OK, oldest first
	subs      map[string]*Subscription
	lastSubID int
}

// Connect dials the relay. If cfg has a user and the relay opens with a NIP-42 challenge, Connect
// also authenticates; a rejection wraps ErrAuth. ctx does not limit the Client's lifetime, so the
// caller must call Close or Shutdown.
func Connect(ctx context.Context, cfg Config) (*Client, error) {
	conn, err := Dial(ctx, cfg)
	if err != nil {
		return nil, err
	}
	c := New(ctx, conn)
	if !cfg.PubKey().IsZero() {
		if err := c.login(ctx); err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// New returns a Client that takes over reading from conn. The caller may still write to conn.
// Canceling ctx has no effect, so the caller must call Close or Shutdown.
func New(ctx context.Context, conn *Conn) *Client {
	c := &Client{
		conn:       conn,
		challenged: make(chan struct{}),
		done:       make(chan struct{}),
		pending:    make(map[nostr.ID][]chan wire.RelayFrame),
		subs:       make(map[string]*Subscription),
	}
	go c.readLoop(context.WithoutCancel(ctx))
	return c
}

// login authenticates with the configured key, unless the relay sends no challenge.
func (c *Client) login(ctx context.Context) error {
	select {
	case <-c.challenged:
	case <-c.done:
	case <-ctx.Done():
	case <-time.After(challengeWait):
		// A relay that is merely slow sends its challenge before it responds to a query.
		_, err := c.Query(ctx, nostr.Filter{MatchesNothing: true})
		if _, rejected := errors.AsType[*RejectedError](err); err != nil && !rejected {
			return fmt.Errorf("wait for challenge: %w", err)
		}
		if !isClosed(c.challenged) {
			return nil
		}
	}
	challenge, err := c.Challenge(ctx)
	if err != nil {
		return err
	}
	event, err := c.conn.cfg.AuthEvent(challenge)
	if err != nil {
		return err
	}
	return c.Authenticate(ctx, event)
}

// Challenge returns the relay's latest NIP-42 challenge, waiting for the first if necessary.
func (c *Client) Challenge(ctx context.Context) (string, error) {
	if _, err := receive(ctx, c, c.challenged); err != nil {
		return "", fmt.Errorf("wait for challenge: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.challenge, nil
}

// Authenticate sends a response to the challenge, such as one from [Config.AuthEvent], and waits
// for the OK. A rejection wraps ErrAuth.
func (c *Client) Authenticate(ctx context.Context, event *nostr.Event) error {
	ok, err := c.submit(ctx, event.ID, wire.AppendClientAuth(nil, event.AppendJSON(nil)))
	if err != nil {
		return err
	}
	return authError(ok)
}

// Publish sends a signed event and returns the message of the relay's OK, which is usually empty. A
// negative OK is a *RejectedError. After any other error the event may or may not be stored, and
// publishing it again is safe.
func (c *Client) Publish(ctx context.Context, event *nostr.Event) (string, error) {
	ok, err := c.submit(ctx, event.ID, wire.AppendClientEvent(nil, event.AppendJSON(nil)))
	if err != nil {
		return "", err
	}
	if !ok.OK {
		return "", rejection(ok)
	}
	return ok.Message, nil
}

// submit writes frame and waits for the OK with the given event ID.
func (c *Client) submit(ctx context.Context, id nostr.ID, frame []byte) (wire.RelayFrame, error) {
	reply := make(chan wire.RelayFrame, 1)
	c.mu.Lock()
	c.pending[id] = append(c.pending[id], reply)
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pending[id] = slices.DeleteFunc(c.pending[id], func(ch chan wire.RelayFrame) bool { return ch == reply })
		if len(c.pending[id]) == 0 {
			delete(c.pending, id)
		}
	}()
	if err := c.write(ctx, frame); err != nil {
		return wire.RelayFrame{}, err
	}
	return receive(ctx, c, reply)
}

// write sends a frame. An interrupted write closes the connection for all requests, so cancellation
// takes effect only after a grace period.
func (c *Client) write(ctx context.Context, frame []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	writeCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, cancel) })()
	return c.conn.Write(writeCtx, frame)
}

// Ping sends a WebSocket ping and waits for the pong.
func (c *Client) Ping(ctx context.Context) error { return c.conn.ws.Ping(ctx) }

// Done returns a channel that is closed when the connection is closed.
func (c *Client) Done() <-chan struct{} { return c.done }

// Err returns nil while the connection is open, and afterward an error that wraps ErrClosed.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close closes the connection immediately. Requests in flight fail with ErrClosed.
func (c *Client) Close() {
	c.conn.Close()
	<-c.done
}

// Shutdown is like Close but first performs the WebSocket closing handshake, which times out after
// 10 seconds.
func (c *Client) Shutdown() error {
	defer c.Close()
	return c.conn.ws.Close(websocket.StatusNormalClosure, "")
}

func (c *Client) readLoop(ctx context.Context) {
	defer close(c.done)
	cfg := c.conn.cfg
	for {
		frame, err := c.conn.Read(ctx)
		switch {
		case errors.Is(err, ErrClosed):
			c.mu.Lock()
			c.err = err
			c.mu.Unlock()
			return
		case err != nil:
			if cfg.OnInvalid != nil {
				cfg.OnInvalid(err)
			}
		case frame.Label == wire.LabelNotice:
			if cfg.OnNotice != nil {
				cfg.OnNotice(frame.Message)
			}
		default:
			c.dispatch(frame)
		}
	}
}

// dispatch passes a frame to the request it belongs to. It never blocks, so an unread subscription
// cannot stall other requests.
func (c *Client) dispatch(frame wire.RelayFrame) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch frame.Label {
	case wire.LabelAuth:
		c.challenge = frame.Message
		if !isClosed(c.challenged) {
			close(c.challenged)
		}
	case wire.LabelOK:
		if waiters := c.pending[frame.EventID]; len(waiters) > 0 {
			waiters[0] <- frame
			c.pending[frame.EventID] = waiters[1:]
		}
	default:
		if sub := c.subs[frame.SubID]; sub != nil {
			sub.enqueue(frame)
		}
	}
}

// receive waits for a value from ch. A value sent before the connection closed takes precedence
// over the connection's error.
func receive[T any](ctx context.Context, c *Client, ch <-chan T) (T, error) {
	var zero T
	select {
	case v := <-ch:
		return v, nil
	case <-ctx.Done():
		return zero, ctx.Err()
	case <-c.done:
	}
	select {
	case v := <-ch:
		return v, nil
	default:
		return zero, c.Err()
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
