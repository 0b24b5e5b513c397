package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// retryTimeout limits a request with its retries.
const retryTimeout = 5 * time.Minute

// Browser makes a user's requests as services/web/src/relay does: HTTP requests carry a session,
// subscriptions have cursors, and temporary failures are retried. It is safe for concurrent use.
type Browser struct {
	*User
	// Measure, if set, makes each attempt of a request. op names the type of the request.
	Measure func(ctx context.Context, op string, attempt func(context.Context) error) error

	session atomic.Pointer[session]
}

type session struct {
	token string
	http  *client.HTTPClient
}

// UseToken makes HTTP requests carry the secret of an existing session, or an API token.
func (b *Browser) UseToken(token string) {
	cfg := b.Config
	cfg.Token = token
	cfg.Transport = b.HTTP.Unauthenticated().Transport
	b.session.Store(&session{token: token, http: client.NewHTTP(cfg)})
}

// Token returns the secret that HTTP requests carry, or "" if there is none yet.
func (b *Browser) Token() string {
	if s := b.session.Load(); s != nil {
		return s.token
	}
	return ""
}

// StartSession exchanges a signature for a session, unless there is a token. Call does so on first use.
func (b *Browser) StartSession(ctx context.Context) error {
	if b.Token() != "" {
		return nil
	}
	return b.retry(ctx, "web_session", sdk.IsTemporary, func(ctx context.Context) error {
		started, err := api.StartSession.Call(ctx, b.HTTP, api.SessionRequest{Name: "browser"})
		if err == nil {
			b.UseToken(started.Secret)
		}
		return err
	})
}

func (b *Browser) measure(ctx context.Context, op string, attempt func(context.Context) error) error {
	if b.Measure == nil {
		return attempt(ctx)
	}
	return b.Measure(ctx, op, attempt)
}

func (b *Browser) retry(
	ctx context.Context, op string, retryable func(error) bool, attempt func(context.Context) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	return new(sdk.Backoff).Retry(ctx, retryable, func() error { return b.measure(ctx, op, attempt) })
}

// Send implements [api.Client].
func (b *Browser) Send(ctx context.Context, request api.Request, result any) error {
	return b.send(ctx, request.Route.Method(), request.Path, request.Body, result)
}

// Call sends body as JSON, and decodes the response into result. Both can be nil.
func (b *Browser) Call(ctx context.Context, method, path string, body, result any) (err error) {
	var encoded []byte
	if body != nil {
		if encoded, err = json.Marshal(body); err != nil {
			return err
		}
	}
	return b.send(ctx, method, path, encoded, result)
}

func (b *Browser) send(ctx context.Context, method, path string, body []byte, result any) error {
	if err := b.StartSession(ctx); err != nil {
		return fmt.Errorf("start a session: %w", err)
	}
	err := b.retry(ctx, "web_http", isBusy, func(ctx context.Context) error {
		resp, err := b.session.Load().http.Do(ctx, method, path, http.Header{"Content-Type": {"application/json"}}, body)
		if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
			return fmt.Errorf("%w: %.300s", &client.StatusError{Response: resp}, resp.Body)
		}
		if err != nil || result == nil {
			return err
		}
		return json.Unmarshal(resp.Body, result)
	})
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

// isBusy is like sdk.IsTemporary, but leaves out the statuses 404 and 500. They point to a bug, which a
// retry would hide.
func isBusy(err error) bool {
	if status, ok := errors.AsType[*client.StatusError](err); ok {
		return status.StatusCode == http.StatusTooManyRequests || status.StatusCode > http.StatusNotImplemented
	}
	return sdk.IsTemporary(err)
}

// onSocket retries a request for as long as the current socket is open.
func (b *Browser) onSocket(ctx context.Context, op string, attempt func(context.Context, *Socket) error) error {
	s := b.Socket()
	if s == nil {
		return client.ErrClosed
	}
	retryable := func(err error) bool { return s.Err() == nil && sdk.IsTemporary(err) }
	return b.retry(ctx, op, retryable, func(ctx context.Context) error { return attempt(ctx, s) })
}

// Stored reads the stored events of filters, and discards them.
func (b *Browser) Stored(ctx context.Context, filters ...Filter) error {
	return b.onSocket(ctx, "web_query", func(ctx context.Context, s *Socket) error {
		return s.Subscribe(ctx, &Subscription{Filters: filters, OneShot: true, Resumable: true})
	})
}

// Subscribe waits until sub has caught up. If the relay later closes sub with a temporary error, the
// Browser opens it again, until ctx or the socket ends. sub must have no OnClosed.
func (b *Browser) Subscribe(ctx context.Context, sub *Subscription) error {
	return b.onSocket(ctx, "web_subscribe", func(attempt context.Context, s *Socket) error {
		s.Unsubscribe(attempt, sub) // an earlier attempt may have timed out
		return s.subscribe(attempt, sub, func(err error, live bool) {
			if live && sdk.IsTemporary(err) {
				go b.reopen(ctx, s, sub, err)
			}
		})
	})
}

// reopen reports its failures, and the one that closed sub, only to Measure.
func (b *Browser) reopen(ctx context.Context, s *Socket, sub *Subscription, cause error) {
	_ = b.measure(ctx, "web_subscribe", func(context.Context) error { return cause })
	if new(sdk.Backoff).Wait(ctx, cause) && s.Err() == nil {
		_ = b.Subscribe(ctx, sub)
	}
}
