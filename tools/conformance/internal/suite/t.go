package suite

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
)

// T is the state of a running case. Its methods must be called from the case's goroutine, and stop
// the case if an assertion fails.
type T struct {
	ctx    context.Context // canceled when the case finishes
	relay  *Relay
	opts   *Options
	result Result
	conns  []*client.Conn
	// unreachable is set if dialing failed. That is a failure even in an optional case.
	unreachable bool
}

// Context returns a context that is canceled when the case finishes.
func (t *T) Context() context.Context { return t.ctx }

// Relay returns the relay under test.
func (t *T) Relay() *Relay { return t.relay }

// Supports reports whether the NIP is advertised or assumed.
func (t *T) Supports(nip int) bool {
	_, ok := t.relay.supports(t.opts, []int{nip})
	return ok
}

// Options returns the settings for the run.
func (t *T) Options() *Options { return t.opts }

// Rand returns a new generator, seeded from the run's seed and the case's name.
func (t *T) Rand() *rand.Rand {
	h := uint64(14695981039346656037)
	for _, b := range []byte(t.result.Case.Name()) {
		h = (h ^ uint64(b)) * 1099511628211
	}
	return rand.New(rand.NewPCG(t.opts.Seed, h)) //nolint:gosec // cases must be reproducible
}

// Fail records a failure and stops the case. format and args describe the actual behavior.
func (t *T) Fail(expected, format string, args ...any) {
	t.result.Outcome = Failed
	t.result.Expected = expected
	t.result.Got = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// Check fails the case unless ok.
func (t *T) Check(ok bool, expected, format string, args ...any) {
	if !ok {
		t.Fail(expected, format, args...)
	}
}

// Skip stops the case because it does not apply to the relay.
func (t *T) Skip(format string, args ...any) {
	t.result.Outcome = Skipped
	t.result.SkipReason = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

// WithTimeout returns a context that expires after the response timeout.
func (t *T) WithTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeout(t.ctx, t.opts.Timeout)
}

// Sleep waits for d. It fails the case if the run is canceled first.
func (t *T) Sleep(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.ctx.Done():
		t.Fail("the case to finish", "%v", context.Cause(t.ctx))
	}
}

// Eventually polls check until it succeeds. It fails the case after the response timeout.
func (t *T) Eventually(expected string, check func() (got string, ok bool)) {
	deadline := time.Now().Add(t.opts.Timeout)
	for {
		got, ok := check()
		if ok {
			return
		}
		t.Check(time.Now().Before(deadline), expected, "%s", got)
		t.Sleep(50 * time.Millisecond)
	}
}

// Parallel calls do concurrently for each i in [0, n) and fails the case on the first error. do
// must not make assertions.
func (t *T) Parallel(n int, expected string, do func(ctx context.Context, i int) error) {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			ctx, cancel := t.WithTimeout()
			defer cancel()
			errs[i] = do(ctx, i)
		})
	}
	wg.Wait()
	for i, err := range errs {
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no response within %v (see --timeout)", t.opts.Timeout)
		}
		t.Check(err == nil, expected, "call %d of %d: %v", i+1, n, err)
	}
}

// Now returns the current time in Unix seconds.
func (t *T) Now() int64 { return time.Now().Unix() }

// Timestamps returns n consecutive Unix times in seconds, ending with the current time. They are
// recent so that relays that reject old events accept them.
func (t *T) Timestamps(n int) []int64 {
	now := t.Now()
	seconds := make([]int64, n)
	for i := range seconds {
		seconds[i] = now - int64(n-1-i)
	}
	return seconds
}

// Key returns a new key.
func (t *T) Key() *nostr.SecretKey {
	key, err := nostr.GenerateSecretKey()
	t.Check(err == nil, "a new key", "%v", err)
	return key
}

// Dial opens a connection without authenticating. It retries until the response timeout, because
// another case may have caused the relay to restart.
func (t *T) Dial() *client.Conn {
	ctx, cancel := t.WithTimeout()
	defer cancel()
	c, err := client.Dial(ctx, t.relay.http, t.relay.nextURL())
	for err != nil && ctx.Err() == nil {
		t.Sleep(50 * time.Millisecond)
		c, err = client.Dial(ctx, t.relay.http, t.relay.nextURL())
	}
	t.unreachable = err != nil
	t.Check(err == nil, "a WebSocket connection", "%v", err)
	t.conns = append(t.conns, c)
	return c
}

// close closes the case's connections.
func (t *T) close() {
	for _, c := range t.conns {
		c.Close()
	}
}

// checkFrames fails the case if the relay sent a malformed frame. EVENT frames are checked by Sub
// instead.
func (t *T) checkFrames() {
	for _, c := range t.conns {
		for _, f := range c.Since(0) {
			t.Check(f.Malformed == nil || f.Label == client.LabelEvent, "well-formed frames", "%s: %v", &f, f.Malformed)
		}
	}
}
