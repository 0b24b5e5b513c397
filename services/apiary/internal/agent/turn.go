package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const (
	// renewInterval is also the delay with which progress appears and Stop takes effect.
	renewInterval = time.Second
	// diskInterval is how often a running turn's directory is measured.
	diskInterval = 10 * time.Second

	startedOver = "\n\n(My earlier session is not available, so I continued from this conversation and its branch.)"
)

var (
	errStopped   = errors.New("the turn was stopped")
	errLeaseLost = errors.New("the turn's lease could not be renewed")
	errNoTools   = errors.New("the program did not load the workspace's tools; my owner must check its log")
)

// turn is the work on one claimed prompt.
type turn struct {
	*runner
	claim api.TurnClaim
	log   *slog.Logger
	// asAgent has the turn's credential.
	asAgent *sdk.Client
	work    *work
	// fail interrupts the program. The lease lasts until the failure has been reported.
	fail context.CancelCauseFunc
}

// answer runs a turn and reports its outcome. If ctx ends or the lease is lost, the relay offers the prompt
// again. The caller must have taken a slot, which answer releases.
func (r *runner) answer(ctx context.Context, claim api.TurnClaim) {
	cfg := r.Relay
	cfg.Token = claim.Turn.Token
	cfg.Issuer = claim.Agent
	t := &turn{runner: r, claim: claim, asAgent: sdk.New(cfg)}
	defer t.asAgent.Close()
	t.log = r.Log.With(slog.String("turn", claim.Turn.ID), slog.String("channel", claim.Turn.Channel))
	t.log.InfoContext(ctx, "turn started", slog.Any("prompt", claim.Turn.Prompt))

	var renewing sync.WaitGroup
	defer renewing.Wait()
	leaseCtx, endLease := context.WithCancelCause(ctx)
	defer endLease(nil)
	workCtx, fail := context.WithCancelCause(leaseCtx)
	defer fail(nil)
	t.fail = fail
	t.work = &work{secrets: t.secrets, permit: func(tool toolCall) error { return t.permit(workCtx, tool) }}
	renewing.Go(func() { endLease(t.keepLease(leaseCtx)) })

	result, err := t.run(workCtx)
	cause := context.Cause(leaseCtx)
	switch {
	case ctx.Err() != nil:
		renewing.Wait() // a renewal would undo the release
		t.release(ctx)
	case errors.Is(cause, errLeaseLost):
		t.log.WarnContext(ctx, "turn abandoned", slog.Any("error", cause))
	default:
		t.finish(ctx, result, err)
	}
}

// permit depends only on the harness's mode. The model chooses a tool call's title, so that proves nothing.
func (t *turn) permit(ctx context.Context, tool toolCall) error {
	if err := ctx.Err(); err != nil || !t.status.Asks {
		return err
	}
	return askOwner(ctx, t.asAgent, tool)
}

// release saves the next harness from waiting for the lease to end.
func (t *turn) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gracePeriod)
	defer cancel()
	_, err := api.ReleaseTurn.Call(ctx, t.relay.HTTP(), api.TurnRef{Turn: t.claim.Turn.ID})
	t.log.InfoContext(ctx, "turn released", slog.Any("error", err))
}

func (t *turn) finish(ctx context.Context, result api.TurnResult, failure error) {
	if failure != nil {
		t.log.WarnContext(ctx, "turn failed", slog.Any("error", failure))
		result.Error = fmt.Sprintf("%.500s", t.secrets.apply(failure.Error()))
	} else if result.Text == "" {
		result.Text = "I finished without a response."
	}
	result.Turn = t.claim.Turn.ID
	result.Progress = t.work.snapshot().TurnProgress
	_, err := call(ctx, t.relay, api.FinishTurn, result)
	if errors.Is(err, sdk.ErrInvalid) { // otherwise the turn would run again, for the same result
		result.Text = ""
		result.Attachments = nil
		result.Error = fmt.Sprintf("post the reply: %.500s", err)
		_, err = call(ctx, t.relay, api.FinishTurn, result)
	}
	if err != nil {
		t.log.ErrorContext(ctx, "reply rejected", slog.Any("error", err))
		return
	}
	t.log.InfoContext(ctx, "turn finished", slog.Int64("tokens", result.InputTokens+result.OutputTokens))
}

