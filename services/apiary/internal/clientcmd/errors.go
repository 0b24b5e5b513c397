package clientcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/coder/websocket"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

const (
	minBackoff = 250 * time.Millisecond
	maxBackoff = 15 * time.Second
)

// opError is a failed operation. Its message is written for a user at a terminal.
type opError struct {
	op  string
	cfg client.Config
	err error
}

func (e *opError) Unwrap() error { return e.err }

func (e *opError) Error() string {
	op := e.op
	if errors.As(e.err, new(*client.RejectedError)) {
		op += " as " + e.cfg.Key.PubKey().String() // an admin needs the key to grant access
	}
	return op + ": " + command.Printable(e.cause())
}

func (e *opError) cause() string {
	var (
		closed websocket.CloseError
		dns    *net.DNSError
		netErr *net.OpError
	)
	switch err := e.err; {
	case errors.Is(err, context.DeadlineExceeded) && errors.As(err, new(*url.Error)):
		return "connect to " + location(e.cfg) + ": timed out"
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out waiting for " + location(e.cfg)
	case errors.As(err, &closed):
		reason := cmp.Or(closed.Reason, strings.TrimPrefix(closed.Code.String(), "Status"))
		return fmt.Sprintf("relay closed the connection (%d %s)", closed.Code, reason)
	case errors.Is(err, client.ErrClosed):
		return "connection lost"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connect to " + location(e.cfg) + ": connection refused; check that the relay is running on this port"
	case errors.As(err, &dns) && dns.IsNotFound:
		return "host " + dns.Name + " not found; use --connect HOST:PORT if it is not in DNS yet"
	case errors.As(err, &netErr):
		return "connect to " + location(e.cfg) + ": " + netErr.Err.Error()
	case isNotFound(err):
		return "no community at " + location(e.cfg) + "; check --relay"
	default:
		return err.Error()
	}
}

// isNotFound reports whether err is an HTTP 404 response.
func isNotFound(err error) bool {
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return status.StatusCode == http.StatusNotFound
	}
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && rejected.StatusCode == http.StatusNotFound
}

// isPermanent reports whether err is a rejection that a retry cannot fix. A 404 is not permanent,
// because gateways take a few seconds to notice a new community.
func isPermanent(err error) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && !rejected.Temporary() && !isNotFound(err)
}

// isTemporaryRejection reports whether the relay asked the client to try again.
func isTemporaryRejection(err error) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && rejected.Temporary()
}

func newBackoff() backoff.BackOff {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval, b.MaxInterval = minBackoff, maxBackoff
	return b
}

// retry calls attempt until it succeeds, fails permanently or ctx is done, and reports each retry
// to stderr. It returns the last attempt's error, which is more informative than the context's.
func retry(ctx context.Context, delays backoff.BackOff, stderr io.Writer, attempt func() error) error {
	var last error
	operation := func() (struct{}, error) {
		if last = attempt(); isPermanent(last) {
			return struct{}{}, backoff.Permanent(last)
		}
		return struct{}{}, last
	}
	notify := func(err error, delay time.Duration) {
		fmt.Fprintf(stderr, "%v; retrying in %s\n", err, delay.Round(10*time.Millisecond))
	}
	_, _ = backoff.Retry(ctx, operation,
		backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(0), backoff.WithNotify(notify))
	return last
}
