package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

const (
	minBackoff = 250 * time.Millisecond
	maxBackoff = 15 * time.Second
)

// Classes of errors, for use with [errors.Is]. A *[client.RejectedError] in the chain has the
// relay's reason.
var (
	// ErrDenied means that the user is not authenticated, lacks permission or is banned.
	ErrDenied = client.ErrDenied
	// ErrInvalid means that the request is malformed or conflicts with existing data.
	ErrInvalid = client.ErrInvalid
	// ErrNotFound means that a resource is missing or hidden.
	ErrNotFound = client.ErrNotFound
	// ErrNoCommunity means that the relay does not serve the URL.
	ErrNoCommunity = client.ErrNoCommunity
	// ErrRateLimited means that the call was still rate limited when its context ended.
	ErrRateLimited = client.ErrRateLimited
	// ErrClientClosed means that Close has been called.
	ErrClientClosed = errors.New("client is closed")
)

// IsTemporary reports whether a call that failed with err may succeed later. That includes
// ErrNoCommunity, because gateways take a few seconds to notice a new community.
func IsTemporary(err error) bool {
	if errors.Is(err, ErrNoCommunity) {
		return true
	}
	if rejected, ok := errors.AsType[*client.RejectedError](err); ok {
		return rejected.Temporary() && !errors.Is(err, ErrNotFound)
	}
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return status.StatusCode >= http.StatusInternalServerError || isRateLimited(err)
	}
	if websocket.CloseStatus(err) == websocket.StatusMessageTooBig {
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op != "listen"
	}
	return errors.Is(err, client.ErrClosed) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*url.Error))
}

func isRateLimited(err error) bool { return errors.Is(err, ErrRateLimited) }

func (c *Client) canRetryRead(err error) bool {
	responded := errors.As(err, new(*client.RejectedError)) && !errors.Is(err, ErrNoCommunity)
	return IsTemporary(err) && (responded || c.reached.Load())
}

// Retry calls attempt with backoff until it succeeds, its error is not retryable or ctx is done. In
// the last case, the error also matches ctx.Err(). The Client's own methods already retry.
func (c *Client) Retry(ctx context.Context, retryable func(error) bool, attempt func() error) error {
	return c.retry(ctx, newBackoff(), retryable, attempt)
}

func newBackoff() backoff.BackOff {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval = minBackoff
	b.MaxInterval = maxBackoff
	return b
}

func (c *Client) retry(
	ctx context.Context, delays backoff.BackOff, retryable func(error) bool, attempt func() error,
) error {
	for !c.closed.Load() {
		err := attempt()
		if err == nil {
			c.reached.Store(true)
			return nil
		}
		if !retryable(err) {
			return err
		}
		// Adding the backoff spreads out the clients that received the same hint.
		delay := client.RetryAfter(err) + delays.NextBackOff()
		if c.OnRetry != nil && ctx.Err() == nil {
			c.OnRetry(err, delay)
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return alsoError{err, ctx.Err()}
		}
	}
	return ErrClientClosed
}

// alsoError makes an error match a second one without changing its message.
type alsoError struct {
	error
	also error
}

func (e alsoError) Unwrap() []error { return []error{e.error, e.also} }

func (c *Client) notFound(noun string, id any) error {
	return alsoError{fmt.Errorf("%s %s does not exist or is not visible to %s", noun, id, c.PubKey()), ErrNotFound}
}
