package engine

import (
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
)

// run is a run as loaded by one job. Its methods change it in memory, and Engine.save commits the
// result.
type run struct {
	state
	id            uuid.UUID
	revision      int
	loadedStatus  api.RunStatus
	status        api.RunStatus
	trigger       workflow.Trigger
	stepStartedAt *time.Time // nil until the current step has started
	outbox        []draft

	community  tenant.ID
	channelID  int64
	key        uuid.UUID // of the definition
	workflowID uuid.UUID
	chain      uuid.UUID
	definition *workflow.Definition // the version that the run started with
	owner      []byte
	account    budget.Account
	ownerRole  string // empty if the owner cannot write to the channel
	signingKey []byte
	deleted    bool // the workflow no longer exists
	hasChannel bool // its channel is neither archived nor deleted
	suspended  bool // the workflow is disabled, by an admin or in its definition
	mayCall    bool // the community allows outgoing webhooks

	// These are inserted together with the transition.
	approval *api.Approval
	audit    []*busv1.AuditRecord
}

// state is the JSON document in workflow.runs.state.
type state struct {
	// Step is the index of the current step. Trace[Step] exists once that step has started.
	Step  int              `json:"step"`
	Trace []api.StepResult `json:"trace,omitempty"`
	// WakeAt is the end of the current delay, backoff or approval.
	WakeAt time.Time `json:"wake_at,omitzero"`
	// Names holds the results of the current step's name filters, by hex key. It is nil until resolved.
	Names map[string]string `json:"names,omitzero"`
	// Mentions holds the keys that the current step's message mentions. It is nil until resolved.
	Mentions []string `json:"mentions,omitzero"`
	// Prompts holds those of Mentions that the definition itself names.
	Prompts []string `json:"prompts,omitempty"`
	// Audiences holds the message's tags for groups, @channel and @here.
	Audiences nostr.Tags `json:"audiences,omitempty"`
	// Missed holds the mentions in the definition itself that reach nobody, such as "@scout".
	Missed []string `json:"missed,omitempty"`
	// LastMessageAt is the created_at of the run's previous message.
	LastMessageAt int64    `json:"last_message_at,omitempty"`
	Failure       *failure `json:"failure,omitempty"`
}

// failure is an error that the workflow's author can act on. It appears in the trace. All other
// errors are infrastructure errors, which retry the job.
type failure struct {
	Code    string `json:"code"`
	Message string `json:"message"`

	retryable bool   // the step's retry policy applies
	actor     []byte // the user who caused it, if any
}

func (f *failure) Error() string { return f.Message }

var (
	errCrashed     = &failure{Code: "internal_error", Message: "the step was interrupted too many times"}
	errDeleted     = &failure{Code: "workflow_deleted", Message: "the workflow was deleted"}
	errDenied      = &failure{Code: "approval_denied", Message: "the approval was denied"}
	errExpired     = &failure{Code: "approval_expired", Message: "the approval expired"}
	errNoApprover  = &failure{Code: "no_approver", Message: "no member of the group is a member of the channel"}
	errSuspended   = &failure{Code: "workflow_disabled", Message: "the workflow was disabled, or changed its owner"}
	errNoWebhooks  = &failure{Code: "webhooks_disabled", Message: workflow.WebhooksDisabled}
	errStepTimeout = &failure{Code: "step_timeout", Message: "the step exceeded timeout_secs"}
	errOwnerAccess = &failure{
		Code: "owner_access_lost", Message: "the workflow's owner no longer has the required access to the channel",
	}
)

// fields is a step's output or a status event's content.
type fields = map[string]any

func (r *run) step() *workflow.Step    { return r.definition.Steps[r.Step] }
func (r *run) result() *api.StepResult { return &r.Trace[r.Step] }
func (r *run) stepStarted() bool       { return r.Step < len(r.Trace) }

// stepKey identifies the current step of this run, across all attempts.
func (r *run) stepKey() uuid.UUID { return uuids.NewV5(r.id, []byte(r.step().ID)) }

// capAtDeadline returns t, or the current step's deadline if that is earlier.
func (r *run) capAtDeadline(t time.Time) time.Time {
	if deadline := r.stepStartedAt.Add(r.step().Timeout); r.step().Timeout > 0 && deadline.Before(t) {
		return deadline
	}
	return t
}

