package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/engine"
)

const (
	// renewInterval is also the delay with which progress appears and Stop takes effect.
	renewInterval = time.Second

	startedOver = "\n\n(My earlier session is not available, so I continued from this conversation and its branch.)"

	lostContainer = "The turn's container was stopped from outside, or its connection was lost"
)

var (
	errStopped   = errors.New("the turn was stopped")
	errNoTurn    = errors.New("no turn is running")
	errLeaseLost = errors.New("the turn's lease could not be renewed")
	errNoTools   = errors.New("the program did not load the workspace's tools; my owner must check its log")
)

// turn is the work on one claimed prompt.
type turn struct {
	*runner
	claim api.TurnClaim
	// asAgent has the turn's credential.
	asAgent *sdk.Client
	work    *work
	// fail interrupts the program. The lease lasts until the failure has been reported.
	fail context.CancelCauseFunc
	// renewNow asks for an early renewal. The channel that it carries is closed if the turn may go on.
	renewNow chan chan struct{}
	// reported is the number of tokens with which the relay has let the turn go on.
	reported atomic.Int64

	// held is nil unless the turn may have a container. decided tells a paused turn that no approval is pending.
	held      atomic.Pointer[slot]
	decided   chan struct{}
	clock     stopwatch
	wasPaused bool
	questions questions
}

// answer runs a turn and reports its outcome. If ctx ends, or the lease or the container is lost, the relay offers the
// prompt again, up to its limit of attempts. The caller must have requested the first slot, which answer releases.
func (r *runner) answer(ctx context.Context, claim api.TurnClaim, first *slot) {
	cfg := r.Relay
	cfg.Token = claim.Turn.Token
	cfg.Issuer = claim.Agent
	own := *r.host
	log := newTurnLog(r.Log.With(slog.String("turn", claim.Turn.ID), slog.String("channel", claim.Turn.Channel)).Handler())
	defer log.reportOmitted(ctx)
	own.Log = slog.New(log)
	own.turnID = claim.Turn.ID
	t := &turn{
		runner: &runner{host: &own, slots: r.slots}, claim: claim, asAgent: sdk.New(cfg),
		renewNow: make(chan chan struct{}), decided: make(chan struct{}),
	}
	defer t.asAgent.Close()
	t.Log.InfoContext(ctx, "turn started", slog.Any("prompt", claim.Turn.Prompt), slog.Any("asker", claim.Turn.Asker),
		slog.String("fingerprint", claim.Turn.Fingerprint), slog.Int("host_repositories", len(r.remotesOf(claim.Turn))))
	t.metrics.running.Add(ctx, 1)
	defer t.metrics.running.Add(ctx, -1)

	var renewing sync.WaitGroup
	defer renewing.Wait()
	leaseCtx, endLease := context.WithCancelCause(ctx)
	defer endLease(nil)
	workCtx, fail := context.WithCancelCause(leaseCtx)
	defer fail(nil)
	t.fail = fail
	t.work = &work{secrets: t.secrets, permit: func(tool toolCall) error { return t.permit(workCtx, tool) }}
	renewing.Go(func() { endLease(t.keepLease(leaseCtx)) })

	result, err := t.runUntilDone(workCtx, first, func(ctx context.Context) (api.TurnResult, error) {
		if err := t.openRemotes(ctx); err != nil {
			return api.TurnResult{}, err
		}
		return t.run(ctx)
	})
	cause := context.Cause(leaseCtx)
	switch {
	case ctx.Err() != nil:
		renewing.Wait() // a renewal would undo the release
		t.release(ctx)
	case errors.Is(cause, errLeaseLost):
		t.Log.WarnContext(ctx, "turn abandoned", slog.Any("error", cause))
	case errors.Is(err, engine.ErrLost) && cause == nil:
		t.Log.WarnContext(ctx, "container lost", slog.Any("error", err))
		t.work.block(lostContainer)
		endLease(err)
		renewing.Wait()
		t.release(ctx)
	default:
		t.finish(ctx, result, err)
	}
}

// permit depends only on the harness's mode. The model chooses a tool call's title, so that proves nothing.
func (t *turn) permit(ctx context.Context, tool toolCall) error {
	if err := ctx.Err(); err != nil || !t.status.Asks {
		return err
	}
	s := t.held.Load()
	if s == nil {
		return context.Canceled
	}
	return t.questions.ask(ctx, s.paused, t.asAgent, tool)
}

// release saves the next attempt from waiting for the lease to end.
func (t *turn) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gracePeriod)
	defer cancel()
	_, _ = api.RenewTurn.Call(ctx, t.relay.HTTP(), t.renewal()) // it reports the last tokens, if it can
	_, err := api.ReleaseTurn.Call(ctx, t.relay.HTTP(), api.TurnRef{Turn: t.claim.Turn.ID})
	t.Log.InfoContext(ctx, "turn released", slog.Any("error", err))
}

