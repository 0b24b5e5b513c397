package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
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
	// ErrRateLimited means that the call was still rate limited when its context was done.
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
	return c.retry(ctx, new(Backoff), retryable, attempt)
}

func (c *Client) retry(ctx context.Context, delays *Backoff, retryable func(error) bool, attempt func() error) error {
	delays.OnRetry = c.OnRetry
	whileOpen := func(err error) bool { return !errors.Is(err, ErrClientClosed) && retryable(err) }
	err := delays.Retry(ctx, whileOpen, func() error {
		if c.closed.Load() {
			return ErrClientClosed
		}
		return attempt()
	})
	if err == nil {
		c.reached.Store(true)
	}
	return err
}

// alsoError makes an error match a second error without changing its message.
type alsoError struct {
	error
	also error
}

func (e alsoError) Unwrap() []error { return []error{e.error, e.also} }

func (c *Client) notFound(noun string, id any) error {
	return alsoError{fmt.Errorf("%s %s does not exist or is not visible to %s", noun, id, c.PubKey()), ErrNotFound}
}
