package workflow

import (
	"crypto/sha256"
	"time"

	"github.com/google/uuid"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Status is the state of a run, step or approval.
type Status string

// Statuses of runs and steps. Pending also applies to approvals.
const (
	Pending         Status = "pending" // queued behind the concurrency limit
	Running         Status = "running"
	Waiting         Status = "waiting" // in a delay or retry backoff
	WaitingApproval Status = "waiting_approval"
	Completed       Status = "completed"
	Failed          Status = "failed"
	Canceled        Status = "cancelled" //nolint:misspell,nolintlint // Buzz clients match this spelling
	Skipped         Status = "skipped"   // steps only
)

// Outcomes of approvals. An approval is Canceled if its run ends first.
const (
	Granted Status = "granted"
	Denied  Status = "denied"
	Expired Status = "expired"
)

// Ended reports whether a run with this status is final.
func (s Status) Ended() bool { return s == Completed || s == Failed || s == Canceled }

// WebhooksDisabled is the message for a call_webhook step in a community that does not allow them.
const WebhooksDisabled = "outgoing webhooks are off in this community; a community admin can turn them on"

// Settings is the response of GET /workflows/settings.
type Settings struct {
	// OutgoingWebhooks reports whether the community allows call_webhook steps.
	OutgoingWebhooks bool `json:"outgoing_webhooks"`
}

// State is the response of GET /workflows/{id}, and of the requests that change it.
type State struct {
	// Suspended reports whether a channel admin has disabled the workflow.
	Suspended bool `json:"suspended"`
	// Secrets is sorted by name. It is empty for all users except the workflow's owner.
	Secrets []Secret `json:"secrets"`
}

// Run is one execution of a workflow. Times are in Unix seconds.
type Run struct {
	ID         uuid.UUID `json:"id"`
	WorkflowID uuid.UUID `json:"workflow_id"`
	// Version is the hex ID of the kind 30620 event that the run executes.
	Version string      `json:"version"`
	Trigger TriggerType `json:"trigger"`
	// Status is never Waiting, which Buzz clients do not know. Such a run is reported as Running.
	Status Status `json:"status"`
	// CurrentStep is a zero-based index. It equals the number of steps once the run completes.
	CurrentStep  int          `json:"current_step"`
	Trace        []StepResult `json:"execution_trace"`
	ErrorCode    string       `json:"error_code,omitempty"`
	ErrorMessage string       `json:"error_message,omitempty"`
	CreatedAt    int64        `json:"created_at"`
	StartedAt    *int64       `json:"started_at"`
	CompletedAt  *int64       `json:"completed_at"`
}

// StepResult is the trace entry of one step. Times are in Unix seconds.
type StepResult struct {
	StepID string `json:"step_id"`
	Status Status `json:"status"`
	// Output holds strings, integers and Booleans.
	Output map[string]any `json:"output,omitempty"`
	// Error describes the last attempt if it failed.
	Error       string `json:"error,omitempty"`
	Attempts    int    `json:"attempts,omitempty"`
	StartedAt   int64  `json:"started_at,omitempty"`
	CompletedAt int64  `json:"completed_at,omitempty"`
}

// RunList is the response of GET /workflows/{id}/runs.
type RunList struct {
	// Runs is ordered from newest to oldest.
	Runs []Run `json:"runs"`
	// Next is nil on the last page.
	Next    *Cursor `json:"next"`
	Skipped []Skip  `json:"skipped"`
}

// Cursor holds the query parameters for the next page of runs.
type Cursor struct {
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
	Approver   Approver  `json:"approver_spec"`
	Status     Status    `json:"status"`
	// DecidedBy is a hex public key.
	DecidedBy string `json:"approver_pubkey,omitempty"`
	Note      string `json:"note,omitempty"`
	ExpiresAt int64  `json:"expires_at"`
	CreatedAt int64  `json:"created_at"`
	// Excluded holds the hex keys that cannot grant the approval, because they caused the run.
	Excluded []string `json:"excluded,omitempty"`
}

// ApprovalList is the response of GET /workflows/{id}/runs/{run}/approvals.
type ApprovalList struct {
	Approvals []Approval `json:"approvals"`
}

// ApprovalRef returns the d tag of the events that request and decide an approval.
func ApprovalRef(token uuid.UUID) nostr.ID { return sha256.Sum256([]byte(token.String())) }
