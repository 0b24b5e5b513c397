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
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/acpclient"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/activity"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/checkout"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/container"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/engine"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/proxy"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/threadstore"
)

const (
	// renewInterval is also the delay with which progress appears and Stop takes effect.
	renewInterval = time.Second

	// releaseTimeout limits the requests with which a harness hands back a turn while it shuts down.
	releaseTimeout = 5 * time.Second

	startedOver = "\n\n(My earlier session is not available, so I continued from this conversation and its branch.)"

	lostContainer = "The turn's container was stopped from outside, or its connection was lost"
)

var (
	errStopped   = errors.New("the turn was stopped")
	errNoTurn    = errors.New("no turn is running")
	errLeaseLost = errors.New("the turn's lease could not be renewed")
	errNoTools   = errors.New("the program did not load the workspace's tools; my owner must check its log")
)

// turn is the work on one claimed prompt. runner.newTurn creates it.
type turn struct {
	claim api.TurnClaim
	// relay authenticates with the runner credential, and asAgent with the turn's credential.
	relay, asAgent *sdk.Client
	launcher       *launcher
	store          threadstore.Store
	slots          *slots
	// timeout is Config.TurnTimeout.
	timeout    time.Duration
	metrics    metrics
	log        *slog.Logger
	logLimiter turnLog

	// transcript records the program's reports, and activity records the harness's observations.
	transcript *acpclient.Transcript
	activity   *activity.Log
	// fail interrupts the program. The lease lasts until the failure has been reported.
	fail context.CancelCauseFunc
	// renewNow requests an early renewal. The channel that it carries is closed if the turn may continue.
	renewNow chan chan struct{}
	// reported is the token count in the latest renewal that the relay has accepted.
	reported atomic.Int64

	// held is nil unless the turn may have a container.
	held atomic.Pointer[slot]
	// decided tells a paused turn that no approval is pending.
	decided   chan struct{}
	clock     stopwatch
	wasPaused bool
	approvals approvals
}