// startStep skips steps whose condition is false and starts the next one. It reports false if the
// run completed or a condition failed instead.
func (r *run) startStep() bool {
	for ; r.Step < len(r.definition.Steps); r.Step++ {
		enabled, err := r.step().If.Eval(workflow.NewScope(&r.trigger, r.Trace))
		r.Trace = append(r.Trace, api.StepResult{StepID: r.step().ID, Status: api.StatusSkipped})
		if err != nil {
			r.failStep(&failure{Code: "condition_error", Message: err.Error()})
			return false
		}
		if enabled {
			r.result().Status = api.StatusRunning
			r.result().StartedAt = r.stepStartedAt.Unix()
			r.emit(nostr.KindWorkflowStepStarted, *r.stepStartedAt, fields{"step_id": r.step().ID})
			return true
		}
	}
	r.end(api.StatusCompleted, nil)
	return false
}

// suspend releases the run's slot until the given time or the step's deadline.
func (r *run) suspend(status api.RunStatus, until time.Time) {
	r.status = status
	r.result().Status = status
	r.WakeAt = r.capAtDeadline(until)
}

func (r *run) completeStep() {
	r.result().Status = api.StatusCompleted
	r.result().Error = ""
	r.result().ErrorCode = ""
	r.result().CompletedAt = time.Now().Unix()
	r.emit(nostr.KindWorkflowStepCompleted, time.Now(), fields{"step_id": r.step().ID})
	r.nextStep()
}

// failStep applies the step's retry and on_error settings.
func (r *run) failStep(f *failure) {
	step := r.step()
	result := r.result()
	result.Error = f.Message
	result.ErrorCode = f.Code
	if f.retryable && result.Attempts < step.Retry.Attempts {
		r.suspend(api.StatusWaiting, time.Now().Add(step.Retry.Delay(result.Attempts)))
		return
	}
	result.Status = api.StatusFailed
	result.CompletedAt = time.Now().Unix()
	r.emit(nostr.KindWorkflowStepFailed, time.Now(),
		fields{"step_id": step.ID, "error_code": f.Code, "error_message": f.Message})
	switch {
	case step.ContinueOnError:
		r.nextStep()
	case f == errDenied:
		r.end(api.StatusCanceled, f)
	default:
		r.end(api.StatusFailed, f)
	}
}

func (r *run) nextStep() {
	r.Step++
	r.Names = nil
	r.Mentions = nil
	r.Prompts = nil
	r.Audiences = nil
	r.Missed = nil
	switch {
	case r.Step == len(r.definition.Steps):
		r.end(api.StatusCompleted, nil)
	case r.status == api.StatusRunning:
		r.stepStartedAt = new(time.Now())
	default:
		r.status = api.StatusPending
		r.stepStartedAt = nil
	}
}

var endings = map[api.RunStatus]struct {
	kind        nostr.Kind
	auditAction audit.Action
}{
	api.StatusCompleted: {nostr.KindWorkflowCompleted, audit.RunCompleted},
	api.StatusFailed:    {nostr.KindWorkflowFailed, audit.RunFailed},
	api.StatusCanceled:  {nostr.KindWorkflowCanceled, audit.RunCanceled},
}

// end gives the run a final status. f is nil if the run completed.
func (r *run) end(status api.RunStatus, f *failure) {
	r.status = status
	r.Failure = f
	if r.stepStarted() && r.result().CompletedAt == 0 {
		r.result().Status = status
		r.result().CompletedAt = time.Now().Unix()
	}
	content := fields{"status": status}
	record := r.auditRecord(endings[status].auditAction)
	r.audit = append(r.audit, record)
	if f != nil {
		content["error_code"] = f.Code
		content["error_message"] = f.Message
		record.Actor = f.actor
		record.Details["error_code"] = f.Code
	}
	r.emit(endings[status].kind, time.Now(), content)
}

func (r *run) auditRecord(action audit.Action) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(r.community), Action: string(action), Channel: r.trigger.Channel,
		ObjectType: "workflow_run", ObjectId: r.id.String(),
		Details: map[string]string{"workflow_id": r.workflowID.String(), "trigger": string(r.trigger.Type)},
	}
}
