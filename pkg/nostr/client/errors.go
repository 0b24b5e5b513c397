package client

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// Sentinel errors. Test for them with [errors.Is].
var (
	// ErrClosed means that the WebSocket connection has ended. If the relay sent a close frame, the
	// error also wraps a websocket.CloseError.
	ErrClosed = errors.New("connection closed")
	// ErrAuth means that the relay rejected the client's credentials. The error also wraps a
	// *RejectedError with the reason.
	ErrAuth = errors.New("authentication failed")
	// ErrOverflow means that a response, or the unread part of a subscription, exceeded 64 MiB.
	ErrOverflow = errors.New("relay sent more than the client can buffer")
)

// RejectedError is an explicit rejection by the relay: a negative OK, a CLOSED, or an HTTP error
// with a reason.
type RejectedError struct {
	// Message is the relay's reason, including any NIP-01 prefix such as "restricted:".
	Message string
	// StatusCode is the HTTP status, or 0 for a rejection received over WebSocket.
	StatusCode int
}

// Error returns the relay's reason.
func (e *RejectedError) Error() string { return e.Message }

// Temporary reports whether the same request may succeed later.
func (e *RejectedError) Temporary() bool {
	return strings.HasPrefix(e.Message, "error:") || strings.HasPrefix(e.Message, "rate-limited:") ||
		e.StatusCode == http.StatusTooManyRequests || e.StatusCode >= http.StatusInternalServerError
}

// StatusError is an unexpected HTTP response that carries no reason from the relay. It results from
// a failed WebSocket upgrade, a redirect or a proxy's error page.
type StatusError struct{ Response }

// Error returns the HTTP status.
func (e *StatusError) Error() string {
	return fmt.Sprintf("unexpected HTTP status %d %s", e.StatusCode, http.StatusText(e.StatusCode))
}

// authError returns the outcome of authentication, given the relay's OK frame.
func authError(ok wire.RelayFrame) error {
	if ok.OK {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrAuth, &RejectedError{Message: ok.Message})
}
