package api

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

// Operations on workflows. Events deploy, trigger and approve them; see workflows.md. A workflow in a
// hidden channel is reported as missing.
var (
	// ValidateWorkflow checks a definition in YAML without saving it.
	ValidateWorkflow = define[Verbatim[string], Validation](Route{
		Pattern: "POST /workflows/validate", Service: Workflow, Caller: Member, MaxBody: 64 << 10,
		Consumes: "application/yaml", ReadOnly: true,
	})
	// ListWorkflowStatuses says whether and when workflows run. It omits those that are missing or hidden.
	ListWorkflowStatuses = define[WorkflowStatusQuery, WorkflowStatusList](Route{
		Pattern: "GET /api/workflow-statuses", Service: Workflow, Caller: Member,
	})
	// GetWorkflow returns a workflow's state.
	GetWorkflow = ofWorkflow[WorkflowRef]("GET /workflows/{id}", 0)
	// DisableWorkflow suspends a workflow regardless of its definition. It requires an admin of the channel or the
	// community. The latter can disable a bot's workflow even in a channel that they cannot read.
	DisableWorkflow = ofWorkflow[WorkflowRef]("POST /workflows/{id}/disable", 0)
	// EnableWorkflow reverses DisableWorkflow.
	EnableWorkflow = ofWorkflow[WorkflowRef]("POST /workflows/{id}/enable", 0)
	// SetSecret creates or replaces a secret of one of the caller's workflows.
	SetSecret = ofWorkflow[SecretValue]("PUT /workflows/{id}/secrets/{name}", 64<<10)
	// DeleteSecret deletes a secret of one of the caller's workflows.
	DeleteSecret = ofWorkflow[SecretRef]("DELETE /workflows/{id}/secrets/{name}", 0)

	// ListRuns lists a page of a workflow's runs, and its skipped triggers.
	ListRuns = readRuns[RunQuery, RunList]("GET /workflows/{id}/runs")
	// GetRun returns one run.
	GetRun = readRuns[RunRef, Run]("GET /workflows/{id}/runs/{run}")
	// ListApprovals lists the approvals of a run.
	ListApprovals = readRuns[RunRef, ApprovalList]("GET /workflows/{id}/runs/{run}/approvals")
	// CancelRun cancels a run. It requires the workflow's owner or a channel admin.
	CancelRun = define[RunRef, Run](Route{
		Pattern: "POST /workflows/{id}/runs/{run}/cancel", Service: Workflow, Caller: Member,
	})

	// TriggerWorkflow starts a run with any body. The secret is in the header
	// X-Webhook-Secret or in the parameter secret.
	TriggerWorkflow = defineRaw[Stream, Triggered](Route{
		Pattern: "POST /hooks/{id}", Service: Workflow, Caller: SecretHolder, Status: http.StatusAccepted,
		Consumes: "application/json",
	})
)

func ofWorkflow[In any](pattern string, maxBody int) Operation[In, WorkflowState] {
	return define[In, WorkflowState](Route{Pattern: pattern, Service: Workflow, Caller: Member, MaxBody: maxBody})
}

func readRuns[In, Out any](pattern string) Operation[In, Out] {
	return define[In, Out](Route{
		Pattern: pattern, Service: Workflow, Caller: Member, Scopes: []string{ScopeWorkflowsRead},
	})
}

// Validation lists the first problem of a definition, if it has one.
type Validation struct {
	Problems []Problem `json:"problems"`
}

// Problem is an error in a definition. Line and Column start at 1.
type Problem struct {
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Message string `json:"message"`
}

// WorkflowRef selects a workflow.
type WorkflowRef struct {
	ID uuid.UUID `json:"-" path:"id"`
}

// maxWorkflowStatuses limits the IDs in a WorkflowStatusQuery.
const maxWorkflowStatuses = 100

// WorkflowStatusQuery selects workflows.
type WorkflowStatusQuery struct {
	// IDs selects up to 100 workflows.
	IDs []string `json:"-" query:"id"`
}

// Validate checks the IDs.
func (q WorkflowStatusQuery) Validate() error {
	invalid := func(id string) bool { return len(id) != len(uuid.Nil().String()) || !uuids.Valid(id) }
	if len(q.IDs) > maxWorkflowStatuses || slices.ContainsFunc(q.IDs, invalid) {
		return fmt.Errorf("id must be a workflow ID, and appear at most %d times", maxWorkflowStatuses)
	}
	return nil
}

