package lifecycle

import (
	"context"
	"sync/atomic"
	"time"
)

// QuietInterval is how often a poller that backs off still looks for work that nothing has announced.
const QuietInterval = 10 * time.Second

type quietKey struct{}

// WithQuiet returns a context under which pollers back off while quiet reports true. Package boot gives each service
// one, whose function reports whether ingest has committed nothing for some seconds.
func WithQuiet(ctx context.Context, quiet func() bool) context.Context {
	return context.WithValue(ctx, quietKey{}, quiet)
}

// Quiet calls the function of [WithQuiet]. It is false if ctx has none.
func Quiet(ctx context.Context) bool {
	quiet, ok := ctx.Value(quietKey{}).(func() bool)
	return ok && quiet()
}

// Ticker ticks once a second, and more often while there is work. Its ticks are those of [UntilTick]. One goroutine
// receives them, and any may call Hurry.
type Ticker struct {
	period  time.Duration
	timer   *time.Timer
	resting atomic.Bool
}

// NewTicker returns a Ticker that ticks within period after Hurry. period should divide a second.
func NewTicker(period time.Duration) *Ticker {
	return &Ticker{period: period, timer: time.NewTimer(UntilTick(period))}
}

// C returns the channel of the ticks. Call Rest after each.
func (t *Ticker) C() <-chan time.Time { return t.timer.C }

// Rest schedules the next tick for the next second. Call it before looking for work, and then Hurry if any remains.
func (t *Ticker) Rest() {
	t.timer.Reset(UntilTick(time.Second))
	t.resting.Store(true)
}

// Hurry makes the next tick come within the period. Call it after adding work.
func (t *Ticker) Hurry() {
	if t.resting.Load() && t.resting.CompareAndSwap(true, false) {
		t.timer.Reset(UntilTick(t.period))
	}
}
