package client

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// Sentinel errors. Test for them with [errors.Is].
var (
	// ErrClosed means that the WebSocket connection is closed. If the relay sent a close frame, the
	// error also wraps a websocket.CloseError.
	ErrClosed = errors.New("connection closed")
	// ErrAuth means that the relay rejected the client's credentials. The error also wraps a
	// *RejectedError with the reason.
	ErrAuth = errors.New("authentication failed")
	// ErrOverflow means that a response, or the unread part of a subscription, exceeded 64 MiB.
	ErrOverflow = errors.New("relay sent more than the client can buffer")
)

// Classes of *RejectedError and *StatusError. Test for them with [errors.Is].
var (
	ErrDenied      = errors.New("permission denied")
	ErrInvalid     = errors.New("invalid request")
	ErrRateLimited = errors.New("rate limited")
	ErrNotFound    = errors.New("not found")
	// ErrNoCommunity is an ErrNotFound for an unknown host or path, which the relay does not tell apart.
	ErrNoCommunity = errors.New("no such community")
)

var (
	prefixClasses = map[string]error{
		"auth-required": ErrDenied, "restricted": ErrDenied, "blocked": ErrDenied, "rate-limited": ErrRateLimited,
		"invalid": ErrInvalid, "pow": ErrInvalid, "duplicate": ErrInvalid, "unsupported": ErrInvalid,
	}
	statusClasses = map[int]error{
		http.StatusUnauthorized: ErrDenied, http.StatusForbidden: ErrDenied,
		http.StatusNotFound: ErrNotFound, http.StatusTooManyRequests: ErrRateLimited,
		http.StatusBadRequest: ErrInvalid, http.StatusConflict: ErrInvalid,
		http.StatusRequestEntityTooLarge: ErrInvalid, http.StatusUnsupportedMediaType: ErrInvalid,
	}
	retryHint = regexp.MustCompile(`retry in (\d+)s`)
)

// RetryAfter returns how long the relay asked the client to wait, or 0 if err has no such hint. The hint
// can be in a rejection, a Retry-After header or the reason of a close frame.
func RetryAfter(err error) time.Duration {
	var hint string
	if status, ok := errors.AsType[*StatusError](err); ok {
		hint = status.Header.Get("Retry-After")
	} else if rejected, ok := errors.AsType[*RejectedError](err); ok {
		hint = rejected.retryAfter
		if match := retryHint.FindStringSubmatch(rejected.Message); match != nil {
			hint = match[1]
		}
	} else if closed, ok := errors.AsType[websocket.CloseError](err); ok {
		if match := retryHint.FindStringSubmatch(closed.Reason); match != nil {
			hint = match[1]
		}
	}
	seconds, _ := strconv.ParseUint(hint, 10, 16) // 0 if malformed
	return time.Duration(seconds) * time.Second
}

// RejectedError is an explicit rejection by the relay: a negative OK, a CLOSED, or an HTTP error
// with a reason.
type RejectedError struct {
	// Code is empty if the relay sent none, as over a WebSocket without Config.Token.
	Code errcode.Code
	// Message is the relay's reason, including any NIP-01 prefix such as "restricted:".
	Message string
	// StatusCode is the HTTP status, or 0 for a rejection received over WebSocket.
	StatusCode int

	retryAfter string // the Retry-After header
}

// rejection returns the error in an OK or a CLOSED.
func rejection(frame wire.RelayFrame) *RejectedError {
	return &RejectedError{Code: errcode.Code(frame.Code), Message: frame.Message}
}

// Error returns the relay's reason.
func (e *RejectedError) Error() string { return e.Message }

// Is reports whether the rejection belongs to a class such as ErrDenied.
func (e *RejectedError) Is(target error) bool {
	prefix, _, _ := strings.Cut(e.Message, ":")
	return target == cmp.Or(prefixClasses[prefix], statusClasses[e.StatusCode]) ||
		target == ErrNoCommunity && e.Code == errcode.UnknownRoute
}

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

// Is reports whether the status belongs to a class such as ErrDenied.
func (e *StatusError) Is(target error) bool {
	return target == statusClasses[e.StatusCode] || target == ErrNoCommunity && e.StatusCode == http.StatusNotFound
}

// authError returns the outcome of authentication, given the relay's OK frame.
func authError(ok wire.RelayFrame) error {
	if ok.OK {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrAuth, rejection(ok))
}