// answer runs the turn and reports its outcome. If ctx is canceled, or the lease or the container is lost,
// the relay offers the prompt again, up to its limit of attempts. The caller must have requested the
// first slot, which answer releases.
func (t *turn) answer(ctx context.Context, first *slot) {
	defer t.logLimiter.reportOmitted(ctx)
	defer t.asAgent.Close()
	claimed := t.claim.Turn
	t.log.InfoContext(ctx, "turn started", slog.Any("prompt", claimed.Prompt), slog.Any("asker", claimed.Asker),
		slog.String("fingerprint", claimed.Fingerprint), slog.Int("host_repositories", len(t.launcher.grants.For(claimed))))
	t.metrics.running.Add(ctx, 1)
	defer t.metrics.running.Add(ctx, -1)

	var renewing sync.WaitGroup
	defer renewing.Wait()
	leaseCtx, endLease := context.WithCancelCause(ctx)
	defer endLease(nil)
	workCtx, fail := context.WithCancelCause(leaseCtx)
	defer fail(nil)
	t.fail = fail
	t.transcript.Permit = func(request api.ToolApprovalRequest) error { return t.permit(workCtx, request) }
	renewing.Go(func() { endLease(t.keepLease(leaseCtx)) })

	result, err := t.runUntilDone(workCtx, first, func(ctx context.Context) (api.TurnResult, error) {
		if err := t.openGrants(ctx); err != nil {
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
		t.log.WarnContext(ctx, "turn abandoned", slog.Any("error", cause))
	case errors.Is(err, engine.ErrLost) && cause == nil:
		t.log.WarnContext(ctx, "container lost", slog.Any("error", err))
		t.activity.Notify(lostContainer)
		endLease(err)
		renewing.Wait()
		t.release(ctx)
	default:
		t.finish(ctx, result, err)
	}
}

// permit decides about a call of one of the program's own tools. Whether it asks the owner depends only on
// the harness's mode, because the model chooses the title of a call.
func (t *turn) permit(ctx context.Context, request api.ToolApprovalRequest) error {
	if err := ctx.Err(); err != nil || !t.launcher.settings.Asks {
		return err
	}
	s := t.held.Load()
	if s == nil {
		return context.Canceled
	}
	return t.approvals.ask(ctx, s.paused, t.asAgent, request)
}

// release gives up the lease, so that the next attempt need not wait for the lease to expire.
func (t *turn) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_, _ = api.RenewTurn.Call(ctx, t.relay.HTTP(), t.renewal()) // it reports the last tokens, if it can
	_, err := api.ReleaseTurn.Call(ctx, t.relay.HTTP(), api.TurnRef{Turn: t.claim.Turn.ID})
	t.log.InfoContext(ctx, "turn released", slog.Any("error", err))
}

func (t *turn) finish(ctx context.Context, result api.TurnResult, failure error) {
	if failure != nil {
		t.log.WarnContext(ctx, "turn failed", slog.Any("error", failure))
		result.Error = fmt.Sprintf("%.500s", t.launcher.secrets.Apply(describeFailure(failure)))
	} else if result.Text == "" {
		result.Text = "I finished without a response."
	}
	result.Text += explainLostGrants(t.launcher.grants, t.claim.Turn)
	used := t.activity.Tokens()
	result.InputTokens = used.Input
	result.OutputTokens = used.Output
	result.Turn = t.claim.Turn.ID
	result.Progress = t.renewal().TurnProgress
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

// describeFailure returns a text for the thread, whose readers need not know the cluster.
func describeFailure(err error) string {
	if failure, ok := errors.AsType[*engine.Error](err); ok {
		return failure.Reason.Error() + "; the agent's owner can find the details in the harness's log"
	}
	return err.Error()
}

// keepLease reports the progress, and returns the reason why the turn must stop.
func (t *turn) keepLease(ctx context.Context) error {
	renewed := time.Now()
	var interval time.Duration
	for done := make(chan struct{}); done != nil; done = t.nextRenewal(ctx, interval) {
		renewal := t.renewal()
		renewal.WorkedSeconds = int32(t.clock.worked.Seconds())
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
	progress := t.transcript.Progress()
	progress.Tools = append(progress.Tools, t.activity.Steps()...)
	return api.TurnRenewal{Turn: t.claim.Turn.ID, TurnProgress: progress.Trim(), Tokens: t.activity.Tokens().Total()}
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
// stops the turn, which cancels ctx.
func (t *turn) checkBudget(ctx context.Context) error {
	if t.activity.Tokens().Total() <= t.reported.Load() {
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

// authority returns everything that the turn's proxy may use on the turn's behalf.
func (t *turn) authority() proxy.Turn {
	l := t.launcher
	return proxy.Turn{
		Token: t.claim.Turn.Token, Grants: l.grants.For(t.claim.Turn), Branch: l.branchPrefix.Branch(t.claim.Turn),
		MaxPushBytes: l.maxThreadBytes, AuthorizePush: t.authorizePush, CheckBudget: t.checkBudget, Fail: t.fail,
		Secrets: l.secrets, Activity: t.activity, Log: t.log, Metrics: t.metrics.proxy,
	}
}

// run works in a new container, with the thread's files. The result may be partial if there is an error.
func (t *turn) run(ctx context.Context) (api.TurnResult, error) {
	claimed := t.claim.Turn
	dir, err := t.store.Open(ctx, t.claim.Agent.String()+claimed.Conversation, t.launcher.sources(claimed))
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("open the thread's directory: %w", err)
	}
	defer dir.Close()
	dir.Asker = claimed.Asker
	begun := time.Now()
	w, err := t.launcher.start(ctx, claimed.ID, dir, t.authority())
	if err != nil {
		t.metrics.failures.Add(ctx, 1)
		return api.TurnResult{}, fmt.Errorf("start agent: %w", err)
	}
	defer w.container.Remove()
	t.metrics.start.Record(ctx, time.Since(begun).Seconds())
	message, err := t.asAgent.Event(ctx, claimed.Prompt)
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("read the prompt: %w", err)
	}
	text := strings.ReplaceAll(message.Content, "@"+t.claim.Name, "") // the name can have several words
	repository := checkout.Choose(t.launcher.repositories(claimed), dir.Repository, text)
	if repository != nil {
		dir.Repository = repository.URL
	}
	p, _, err := t.launcher.startProgram(ctx, w, t.claim, repository)
	if err != nil {
		return api.TurnResult{}, fmt.Errorf("start agent: %w", w.container.Explain(ctx, err))
	}
	err = t.converse(ctx, w, p, dir, message)
	p.Stop()
	return t.collect(ctx, w.container, dir, err)
}

// converse opens the thread's session, and sends the prompt.
func (t *turn) converse(
	ctx context.Context, w *workspace, p *acpclient.Process, dir *threadstore.Dir, message sdk.Event,
) error {
	cwd := w.container.Path(w.checkout.StartDir)
	session, isResumed, err := p.OpenSession(ctx, dir.Session, cwd, w.mcpServer(p.Supports.McpCapabilities))
	if !isResumed {
		dir.IsNew = dir.IsNew || dir.Session != "" && p.Supports.LoadSession
		dir.Session = ""
	}
	if err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	blocks, err := t.compose(ctx, w, p.Supports.PromptCapabilities, dir, message)
	if err != nil {
		return fmt.Errorf("read the prompt: %w", err)
	}
	dir.Session = session
	dir.Prompt = t.claim.Turn.Prompt
	err = p.Prompt(ctx, blocks, t.transcript)
	if err == nil && t.launcher.program.IsKnown() && !w.proxy.HasTools() {
		return errNoTools
	}
	return err
}

// collect builds the reply and saves the files, after the program has exited. err is the program's failure.
func (t *turn) collect(
	ctx context.Context, c *container.Container, dir *threadstore.Dir, err error,
) (api.TurnResult, error) {
	result, images := t.transcript.Result()
	if err == nil && dir.IsNew && t.claim.Turn.Continues {
		result.Text += startedOver
	}
	if err == nil {
		err = sendFiles(ctx, t.asAgent, c, images, t.launcher.secrets, &result)
	}
	result.Text = strings.TrimSpace(result.Text + checkout.DescribePushes(ctx, c, t.activity.Pushes()))
	saveErr := c.SaveTo(ctx, dir)
	result.Text = strings.TrimSpace(result.Text + c.DescribeDeletions())
	if saveErr != nil && !c.HasEnded() { // a full directory explains other failures
		return result, saveErr
	}
	return result, c.Explain(ctx, cmp.Or(err, saveErr))
}
