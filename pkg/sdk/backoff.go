package sdk

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v7"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

const (
	minBackoff = 250 * time.Millisecond
	maxBackoff = 15 * time.Second
)

// Backoff paces the attempts of one task. The delay is a random time that grows from about 250 milliseconds
// to about 15 seconds, but is never shorter than the relay has asked for. The randomness spreads out the
// clients that failed together.
//
// A [Client] uses a Backoff for every call. Use one directly with the lower-level package client. The zero
// value is ready for use. It is not safe for concurrent use.
type Backoff struct {
	// OnRetry, if set, is called before each delay.
	OnRetry func(err error, delay time.Duration)

	delays *backoff.ExponentialBackOff
}

// Retry calls attempt until it succeeds, its error is not retryable or ctx is done. In the last case, the
// error also matches ctx.Err(). [IsTemporary] is the usual choice for retryable.
func (b *Backoff) Retry(ctx context.Context, retryable func(error) bool, attempt func() error) error {
	for {
		err := attempt()
		if err == nil || !retryable(err) {
			return err
		}
		if !b.Wait(ctx, err) {
			return alsoError{err, ctx.Err()}
		}
	}
}

// Wait sleeps after an attempt that failed with err. It returns false if ctx is done first.
func (b *Backoff) Wait(ctx context.Context, err error) bool {
	if b.delays == nil {
		b.delays = backoff.NewExponentialBackOff()
		b.delays.InitialInterval = minBackoff
		b.delays.MaxInterval = maxBackoff
	}
	delay := b.delays.NextBackOff()
	if hint := client.RetryAfter(err); hint > 0 {
		delay = max(delay, hint+rand.N(2*minBackoff)) //nolint:gosec // jitter
	}
	if b.OnRetry != nil && ctx.Err() == nil {
		b.OnRetry(err, delay)
	}
	select {
	case <-time.After(delay):
		return true
	case <-ctx.Done():
		return false
	}
}

// Reset returns to the shortest delay. Call it when the task has made progress. A login alone is not
// progress, because an overloaded relay can accept a login and then fail every read.
func (b *Backoff) Reset() { b.delays = nil }
