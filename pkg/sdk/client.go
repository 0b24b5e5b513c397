// Package sdk is the Go client for Apiary workspaces.
//
// Functions such as [NewMessage], [Reply] and [CreateChannel] build unsigned events. A [Client]
// signs and publishes them, reads the workspace, and keeps subscriptions open across reconnects. It
// authenticates with NIP-42 over WebSocket and NIP-98 over HTTP, and verifies every event that it
// receives. To act as a user's agent (NIP-OA), put the tag from auth.Attest in Config.AuthTags.
//
// A Client is also an [api.Client], so it can call every operation of the HTTP API:
//
//	list, err := api.ListGroups.Call(ctx, client, api.GroupQuery{})
//
// # Retries
//
// Calls retry temporary failures with exponential backoff, waiting at least as long as the relay
// asks, until their context is done. There are two exceptions. Reads fail immediately if the Client
// has never reached the relay, which usually means a wrong URL. HTTP operations that change
// something are retried only after a rate limit.
//
// Messages, names and errors contain untrusted text. Remove control characters before writing them
// to a terminal.
package sdk

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

const (
	// responseTimeout limits a connection attempt and the wait for a pong.
	responseTimeout = 15 * time.Second
	pingInterval    = 30 * time.Second
)

type (
	// Config describes the relay and the identity to use. With a ws:// or wss:// URL, events and
	// queries share one WebSocket. With http:// or https://, only subscriptions and the kinds that
	// require a WebSocket use one.
	Config = client.Config
	// Event is a verified event received from the relay.
	Event = client.Event
)

// Client is one user's connection to one community. It is safe for concurrent use.
type Client struct {
	// OnRetry, if set, is called before each retry, possibly concurrently. Set it before first use.
	OnRetry func(err error, delay time.Duration)

	cfg     Config
	http    *client.HTTPClient
	reached atomic.Bool // the relay has responded at least once
	closed  atomic.Bool

	orderLock     sync.Mutex
	lastMessageAt int64 // the created_at of the latest message; guarded by orderLock

	connLock chan struct{} // guards conn; a channel so that waiting for a dial can be canceled
	conn     *client.Client
}

// New returns a Client that connects on first use. The caller must call Close.
func New(cfg Config) *Client {
	cfg.UserAgent = cmp.Or(cfg.UserAgent, api.ProgramUserAgent)
	return &Client{cfg: cfg, http: client.NewHTTP(cfg), connLock: make(chan struct{}, 1)}
}

// Close disconnects. Open subscriptions and later calls fail with ErrClientClosed.
func (c *Client) Close() {
	c.closed.Store(true)
	c.http.Close()
	c.connLock <- struct{}{}
	defer func() { <-c.connLock }()
	if c.conn != nil {
		_ = c.conn.Shutdown() // closes the connection even if the handshake fails
	}
}

// PubKey returns the user's public key, or the zero key if the Client is anonymous.
func (c *Client) PubKey() nostr.PubKey { return c.cfg.PubKey() }

// HTTP returns the underlying HTTP client, which does not retry.
func (c *Client) HTTP() *client.HTTPClient { return c.http }

