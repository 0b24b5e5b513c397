package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
)

const (
	// noisyPrefix marks the operations of the noisy tenant.
	noisyPrefix = "noisy_"
	// maxFailures is the number of distinct error messages kept per step.
	maxFailures = 50
)

var (
	errTimeout    = errors.New("timeout")
	errUnfinished = errors.New("unfinished at stop")
	// errIncomplete means that a client has reconnected, but some of its requests failed.
	errIncomplete = errors.New("reconnected with failed requests")
	// errLoginDeferred means that a busy relay has told a client when to log in again.
	errLoginDeferred = errors.New("login deferred")
	// errAbandoned ends an operation without recording it.
	errAbandoned = errors.New("abandoned")
)

// recorder collects results for the current step and the current timeline sample. It is safe for
// concurrent use.
type recorder struct {
	mu           sync.Mutex
	step, sample tallies
	pending      map[string]int64
	failures     map[string]int64
}

type tallies map[string]*tally

type tally struct {
	report.Op
	latencies *hdrhistogram.Histogram
}

func (t tallies) get(name string) *tally {
	if t[name] == nil {
		t[name] = &tally{latencies: report.NewHistogram()}
	}
	return t[name]
}

func (t tallies) summarize() report.Ops {
	ops := report.Ops{}
	for name, op := range t {
		op.SetLatencies(op.latencies)
		ops[name] = op.Op
	}
	return ops
}

func newRecorder() *recorder {
	return &recorder{step: tallies{}, sample: tallies{}, pending: map[string]int64{}, failures: map[string]int64{}}
}

// measure runs an operation and records its latency since it was due.
func (r *recorder) measure(
	ctx context.Context, name string, due time.Time, timeout time.Duration, do func(context.Context) error,
) error {
	r.addPending(name, 1)
	defer r.addPending(name, -1)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()
	err := do(ctx)
	// A rejection can itself end the session and cancel ctx.
	if err != nil && ctx.Err() != nil && !errors.As(err, new(*client.RejectedError)) {
		err = context.Cause(ctx)
	}
	if !errors.Is(err, errAbandoned) {
		r.record(name, time.Since(due), err)
	}
	return err
}

func (r *recorder) addPending(name string, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending[name] += n
}

func (r *recorder) record(name string, latency time.Duration, err error) {
	shed := isShed(name, err)
	throttled := shed || isThrottled(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range []*tally{r.step.get(name), r.sample.get(name)} {
		t.Count++
		if shed {
			t.Shed++
		}
		if throttled {
			t.Throttled++
		} else if err != nil {
			t.Errors++
			if isOverload(err) {
				t.Overloaded++
			}
		}
		// Including rejections or omitting timeouts would make an overloaded relay look fast.
		if err == nil || errors.Is(err, errTimeout) || errors.Is(err, errIncomplete) {
			_ = t.latencies.RecordValue(min(max(latency, 0), time.Hour).Microseconds()) // within range
		}
	}
	if err == nil || throttled {
		return
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // port numbers would make every message distinct
	}
	message := fmt.Sprintf("%s: %.200s", name, err)
	if len(r.failures) >= maxFailures && r.failures[message] == 0 {
		message = name + ": other errors"
	}
	r.failures[message]++
}

// isThrottled reports whether err is a quota rejection or a deferred login. Relays also use the
// rate-limited prefix for their own failures.
func isThrottled(err error) bool {
	if errors.Is(err, errLoginDeferred) {
		return true
	}
	if !errors.Is(err, client.ErrRateLimited) {
		return false
	}
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return !ok || rejected.StatusCode == http.StatusTooManyRequests ||
		strings.Contains(rejected.Message, "quota exceeded")
}

// isOverload reports whether err is a timeout, a dropped connection or load shedding.
func isOverload(err error) bool {
	var status int
	if rejected, ok := errors.AsType[*client.RejectedError](err); ok {
		status = rejected.StatusCode
		if status == 0 {
			return overloadMessage.MatchString(rejected.Message)
		}
	} else if response, ok := errors.AsType[*client.StatusError](err); ok {
		status = response.StatusCode
	}
	causes := []error{
		errTimeout, errUnfinished, client.ErrClosed, io.EOF, syscall.ECONNRESET, syscall.EPIPE,
	}
	return status == http.StatusServiceUnavailable || status == http.StatusGatewayTimeout ||
		slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// isShed reports whether err is an overloaded relay's refusal of typing or presence. op is the operation's name.
func isShed(op string, err error) bool {
	rejected, ok := errors.AsType[*client.RejectedError](err)
	return ok && strings.HasSuffix(rejected.Message, "overloaded, try again later") &&
		(strings.HasSuffix(op, "typing") || strings.HasSuffix(op, "presence"))
}

var overloadMessage = regexp.MustCompile(`^error: .*(try again|timed out|too slowly|lagged)`)

// takeSample returns the results since its previous call.
func (r *recorder) takeSample() report.Ops {
	r.mu.Lock()
	sample := r.sample
	r.sample = tallies{}
	r.addPendingTo(sample)
	r.mu.Unlock()
	return sample.summarize()
}

// takeStep returns the results and error messages since its previous call.
func (r *recorder) takeStep() (report.Ops, map[string]int64) {
	r.mu.Lock()
	step := r.step
	failures := r.failures
	r.step = tallies{}
	r.failures = map[string]int64{}
	r.addPendingTo(step)
	r.mu.Unlock()
	return step.summarize(), failures
}

// addPendingTo requires r.mu.
func (r *recorder) addPendingTo(t tallies) {
	for name, n := range r.pending {
		if n > 0 {
			t.get(name).Pending = n
		}
	}
}