func (t *turn) finish(ctx context.Context, result api.TurnResult, failure error) {
	if failure != nil {
		t.Log.WarnContext(ctx, "turn failed", slog.Any("error", failure))
		result.Error = fmt.Sprintf("%.500s", t.secrets.apply(describeFailure(failure)))
	} else if result.Text == "" {
		result.Text = "I finished without a response."
	}
	result.Text += t.explainLostRemotes(t.claim.Turn)
	used := t.work.tokensUsed()
	result.InputTokens = used.input
	result.OutputTokens = used.output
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
		t.Log.ErrorContext(ctx, "reply rejected", slog.Any("error", err))
		return
	}
	t.Log.InfoContext(ctx, "turn finished", slog.Int64("tokens", result.InputTokens+result.OutputTokens))
}

// describeFailure returns a text for the thread, whose readers need not know the cluster.
func describeFailure(err error) string {
	if failure, ok := errors.AsType[*engine.Error](err); ok {
		return failure.Reason.Error() + "; the agent's owner can find the details in the harness's log"
	}
	return err.Error()
}

// keepLease reports the progress, and returns the reason why the turn must end.
func (t *turn) keepLease(ctx context.Context) error {
	renewed := time.Now()
	var interval time.Duration
	for done := make(chan struct{}); done != nil; done = t.nextRenewal(ctx, interval) {
		renewal := t.renewal()
		leaseCtx, cancel := context.WithTimeout(ctx, api.TurnLease)
		order, err := call(leaseCtx, t.relay, api.RenewTurn, renewal)
		cancel()
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", errLeaseLost, err)
		case order.Stop:
			return errStopped
		}
		interval = t.tick(time.Since(renewed), order.Waiting)
		renewed = time.Now()
		t.reported.Store(renewal.Tokens)
		close(done)
	}
	return ctx.Err()
}

func (t *turn) renewal() api.TurnRenewal {
	renewal := t.work.snapshot()
	renewal.Turn = t.claim.Turn.ID
	return renewal
}

// nextRenewal waits until a renewal is due, and returns a channel to close after it. It returns nil if ctx is done.
func (t *turn) nextRenewal(ctx context.Context, interval time.Duration) chan struct{} {
	select {
	case done := <-t.renewNow:
		return done
	case <-time.After(interval):
		return make(chan struct{})
	case <-ctx.Done():
		return nil
	}
}

// checkBudget reports any new tokens before the next call of the model. If they exhaust the budget, the relay
// stops the turn, which ends ctx.
func (t *turn) checkBudget(ctx context.Context) error {
	if used := t.work.tokensUsed(); used.input+used.output <= t.reported.Load() {
		return context.Cause(ctx)
	}
	done := make(chan struct{})
	select {
	case t.renewNow <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}

// run works in a new container, with the thread's files. The result may be partial if there is an error.
func (t *turn) run(ctx context.Context) (api.TurnResult, error) {
	dir, err := t.store.open(ctx, t.claim.Agent.String()+t.claim.Turn.Conversation, t.sources(t.claim.Turn))
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("open the thread's directory: %w", err)
	}
	defer dir.close()
	dir.Asker = t.claim.Turn.Asker
	begun := time.Now()
	c, err := t.startContainer(ctx, dir, newProxy(t.host, t.claim.Turn, t.work, t.fail, t.checkBudget))
	if err != nil {
		t.metrics.failures.Add(ctx, 1)
		return api.TurnResult{}, fmt.Errorf("start agent: %w", err)
	}
	defer c.close()
	t.metrics.start.Record(ctx, time.Since(begun).Seconds())
	message, err := t.asAgent.Event(ctx, t.claim.Turn.Prompt)
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("read the prompt: %w", err)
	}
	text := strings.ReplaceAll(message.Content, "@"+t.claim.Name, "") // the name can have several words
	c.repository = chooseRepository(t.repositoriesOf(t.claim.Turn), dir.Repository, text)
	if c.repository != nil {
		dir.Repository = c.repository.url
	}
	p, err := t.startProcess(ctx, c, t.claim)
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("start agent: %w", c.explain(ctx, err))
	}
	err = t.converse(ctx, p, dir, message)
	p.stop()
	result, images := t.work.result()
	if err == nil && dir.isNew && t.claim.Turn.Continues {
		result.Text += startedOver
	}
	if err == nil {
		err = sendFiles(ctx, t.asAgent, c, images, t.secrets, &result)
	}
	result.Text = strings.TrimSpace(result.Text + c.describeChanges(ctx, t.work.pushed()))
	saveErr := c.save(ctx, dir, t.MaxThreadBytes)
	result.Text = strings.TrimSpace(result.Text + c.describeDeletions())
	if saveErr != nil && !c.HasEnded() { // a full directory explains other failures
		return result, saveErr
	}
	return result, c.explain(ctx, cmp.Or(err, saveErr))
}

// converse gives the program the prompt.
func (t *turn) converse(ctx context.Context, p *process, dir *thread, message sdk.Event) error {
	if err := p.openSession(ctx, dir); err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	blocks, err := t.compose(ctx, p, dir, message)
	if err != nil {
		return fmt.Errorf("read the prompt: %w", err)
	}
	dir.Session = p.id
	dir.Prompt = t.claim.Turn.Prompt
	err = p.prompt(ctx, blocks, t.work)
	if err == nil && t.program.isKnown() && !p.container.proxy.hasTools.Load() {
		return errNoTools
	}
	return err
}