// socket returns the WebSocket connection, replacing it if it has closed.
func (c *Client) socket(ctx context.Context) (*client.Client, error) {
	select {
	case c.connLock <- struct{}{}:
		defer func() { <-c.connLock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if c.closed.Load() {
		return nil, ErrClientClosed
	}
	if c.conn != nil && c.conn.Err() == nil {
		return c.conn, nil
	}
	if u, err := url.Parse(c.cfg.URL); err != nil || u.Host == "" {
		return nil, fmt.Errorf("invalid relay URL %q", c.cfg.URL)
	}
	cfg := c.cfg
	if rest, ok := strings.CutPrefix(cfg.URL, "http"); ok {
		cfg.URL = "ws" + rest
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	conn, err := client.Connect(ctx, cfg)
	if err != nil {
		return nil, err
	}
	c.conn = conn
	c.reached.Store(true)
	go keepAlive(context.WithoutCancel(ctx), conn)
	return conn, nil
}

// keepAlive closes conn when the relay stops answering pings.
func keepAlive(ctx context.Context, conn *client.Client) {
	defer conn.Close()
	for err := error(nil); err == nil; {
		select {
		case <-conn.Done():
			return
		case <-time.After(pingInterval):
		}
		pingCtx, cancel := context.WithTimeout(ctx, responseTimeout)
		err = conn.Ping(pingCtx)
		cancel()
	}
}

// transport is the part of the client API that works over both WebSocket and HTTP.
type transport interface {
	Publish(ctx context.Context, event *nostr.Event) (string, error)
	Query(ctx context.Context, filters ...nostr.Filter) ([]Event, error)
}

func (c *Client) transport(ctx context.Context, needsSocket bool) (transport, error) {
	if !needsSocket && strings.HasPrefix(c.cfg.URL, "http") {
		return c.http, nil
	}
	return c.socket(ctx)
}

// Receipt is the relay's acknowledgment of an event.
type Receipt struct {
	ID nostr.ID `json:"id"`
	// Channel is the channel that the event created or belongs to, if any.
	Channel string `json:"channel,omitempty"`
	// Message is the text of the OK. It is usually empty.
	Message string `json:"message,omitempty"`
}

// Response decodes a command's JSON response into result and reports whether there was one.
func (r Receipt) Response(result any) bool {
	text, ok := strings.CutPrefix(r.Message, "response:")
	return ok && json.Unmarshal([]byte(text), result) == nil
}

// Sign signs event in place, setting a zero CreatedAt to the current time. A Client that has a credential
// instead of a key sets only the author and the ID.
//
// A channel message without a CreatedAt also gets a nonce, so that equal text is not a duplicate. It is dated up
// to [nostr.MaxMessageLead] seconds ahead, so that a short burst keeps its order. A request to vanish
// covers only events up to its own time, so it is dated ahead by the whole lead.
func (c *Client) Sign(event *nostr.Event) error {
	if event.CreatedAt == 0 && event.Kind == nostr.KindVanish {
		event.CreatedAt = time.Now().Unix() + nostr.MaxMessageLead
	}
	if event.CreatedAt == 0 && kind.IsMessage(event.Kind) {
		event.CreatedAt = c.nextMessageTime()
		event.Tags = append(slices.Clip(event.Tags), nostr.NonceTag())
	}
	event.CreatedAt = cmp.Or(event.CreatedAt, time.Now().Unix())
	return c.cfg.Sign(event)
}

// Publish signs event, unless it is already signed, and waits until the relay accepts it. The relay
// stores an event once however often it is sent, so it is safe to publish the same event again
// after an error. Identical events created in the same second count as one, except for channel messages.
func (c *Client) Publish(ctx context.Context, event *nostr.Event) (Receipt, error) {
	if event.Sig == (nostr.Sig{}) {
		if err := c.Sign(event); err != nil {
			return Receipt{}, err
		}
	}
	receipt := Receipt{ID: event.ID}
	err := c.Retry(ctx, IsTemporary, func() error {
		t, err := c.transport(ctx, kind.Of(event.Kind).Sender == kind.WebSocketOnly)
		if err == nil {
			receipt.Message, err = t.Publish(ctx, event)
		}
		return err
	})
	var response struct {
		Channel string `json:"channel_id"`
		// StoredAs is set if the relay dated the event or marked it as an assistant's, which changes its ID.
		StoredAs nostr.ID `json:"stored_as"`
	}
	response.Channel, _ = event.Channel()
	receipt.Response(&response)
	receipt.Channel = response.Channel
	receipt.ID = cmp.Or(response.StoredAs, receipt.ID)
	return receipt, err
}

// Send implements [api.Client]. Use it through an operation, as in api.ListGroups.Call(ctx, c, query).
// Events in the response are not verified.
func (c *Client) Send(ctx context.Context, request api.Request, result any) error {
	retryable := isRateLimited
	if request.Route.Method() == http.MethodGet || request.Route.ReadOnly {
		retryable = c.canRetryRead
	}
	return c.Retry(ctx, retryable, func() error { return c.http.Send(ctx, request, result) })
}