// WorkflowStatus lists what stops a workflow, apart from "enabled: false" in its definition.
type WorkflowStatus struct {
	ID uuid.UUID `json:"id"`
	// Channel tells apart the workflows that share an ID.
	Channel string `json:"channel"`
	// Disabled is set from DisableWorkflow until EnableWorkflow.
	Disabled bool `json:"disabled,omitempty"`
	// Revoked is set if the session that saved the workflow was revoked. Its owner must keep it, or save it again.
	Revoked bool `json:"revoked,omitempty"`
	// OwnerLacksAccess is set if the owner cannot post in the channel, or lacks the role that a step needs.
	OwnerLacksAccess bool `json:"owner_lacks_access,omitempty"`
	// NextRunAt is a schedule's next instant, in Unix seconds. It is absent if anything stops the workflow.
	NextRunAt int64 `json:"next_run_at,omitempty"`
}

// WorkflowStatusList is the result of ListWorkflowStatuses.
type WorkflowStatusList struct {
	Statuses []WorkflowStatus `json:"statuses"`
}

// WorkflowSecret describes a stored secret. No API returns its value.
type WorkflowSecret struct {
	Name string `json:"name"`
	// Origin is the only scheme, host and port to which the secret is sent.
	Origin string `json:"origin"`
	// UpdatedAt is in Unix seconds.
	UpdatedAt int64 `json:"updated_at"`
}

// SecretRef selects a secret.
type SecretRef struct {
	Workflow uuid.UUID `json:"-" path:"id"`
	Name     string    `json:"-" path:"name"`
}

// SecretValue is a secret to store.
type SecretValue struct {
	SecretRef
	// Origin is a URL with the only scheme, host and port to which the secret may be sent.
	Origin string `json:"origin"`
	Value  string `json:"value"`
}

// RunRef selects a run.
type RunRef struct {
	Workflow uuid.UUID `json:"-" path:"id"`
	Run      uuid.UUID `json:"-" path:"run"`
}

// Limits of a page of runs.
const (
	DefaultRunLimit = 20
	MaxRunLimit     = 100
)

// RunQuery selects a page of runs.
type RunQuery struct {
	Workflow uuid.UUID `json:"-" path:"id"`
	// Limit is 1 to 100. The default is 20.
	Limit *int `json:"-" query:"limit"`
	// Before and BeforeID come from the previous page's Next.
	Before   time.Time `json:"-" query:"before"`
	BeforeID uuid.UUID `json:"-" query:"before_id"`
}

// Validate checks the limit and the cursor.
func (q *RunQuery) Validate() error {
	if q.Limit != nil && (*q.Limit < 1 || *q.Limit > MaxRunLimit) {
		return fmt.Errorf("limit must be from 1 to %d", MaxRunLimit)
	}
	if q.Before.IsZero() != (q.BeforeID == uuid.Nil()) {
		return errors.New("before and before_id must be given together")
	}
	return nil
}

// Triggered identifies the run that a request started.
type Triggered struct {
	RunID      uuid.UUID `json:"run_id"`
	WorkflowID uuid.UUID `json:"workflow_id"`
	Status     RunStatus `json:"status"`
}

// RunStatus is the state of a run, step or approval.
type RunStatus string

// Statuses of runs and steps. StatusPending also applies to approvals.
const (
	StatusPending         RunStatus = "pending" // queued behind the concurrency limit
	StatusRunning         RunStatus = "running"
	StatusWaiting         RunStatus = "waiting" // in a delay or retry backoff
	StatusWaitingApproval RunStatus = "waiting_approval"
	StatusCompleted       RunStatus = "completed"
	StatusFailed          RunStatus = "failed"
	StatusCanceled        RunStatus = "cancelled" //nolint:misspell,nolintlint // Buzz clients match this spelling
	StatusSkipped         RunStatus = "skipped"   // steps only
)

// Outcomes of approvals. An approval is StatusCanceled if its run finishes first.
const (
	StatusGranted RunStatus = "granted"
	StatusDenied  RunStatus = "denied"
	StatusExpired RunStatus = "expired"
)

// Ended reports whether a run with this status is final.
func (s RunStatus) Ended() bool {
	return s == StatusCompleted || s == StatusFailed || s == StatusCanceled
}

