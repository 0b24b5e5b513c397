package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// waitTimeout limits every wait in a test. It is generous so that tests pass on a busy machine.
const waitTimeout = 60 * time.Second

// Client wraps a [client.Client] for tests. It signs with one nostrtest key and closes when the
// test ends. A malformed frame or forged event fails the test.
//
// Methods that return an error may be called from any goroutine. The others fail the test instead.
type Client struct {
	tb    testing.TB
	name  string
	conn  *client.Conn
	relay *client.Client
}

// Verdict is the content of an OK frame.
type Verdict struct {
	OK      bool
	Message string
}

// Dial connects to the default community through the gateway at url and authenticates with the
// named nostrtest key.
func Dial(tb testing.TB, url, name string) *Client {
	tb.Helper()
	return DialHost(tb, url, address(url), name)
}

// DialHost is like Dial but selects the community by host. opts modify the authentication event.
func DialHost(tb testing.TB, url, host, name string, opts ...nostrtest.Option) *Client {
	tb.Helper()
	c := ConnectHost(tb, url, host, name)
	verdict := c.Authenticate("ws://"+host, opts...)
	require.True(tb, verdict.OK, "authenticate %s at %s: %s", name, host, verdict.Message)
	return c
}

// Connect is like Dial but does not authenticate.
func Connect(tb testing.TB, url, name string) *Client {
	tb.Helper()
	return ConnectHost(tb, url, address(url), name)
}

// ConnectHost is like DialHost but does not authenticate.
func ConnectHost(tb testing.TB, url, host, name string) *Client {
	tb.Helper()
	c, err := connect(tb, url, host, name)
	require.NoError(tb, err)
	return c
}

// DialWithRetry is like Dial but retries until the relay is available.
func DialWithRetry(tb testing.TB, url, name string) *Client {
	tb.Helper()
	c, err := dialWithRetry(tb, url, name)
	require.NoError(tb, err)
	return c
}

func dialWithRetry(tb testing.TB, url, name string) (*Client, error) {
	tb.Helper()
	return poll(tb, func() (*Client, error) {
		c, err := connect(tb, url, address(url), name)
		if err != nil {
			return nil, err
		}
		if err := c.authenticate(url); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	})
}

// poll is like retry, but lets the periodic jobs run in the meantime.
func poll[T any](tb testing.TB, try func() (T, error)) (T, error) {
	tb.Helper()
	defer jobtest.Await(tb)()
	return retry(tb, try)
}

// retry calls try until it succeeds or waitTimeout passes, and returns its last result.
func retry[T any](tb testing.TB, try func() (T, error)) (T, error) {
	tb.Helper()
	interval := backoff.NewConstantBackOff(20 * time.Millisecond)
	result, err := backoff.Retry(tb.Context(), try, backoff.WithBackOff(interval), backoff.WithMaxElapsedTime(waitTimeout))
	return result, backoff.LastError(err)
}

// waitContext returns a context that expires after waitTimeout.
func waitContext(tb testing.TB) context.Context {
	tb.Helper()
	ctx, cancel := context.WithTimeout(tb.Context(), waitTimeout)
	tb.Cleanup(cancel)
	return ctx
}

// address returns the host:port of a gateway URL.
func address(url string) string { return strings.TrimPrefix(url, "ws://") }

func connect(tb testing.TB, url, host, name string) (*Client, error) {
	tb.Helper()
	conn, err := client.Dial(waitContext(tb), client.Config{
		URL:       "ws://" + host,
		Addr:      address(url),
		OnNotice:  func(message string) { tb.Logf("%s received NOTICE %q", name, message) },
		OnInvalid: func(err error) { tb.Errorf("%s received %v", name, err) },
	})
	if err != nil {
		return nil, err
	}
	c := &Client{tb: tb, name: name, conn: conn, relay: client.New(tb.Context(), conn)}
	tb.Cleanup(c.Close)
	return c, nil
}

