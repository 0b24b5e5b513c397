package oidc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/platform/safehttp"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

const (
	// saveTimeout limits the attempts to store a new refresh token, of which the relay has no other copy.
	saveTimeout = 10 * time.Second
	// defaultPause follows a 429 without Retry-After. Providers count requests per minute.
	defaultPause = time.Minute
)

// errUnanswered means that the provider may have replaced a refresh token, and the relay lacks the new one.
var errUnanswered = errors.New("the provider's answer was lost")

// refresh redeems p's refresh token, and stores the next one. failure is the error of the request, which only describe
// may show, and err is the relay's own.
func (s *Server) refresh(ctx context.Context, c *client, p account.Person) (_ *oauth2.Token, failure, err error) {
	token, err := s.People.UseRefreshToken(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	var sent atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { sent.Store(true) }})
	response, failure := c.refresh(traced, token)
	if failure != nil && sent.Load() && !isAnswer(failure) {
		return nil, fmt.Errorf("%w: %w", errUnanswered, failure), nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
	if failure != nil {
		return nil, failure, s.People.KeepRefreshToken(ctx, p)
	}
	_, _ = backoff.Retry(ctx, func() (struct{}, error) {
		err = s.People.SaveRefreshToken(ctx, p, response.RefreshToken)
		return struct{}{}, err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("%w: store refresh token: %w", errUnanswered, err)
	}
	return response, nil, nil
}

// isAnswer reports whether err is the token endpoint's own response. A proxy that has given up on the provider sends
// 502 or 504.
func isAnswer(err error) bool {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	return ok && e.Response.StatusCode != http.StatusBadGateway && e.Response.StatusCode != http.StatusGatewayTimeout
}

// honorThrottling watches c's requests. The returned function pauses the community's renewals if one was throttled.
func (s *Server) honorThrottling(ctx context.Context, c *client) (finish func()) {
	watch := &throttleWatch{RoundTripper: c.http.Transport}
	watched := *c.http
	watched.Transport = watch
	c.http = &watched
	return func() {
		if watch.pause > 0 {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
			defer cancel()
			s.logFailure(ctx, s.People.PauseRenewals(ctx, c.Community, watch.pause))
		}
	}
}

// throttleWatch notes how long a 429 asks to wait. Package oidc does not return the headers of a UserInfo response.
type throttleWatch struct {
	http.RoundTripper
	pause time.Duration
}

func (t *throttleWatch) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusTooManyRequests {
		t.pause = cmp.Or(safehttp.RetryAfter(resp.Header.Get("Retry-After"), time.Now()), defaultPause)
	}
	return resp, err
}