// keepLease reports the progress, and returns the reason why the turn must end. While the turn waits for an
// approval, it holds no slot and its timeout is suspended.
func (t *turn) keepLease(ctx context.Context) error {
	held := slot{of: t.slots, isHeld: true}
	defer held.set(false)
	deadline := time.Now().Add(t.TurnTimeout)
	renewed := time.Now()
	for ok := true; ok; ok = lifecycle.Sleep(ctx, renewInterval) {
		renewal := t.work.snapshot()
		renewal.Turn = t.claim.Turn.ID
		leaseCtx, cancel := context.WithTimeout(ctx, api.TurnLease)
		order, err := call(leaseCtx, t.relay, api.RenewTurn, renewal)
		cancel()
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", errLeaseLost, err)
		case order.Stop:
			return errStopped
		case order.Waiting:
			deadline = deadline.Add(time.Since(renewed))
		case time.Now().After(deadline):
			t.fail(fmt.Errorf("timed out after %s", t.TurnTimeout))
		}
		renewed = time.Now()
		held.set(!order.Waiting)
	}
	return ctx.Err()
}

// slot is a turn's place among those that run concurrently.
type slot struct {
	of     chan struct{}
	isHeld bool
}

// set does not block: an approved turn goes on at once, and takes a slot when one is free.
func (s *slot) set(hold bool) {
	if s.isHeld && !hold {
		<-s.of
		s.isHeld = false
	}
	if hold && !s.isHeld {
		select {
		case s.of <- struct{}{}:
			s.isHeld = true
		default:
		}
	}
}

// run works in the thread's directory. The result may be partial if there is an error.
func (t *turn) run(ctx context.Context) (api.TurnResult, error) {
	dir, err := t.store.open(ctx, t.claim.Agent.String()+t.claim.Turn.Conversation, t.claim.Turn.Sources())
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("open the thread's directory: %w", err)
	}
	defer dir.close()
	stopWatching := t.watchDisk(ctx, dir)
	err = t.converse(ctx, dir)
	stopWatching()
	result, images := t.work.result()
	if err == nil && dir.isNew && t.claim.Turn.Continues {
		result.Text += startedOver
	}
	dir.Bytes = dir.measure()
	if dir.Bytes > t.MaxThreadBytes {
		return result, errors.Join(fmt.Errorf("%w, so I deleted them", t.tooLarge()), dir.remove())
	}
	if err == nil {
		err = sendFiles(ctx, t.asAgent, dir.files, images, t.secrets, &result)
	}
	return result, cmp.Or(err, dir.save())
}

func (t *turn) tooLarge() error {
	return fmt.Errorf("this thread's files exceeded %s", humanize.IBytes(uint64(t.MaxThreadBytes)))
}

func (t *turn) watchDisk(ctx context.Context, dir *thread) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for lifecycle.Sleep(ctx, diskInterval) {
			if dir.measure() > t.MaxThreadBytes {
				t.fail(t.tooLarge())
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// converse starts the program, gives it the prompt, and ends it.
func (t *turn) converse(ctx context.Context, dir *thread) error {
	p, err := startProcess(ctx, t.host, dir, t.claim, t.fail)
	if err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	defer p.stop()
	if err := p.openSession(ctx, dir); err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	blocks, err := t.compose(ctx, dir, p.supports.PromptCapabilities)
	if err != nil {
		return fmt.Errorf("read the prompt: %w", err)
	}
	dir.Session = p.id
	dir.Prompt = t.claim.Turn.Prompt
	if err := dir.save(); err != nil {
		return err
	}
	err = p.prompt(ctx, blocks, t.work)
	if err == nil && t.program.isKnown() && !p.proxy.hasTools.Load() {
		return errNoTools
	}
	return err
}
