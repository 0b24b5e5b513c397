package suite

import (
	"context"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// caseTimeout is the maximum duration of one case.
const caseTimeout = 5 * time.Minute

// Run runs the selected cases concurrently. If done is non-nil, it is called as each case finishes.
// The calls are serialized.
func Run(ctx context.Context, r *Relay, cases []Case, o Options, done func(Result)) Report {
	var selected []Case
	for _, c := range sorted(cases) {
		if o.selects(&c) {
			selected = append(selected, c)
		}
	}
	report := make(Report, len(selected))
	slots := make(chan struct{}, max(o.Parallel, 1))
	var wg sync.WaitGroup
	var mu sync.Mutex
	for i, c := range selected {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			result := runCase(ctx, r, c, &o)
			mu.Lock()
			defer mu.Unlock()
			report[i] = result
			if done != nil {
				done(result)
			}
		})
	}
	wg.Wait()
	return report
}

func (o *Options) selects(c *Case) bool {
	for _, prefix := range o.Only {
		if strings.HasPrefix(c.Name(), prefix) {
			return true
		}
	}
	return len(o.Only) == 0
}

// runCase runs c in a new goroutine, which a failed assertion may exit.
func runCase(ctx context.Context, r *Relay, c Case, o *Options) Result {
	if missing, ok := r.supports(o, c.Needs); !ok {
		return Result{Case: c, Outcome: Skipped, SkipReason: fmt.Sprintf("NIP-%02d is not advertised", missing)}
	}
	ctx, cancel := context.WithTimeout(ctx, caseTimeout)
	defer cancel()
	t := &T{ctx: ctx, relay: r, opts: o, result: Result{Case: c}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer t.close()
		defer func() {
			if p := recover(); p != nil {
				t.result.Outcome = Failed
				t.result.Expected = "the case to finish"
				t.result.Got = fmt.Sprintf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		c.Run(t)
		t.checkFrames()
	}()
	<-done
	if t.result.Outcome == Failed && !c.Required && !t.unreachable {
		t.result.Outcome = Skipped
		t.result.SkipReason = fmt.Sprintf("optional; expected: %s; got: %s", t.result.Expected, t.result.Got)
	}
	return t.result
}
