package engine

import (
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/mention"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

var sqlClearOutbox = stmt.Exec2[uuid.UUID, int](`
UPDATE workflow.runs SET outbox = NULL WHERE id = $1 AND revision = $2`, stmt.CrossesCommunities("runs"))

// advance performs one transition of a run, or returns how long to wait until one is due.
func (e *Engine) advance(ctx context.Context, job advanceArgs, attempt int) (wait time.Duration, err error) {
	r, err := e.load(ctx, job.Run)
	if err != nil {
		return 0, err
	}
	redated, err := e.redate(ctx, r)
	switch {
	case err != nil:
		return 0, err
	case r.revision != job.Revision:
		return 0, errStale
	case r.status.Ended():
		return 0, e.flushStoredOutbox(ctx, r)
	case r.deleted:
		r.end(api.StatusCanceled, errDeleted)
	case r.suspended:
		r.end(api.StatusCanceled, errSuspended)
	case attempt > maxCrashes:
		r.end(api.StatusFailed, errCrashed)
	case redated: // commit the new time first, because the IDs of the step's events depend on it
	case r.status == api.StatusRunning:
		if wait = e.throttle(r); wait == 0 {
			err = e.runStep(ctx, r)
		}
	default:
		wait, err = e.resume(ctx, r)
	}
	if err != nil || wait > 0 {
		return wait, err
	}
	return 0, e.save(ctx, r)
}

// throttle charges a transition of a running step as one event, or returns how long the run must wait.
func (e *Engine) throttle(r *run) time.Duration {
	if err := e.budget.Charge(r.account, time.Now()); err != nil {
		return fault.From(err).RetryAfter
	}
	return 0
}

// flushStoredOutbox is flushOutbox for a job that might not save the run afterward.
func (e *Engine) flushStoredOutbox(ctx context.Context, r *run) error {
	if len(r.outbox) == 0 {
		return nil
	}
	if err := e.flushOutbox(ctx, r); err != nil {
		return err
	}
	if _, err := sqlClearOutbox(r.id, r.revision).Exec(ctx, e.db); err != nil {
		return fmt.Errorf("clear outbox: %w", err)
	}
	return nil
}

// resume ends a delay, backoff or approval, or returns the time that remains.
func (e *Engine) resume(ctx context.Context, r *run) (time.Duration, error) {
	if err := e.flushStoredOutbox(ctx, r); err != nil {
		return 0, err
	}
	wait := time.Until(r.WakeAt)
	switch {
	case r.status == api.StatusWaitingApproval:
		return e.resumeApproval(ctx, r, wait)
	case wait > 0:
		return wait, nil
	case r.step().Action == workflow.Delay:
		r.result().Output = fields{"slept_secs": int64(r.step().Wait.Seconds())}
		r.completeStep()
	default:
		r.status = api.StatusPending
		r.result().Status = api.StatusRunning
	}
	return 0, nil
}

// runStep makes one attempt at the current step.
func (e *Engine) runStep(ctx context.Context, r *run) error {
	if len(r.Trace) == 0 {
		r.emit(nostr.KindWorkflowTriggered, *r.stepStartedAt,
			fields{"name": r.definition.Name, "trigger": r.trigger.Type, "message_id": r.trigger.MessageID})
	}
	if !r.definition.AllowsOwner(r.ownerRole) {
		r.end(api.StatusFailed, errOwnerAccess)
		return nil
	}
	if r.trigger.Mistake != "" {
		return e.replyWithUsage(ctx, r)
	}
	if !r.stepStarted() && !r.startStep() {
		return nil
	}
	if err := e.flushOutbox(ctx, r); err != nil {
		return err
	}
	step := r.step()
	args, err := e.render(ctx, r)
	now := time.Now()
	switch f, failed := errors.AsType[*failure](err); {
	case failed:
		r.failStep(f)
	case err != nil:
		return err
	case step.Action == workflow.CallWebhook && !r.mayCall:
		r.failStep(errNoWebhooks)
	case step.Action == workflow.Delay:
		r.suspend(api.StatusWaiting, r.stepStartedAt.Add(step.Wait))
	case r.capAtDeadline(now).Before(now):
		r.failStep(errStepTimeout)
	case r.Names == nil && len(args.People) > 0: // committed first, like the mentions below
		return e.resolveNames(ctx, r, args.People)
	case step.Action == workflow.RequestApproval:
		return e.requestApproval(ctx, r, args)
	case step.Action == workflow.SendMessage && r.Mentions == nil && mention.Any(args.Mentionable):
		// Commit the mentions first. Otherwise a rename between attempts would change the event's ID.
		return e.resolveMentions(ctx, r, args.Mentionable)
	default:
		return e.attempt(ctx, r, args)
	}
	return nil
}

// effects holds the actions that finish within one job. Each returns the step's output.
var effects = map[workflow.Action]func(*Engine, context.Context, *run, workflow.Args) (fields, error){
	workflow.SendMessage:     (*Engine).sendMessage,
	workflow.SendDM:          (*Engine).sendDM,
	workflow.SetChannelTopic: (*Engine).setTopic,
	workflow.AddReaction:     (*Engine).addReaction,
	workflow.CallWebhook:     (*Engine).callWebhook,
}

func (e *Engine) attempt(ctx context.Context, r *run, args workflow.Args) error {
	action := r.step().Action
	status := api.StatusCompleted
	start := time.Now()
	output, err := effects[action](e, ctx, r, args)
	r.result().Attempts++
	r.result().Output = output
	switch f, failed := errors.AsType[*failure](err); {
	case failed:
		status = api.StatusFailed
		r.failStep(f)
	case err != nil:
		return err
	default:
		r.completeStep()
	}
	e.metrics.stepDuration.Record(ctx, time.Since(start).Seconds(), label("action", action), label("status", status))
	return nil
}
