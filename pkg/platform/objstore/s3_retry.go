package objstore

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v7"
	"github.com/minio/minio-go/v7"
)

const (
	// patientTries last about five minutes. A limit in time would leave no retry for a long upload that fails late.
	patientTries  = 28
	maxRetryPause = 15 * time.Second
)

var (
	transientStatuses = []int{
		http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusBadGateway,
		http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}
	// transientCodes can come with the status 400 or, at the end of a multipart upload, 200.
	transientCodes = []string{"SlowDown", "InternalError", "RequestTimeout", "IncompleteBody", "BadDigest"}
)

// retry calls request until it succeeds, fails in a way that would not change, or has used the store's tries.
func (s *S3) retry(ctx context.Context, request func(context.Context) error) error {
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		if !s.source.isPending.Load() { // otherwise the connection is to the issuer of the credentials
			s.wasReached.Store(true)
		}
	}})
	pauses := backoff.NewExponentialBackOff()
	pauses.MaxInterval = maxRetryPause
	var last error
	_, _ = backoff.Retry(ctx, func() (struct{}, error) {
		last = request(traced)
		if last != nil && !s.isTransient(last) {
			return struct{}{}, backoff.Permanent(last)
		}
		return struct{}{}, last
	}, backoff.WithBackOff(pauses), backoff.WithMaxTries(s.tries), backoff.WithMaxElapsedTime(0))
	if last != nil && ctx.Err() != nil && !errors.Is(last, ctx.Err()) {
		return errors.Join(ctx.Err(), last)
	}
	return last
}

// isTransient reports whether a request may succeed later. A server that was never reached is more likely a wrong
// setting than an outage, so that error is reported at once.
func (s *S3) isTransient(err error) bool {
	if e, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return slices.Contains(transientStatuses, e.StatusCode) || slices.Contains(transientCodes, e.Code)
	}
	return s.wasReached.Load()
}