// WorkflowState holds the state of a workflow that is not part of its definition.
type WorkflowState struct {
	// Suspended reports whether a channel admin has disabled the workflow.
	Suspended bool `json:"suspended"`
	// Secrets is sorted by name. It is empty for all users except the workflow's owner.
	Secrets []WorkflowSecret `json:"secrets"`
}

// Run is one execution of a workflow. Times are in Unix seconds.
type Run struct {
	ID         uuid.UUID `json:"id"`
	WorkflowID uuid.UUID `json:"workflow_id"`
	// Version is the hex ID of the kind 30620 event that the run executes.
	Version string `json:"version"`
	Trigger string `json:"trigger"`
	// MessageID is the message that started the run, or the target of the reaction that did.
	MessageID string `json:"message_id,omitempty"`
	// Status is never StatusWaiting, which Buzz clients do not know. Such a run is reported as StatusRunning.
	Status RunStatus `json:"status"`
	// CurrentStep is a zero-based index. It equals the number of steps once the run completes.
	CurrentStep  int          `json:"current_step"`
	Trace        []StepResult `json:"execution_trace"`
	ErrorCode    string       `json:"error_code,omitempty"`
	ErrorMessage string       `json:"error_message,omitempty"`
	CreatedAt    int64        `json:"created_at"`
	StartedAt    *int64       `json:"started_at"`
	CompletedAt  *int64       `json:"completed_at"`
	// ContinuesAt is the end of the current step's delay, or the time of its next attempt.
	ContinuesAt int64 `json:"continues_at,omitempty"`
}

// StepResult is the trace entry of one step. Times are in Unix seconds.
type StepResult struct {
	StepID string    `json:"step_id"`
	Status RunStatus `json:"status"`
	// Output holds strings, integers and Booleans.
	Output map[string]any `json:"output,omitempty"`
	// Error describes the last attempt if it failed. ErrorCode has the same values as a run's.
	Error       string `json:"error,omitempty"`
	ErrorCode   string `json:"error_code,omitempty"`
	Attempts    int    `json:"attempts,omitempty"`
	StartedAt   int64  `json:"started_at,omitempty"`
	CompletedAt int64  `json:"completed_at,omitempty"`
}

// RunList is a page of runs.
type RunList struct {
	// Runs is ordered from newest to oldest.
	Runs []Run `json:"runs"`
	// Next is nil on the last page.
	Next    *RunCursor `json:"next"`
	Skipped []Skip     `json:"skipped"`
}

// RunCursor holds the query parameters for the next page of runs.
type RunCursor struct {
	Before   time.Time `json:"before"`
	BeforeID uuid.UUID `json:"before_id"`
}

// Skip summarizes the triggers that started no run for one reason.
type Skip struct {
	Reason string `json:"reason"`
	Count  int64  `json:"count"`
	// Message, MessageID and LastAt (Unix seconds) describe the latest such trigger.
	Message   string `json:"message"`
	MessageID string `json:"message_id,omitempty"`
	LastAt    int64  `json:"last_at"`
}

// Approval is a request for a decision. Times are in Unix seconds.
type Approval struct {
	// Token identifies the request. It is not a credential: decisions are authorized by signature.
	Token uuid.UUID `json:"token"`
	// Ref is ApprovalRef(Token) in hex.
	Ref        string    `json:"approval_ref"`
	WorkflowID uuid.UUID `json:"workflow_id"`
	RunID      uuid.UUID `json:"run_id"`
	StepID     string    `json:"step_id"`
	StepIndex  int       `json:"step_index"`
	Approver   string    `json:"approver_spec"`
	Status     RunStatus `json:"status"`
	// DecidedBy is a hex public key.
	DecidedBy string `json:"approver_pubkey,omitempty"`
	Note      string `json:"note,omitempty"`
	ExpiresAt int64  `json:"expires_at"`
	CreatedAt int64  `json:"created_at"`
	// Excluded holds the hex keys that cannot grant the approval, because they caused the run.
	Excluded []string `json:"excluded,omitempty"`
}

// ApprovalList lists a run's approvals.
type ApprovalList struct {
	Approvals []Approval `json:"approvals"`
}

// ApprovalRef returns the d tag of the events that request and decide an approval.
func ApprovalRef(token uuid.UUID) nostr.ID { return sha256.Sum256([]byte(token.String())) }