// Close drops the connection without a closing handshake.
func (c *Client) Close() { c.relay.Close() }

// Shutdown closes the connection and requires the relay to complete the closing handshake.
func (c *Client) Shutdown() {
	c.tb.Helper()
	require.NoError(c.tb, c.relay.Shutdown())
}

// Done returns a channel that is closed when the connection has ended.
func (c *Client) Done() <-chan struct{} { return c.relay.Done() }

// WaitClosed waits for the relay's close frame and returns its status and reason.
func (c *Client) WaitClosed() (websocket.StatusCode, string) {
	c.tb.Helper()
	defer jobtest.Await(c.tb)()
	select {
	case <-c.Done():
	case <-time.After(waitTimeout):
		require.FailNow(c.tb, "connection is still open", c.name)
	}
	var closed websocket.CloseError
	require.ErrorAs(c.tb, c.relay.Err(), &closed)
	return closed.Code, closed.Reason
}

// Authenticate responds to the NIP-42 challenge with an event whose relay tag is relayURL.
func (c *Client) Authenticate(relayURL string, opts ...nostrtest.Option) Verdict {
	c.tb.Helper()
	verdict, err := toVerdict("", c.authenticate(relayURL, opts...))
	require.NoError(c.tb, err)
	return verdict
}

func (c *Client) authenticate(relayURL string, opts ...nostrtest.Option) error {
	ctx := waitContext(c.tb)
	challenge, err := c.relay.Challenge(ctx)
	if err != nil {
		return err
	}
	return c.relay.Authenticate(ctx, nostrtest.Auth(c.tb, c.name, challenge, relayURL, time.Now().Unix(), opts...))
}

func toVerdict(message string, err error) (Verdict, error) {
	if rejected, ok := errors.AsType[*client.RejectedError](err); ok {
		return Verdict{Message: rejected.Message}, nil
	}
	return Verdict{OK: err == nil, Message: message}, err
}

// Sign returns an event signed with the client's key. It defaults to a text note created now.
func (c *Client) Sign(opts ...nostrtest.Option) *nostr.Event {
	c.tb.Helper()
	now := nostrtest.CreatedAt(time.Now().Unix())
	return nostrtest.Event(c.tb, c.name, append([]nostrtest.Option{now}, opts...)...)
}

// Publish sends an event and returns the relay's verdict.
func (c *Client) Publish(event *nostr.Event) Verdict {
	c.tb.Helper()
	verdict, err := c.TryPublish(event)
	require.NoError(c.tb, err)
	return verdict
}

// TryPublish is like Publish but returns an error if no verdict arrives.
func (c *Client) TryPublish(event *nostr.Event) (Verdict, error) {
	return toVerdict(c.relay.Publish(waitContext(c.tb), event))
}

// MustPublish signs and publishes an event, requires the relay to accept it, and returns it.
func (c *Client) MustPublish(opts ...nostrtest.Option) *nostr.Event {
	c.tb.Helper()
	event := c.Sign(opts...)
	verdict := c.Publish(event)
	require.True(c.tb, verdict.OK, "publish: %s", verdict.Message)
	return event
}

// PublishWithRetry publishes an event until it is accepted. It retries "error:" rejections and
// reconnects to url() when the connection is lost. It returns the client to use afterward.
func (c *Client) PublishWithRetry(url func() string, event *nostr.Event) (*Client, error) {
	return poll(c.tb, func() (*Client, error) {
		_, err := c.relay.Publish(waitContext(c.tb), event)
		rejected, ok := errors.AsType[*client.RejectedError](err)
		if ok && !strings.HasPrefix(rejected.Message, "error:") {
			return nil, backoff.Permanent(err)
		}
		if errors.Is(err, client.ErrClosed) {
			next, dialErr := dialWithRetry(c.tb, url(), c.name)
			if dialErr != nil {
				return nil, backoff.Permanent(dialErr)
			}
			c = next
		}
		return c, err
	})
}
