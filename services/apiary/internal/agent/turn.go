package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// renewInterval is also the delay with which progress appears and Stop takes effect.
const renewInterval = time.Second

var (
	errStopped   = errors.New("the turn was stopped")
	errLeaseLost = errors.New("the turn's lease could not be renewed")
)

// answer runs a turn and reports its outcome. If ctx ends or the lease is lost, it reports nothing, so that
// the relay offers the prompt again.
func (r *runner) answer(ctx context.Context, claim api.TurnClaim) {
	log := r.Log.With(slog.String("turn", claim.Turn.ID), slog.String("channel", claim.Turn.Channel))
	log.InfoContext(ctx, "turn started", slog.Any("prompt", claim.Turn.Prompt))
	cfg := r.Relay
	cfg.Token = claim.Turn.Token
	cfg.Issuer = claim.Agent
	relay := sdk.New(cfg)
	defer relay.Close()

	var renewing sync.WaitGroup
	defer renewing.Wait()
	turnCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := &work{permit: func(tool toolCall) (bool, error) { return permit(turnCtx, relay, r.Allow, tool) }}
	renewing.Go(func() { cancel(r.keepLease(turnCtx, claim.Turn.ID, w)) })

	result, err := r.run(turnCtx, relay, claim, w)
	if cause := context.Cause(turnCtx); ctx.Err() != nil || errors.Is(cause, errLeaseLost) {
		log.WarnContext(ctx, "turn abandoned", slog.Any("error", cause))
		return
	}
	if err != nil {
		log.WarnContext(ctx, "turn failed", slog.Any("error", err))
		result.Text = strings.TrimSpace(fmt.Sprintf("%s\n\nI could not finish: %.500s", result.Text, err))
	}
	if result.Text == "" {
		result.Text = "I finished without a response."
	}
	result.Turn = claim.Turn.ID
	_, err = call(ctx, r.relay, api.FinishTurn, result)
	if errors.Is(err, sdk.ErrInvalid) { // otherwise the turn would run again, for the same result
		result.Text = fmt.Sprintf("I could not post my reply: %.500s", err)
		result.Attachments = nil
		_, err = call(ctx, r.relay, api.FinishTurn, result)
	}
	if err != nil {
		log.ErrorContext(ctx, "reply rejected", slog.Any("error", err))
		return
	}
	log.InfoContext(ctx, "turn finished", slog.Int64("tokens", result.InputTokens+result.OutputTokens))
}

// keepLease reports a turn's progress, and returns the reason why the turn must end.
func (r *runner) keepLease(ctx context.Context, turn string, w *work) error {
	for ok := true; ok; ok = lifecycle.Sleep(ctx, renewInterval) {
		renewal := w.snapshot()
		renewal.Turn = turn
		leaseCtx, cancel := context.WithTimeout(ctx, api.TurnLease)
		order, err := call(leaseCtx, r.relay, api.RenewTurn, renewal)
		cancel()
		if err != nil {
			return fmt.Errorf("%w: %w", errLeaseLost, err)
		}
		if order.Stop {
			return errStopped
		}
	}
	return ctx.Err()
}

// run prompts the thread's process. The result may be partial if there is an error.
func (r *runner) run(ctx context.Context, relay *sdk.Client, claim api.TurnClaim, w *work) (api.TurnResult, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, r.TurnTimeout, fmt.Errorf("timed out after %s", r.TurnTimeout))
	defer cancel()
	p, err := r.acquire(ctx, claim.Turn)
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("start agent: %w", err)
	}
	blocks, err := compose(ctx, relay, claim, p)
	if err != nil {
		p.stop()
		return api.TurnResult{}, fmt.Errorf("read the prompt: %w", err)
	}
	err = p.prompt(ctx, blocks, w)
	p.proxy.token.Store(nil)
	result, images := w.result()
	if err == nil {
		err = sendFiles(ctx, relay, p.dir, images, &result)
	}
	p.last = claim.Turn
	r.idle.put(p)
	return result, err
}

// acquire returns a process with a session for the turn's thread, and with the turn's credential.
func (r *runner) acquire(ctx context.Context, turn *api.Turn) (*process, error) {
	if p := r.idle.take(turn); p != nil {
		p.proxy.token.Store(&turn.Token)
		return p, nil
	}
	p, err := startProcess(ctx, r.Config)
	if err != nil {
		return nil, err
	}
	p.proxy.token.Store(&turn.Token)
	if err := p.openSession(ctx, r.Config); err != nil {
		p.stop()
		return nil, err
	}
	return p, nil
}
