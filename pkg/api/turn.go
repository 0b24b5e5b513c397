package api

import (
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on turns. They require the key itself or a session.
var (
	// ListTurns lists up to 100 unfinished turns of a channel that the caller can read, oldest first. The record
	// of a finished turn is an event of kind 44201 that refers to the turn's reply.
	ListTurns = define[TurnQuery, TurnList](Route{
		Pattern: "GET /api/channels/{channel}/turns", Service: Ingest, Caller: Member,
	})
	// GetTurnOutput returns a turn's steps with their output, for 7 days after its prompt. The caller must be the
	// asker or the agent's owner, and able to read the thread. The output is gone once the reply is deleted, or the
	// thread has a reader who may not read all that the turn could.
	GetTurnOutput = define[TurnRef, TurnProgress](Route{
		Pattern: "GET /api/turns/{turn}/output", Service: Ingest, Caller: Member,
	})
	// StopTurn stops a turn that has started. The caller must be the asker or the agent's owner.
	StopTurn = define[TurnRef, Empty](Route{Pattern: "POST /api/turns/{turn}/stop", Service: Ingest, Caller: Member})
)

// Operations of a harness. They require a runner credential.
var (
	// ClaimTurn starts the agent's next turn. It waits up to MaxTurnWait for one.
	ClaimTurn = define[AgentHost, TurnClaim](Route{
		Pattern: "POST /api/turns", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		MaxBody: 1 << 10, Timeout: 2 * MaxTurnWait,
	})
	// RenewTurn extends a turn by TurnLease, and records its progress.
	RenewTurn = define[TurnRenewal, TurnOrder](Route{
		Pattern: "POST /api/turns/{turn}/progress", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		MaxBody: 512 << 10, RateLimit: LiveEvents,
	})
	// FinishTurn posts the reply and revokes the turn's credential. Repeating it has no effect.
	FinishTurn = define[TurnResult, Empty](Route{
		Pattern: "POST /api/turns/{turn}/finish", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		MaxBody: 512 << 10,
	})
	// ReleaseTurn releases a turn's lease without a reply, so that the next claim starts the turn
	// again.
	ReleaseTurn = define[TurnRef, Empty](Route{
		Pattern: "POST /api/turns/{turn}/release", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
	})
	// UseRemote asks whether a turn may fetch or push a repository on a Git host, which the harness
	// has granted to the turn's channel. The rules for the channel's own repositories apply. Once the
	// turn may fetch, the relay stops the turn if it loses that right, so the harness need not ask
	// again. The harness must ask before each push, which the relay audits.
	UseRemote = define[RemoteUse, Empty](Route{
		Pattern: "POST /api/turns/{turn}/remote", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		MaxBody: 4 << 10,
	})
)

// Operations on approvals. They require a turn's credential.
var (
	// RequestApproval asks the agent's owner about a tool that runs outside the relay.
	RequestApproval = define[ToolApprovalRequest, TurnApproval](Route{
		Pattern: "POST /api/turn-approvals", Service: Ingest, Caller: Member, Scopes: []string{ScopeMessagesWrite},
		MaxBody: 128 << 10, RateLimit: StoredEvents,
	})
	// RequestPushApproval asks the agent's owner to let the turn push its branch to a repository
	// outside the thread's channel. Repeating it returns the same approval.
	RequestPushApproval = define[PushApprovalRequest, TurnApproval](Route{
		Pattern: "POST /api/turn-approvals/push", Service: Ingest, Caller: Member, Scopes: []string{ScopeReposWrite},
		MaxBody: 1 << 10, RateLimit: StoredEvents,
	})
	// AwaitApproval returns an approval once it is decided, or after MaxTurnWait.
	AwaitApproval = define[TurnApprovalRef, TurnApproval](Route{
		Pattern: "GET /api/turn-approvals/{id}", Service: Ingest, Caller: Member, Scopes: []string{ScopeMessagesWrite},
		Timeout: 2 * MaxTurnWait,
	})
)

// Limits of a turn.
const (
	// MaxTurnWait is the longest that ClaimTurn and AwaitApproval wait.
	MaxTurnWait = 20 * time.Second
	// TurnLease is how long a turn lasts without a renewal. Another claim then starts it again.
	TurnLease = time.Minute
	// MaxRemotePushes limits the pushes to Git hosts in all attempts at a prompt, because each can run the team's CI.
	MaxRemotePushes = 50
)

// TurnRef selects a turn.
type TurnRef struct {
	Turn string `json:"-" path:"turn"`
}

// TurnClaim is the result of ClaimTurn.
type TurnClaim struct {
	Agent nostr.PubKey `json:"agent"`
	Name  string       `json:"name"`
	// Turn is absent if no prompt arrived in time.
	Turn *Turn `json:"turn,omitempty"`
}

// Turn is an agent's work on one prompt.
type Turn struct {
	// ID differs between the attempts at one prompt.
	ID string `json:"id"`
	// Token is the turn's credential. It reads only what every reader of the thread may read.
	Token   string `json:"token"`
	Channel string `json:"channel"`
	// Fingerprint identifies Channel, as in Agent.Fingerprints. A direct message channel has none.
	Fingerprint string `json:"fingerprint,omitempty"`
	// WithheldFingerprint replaces Fingerprint if Channel has readers who may not clone its repositories, because
	// they cannot join it. The turn must then get none from a Git host either.
	WithheldFingerprint string `json:"withheld_fingerprint,omitempty"`
	// Thread is the ID of the thread's root, which can be the prompt itself.
	Thread nostr.ID `json:"thread"`
	// Prompt is the ID of the message to answer.
	Prompt nostr.ID `json:"prompt"`
	// Asker is the person who wrote the first prompt, before any handoffs between agents. If a
	// workflow wrote that prompt, Asker is the workflow's owner.
	Asker nostr.PubKey `json:"asker"`
	// Person is the key by which limits count: the owner of Asker if Asker is an agent, and otherwise Asker.
	Person nostr.PubKey `json:"person,omitzero"`
	// Shared is true if others than its owner may prompt the agent. One person must then not get all of its slots.
	Shared bool `json:"shared,omitempty"`
	// Workflow is the ID of the workflow that wrote the first prompt, if any. Other people may have chosen parts of
	// that prompt, so the turn must not share files with the turns that Asker has prompted in person.
	Workflow string `json:"workflow,omitempty"`
	// Template is the text that a workflow's owner wrote, if the prompt is from a workflow.
	Template string `json:"template,omitempty"`
	// Channels are the IDs of the channels that the credential can read now.
	Channels []string `json:"channels"`
	// Guests are the community's guests in Channel, even banned ones. A turn must not receive files from before one
	// of them joined, because the files can hold what that guest may not read.
	Guests []nostr.PubKey `json:"guests,omitempty"`
	// Conversation identifies the thread, in 32 hex digits. A direct message channel counts as one thread.
	Conversation string `json:"conversation"`
	// Direct is true in a direct message channel. There, the reply to a top-level prompt starts no thread.
	Direct bool `json:"direct,omitempty"`
	// Instructions are the owner's standing instructions.
	Instructions string `json:"instructions,omitempty"`
	// Attempt counts from 1. An earlier attempt may have done part of the work.
	Attempt int `json:"attempt"`
	// WorkedSeconds is the highest TurnRenewal.WorkedSeconds of the earlier attempts.
	WorkedSeconds int32 `json:"worked_seconds,omitempty"`
	// Continues is true if the agent has worked in this conversation before.
	Continues bool `json:"continues,omitempty"`
	// Corrects is true if the prompt arrived during the asker's previous turn in the conversation. That turn
	// may have yielded to it.
	Corrects bool `json:"corrects,omitempty"`
	// MayPush is true if both the asker and the agent could push to the repositories of Channel when the turn
	// started. The relay checks each push again.
	MayPush bool `json:"may_push,omitempty"`
	// Branch is the short name of the only branch that the credential can push.
	Branch string `json:"branch"`
	// Repositories lists the repositories that the credential can clone, up to 50. Those of Channel come first.
	Repositories []TurnRepository `json:"repositories,omitempty"`
}

// TurnRepository is a Git repository that a turn can clone.
type TurnRepository struct {
	Owner nostr.PubKey `json:"owner"`
	Name  string       `json:"name"`
	// Channel is the ID of the repository's channel. A push outside the turn's channel needs an approval.
	Channel       string `json:"channel"`
	DefaultBranch string `json:"default_branch"`
	// HasBranch is true if the turn's branch exists in the repository.
	HasBranch bool `json:"has_branch,omitempty"`
	// MayPush is like Turn.MayPush, for the repository's channel.
	MayPush bool `json:"may_push,omitempty"`
	// Trusted is true if Owner is the agent's owner, the asker, or an admin of the repository's channel or of the
	// community. Any member can create a repository, so a harness must not apply another one's settings by itself.
	Trusted bool `json:"trusted,omitempty"`
}

// Path returns the path of the repository's clone URL.
func (r TurnRepository) Path() string { return "/git/" + r.Owner.String() + "/" + r.Name }

// RemoteUse describes a turn's use of a repository on a Git host.
type RemoteUse struct {
	Turn string `json:"-" path:"turn"`
	// Fingerprint repeats Turn.Fingerprint.
	Fingerprint string `json:"fingerprint"`
	// Push is absent for a fetch.
	Push *RemotePush `json:"push,omitempty"`
}

// RemotePush describes a push to a Git host, as the harness has read it.
type RemotePush struct {
	// Repository is a URL, and Branch is a short name.
	Repository string `json:"repository"`
	Branch     string `json:"branch"`
	// Commit is the branch's new commit, in hex.
	Commit string `json:"commit"`
	// Accepted is false before the push is sent. It is true in a second request, if the host has accepted the push.
	// That request must repeat the other fields, and may arrive after the turn.
	Accepted bool `json:"accepted,omitempty"`
}

var (
	fingerprint = regexp.MustCompile(`^[0-9a-f]{32}$`)
	remotePush  = regexp.MustCompile(`^https?://[!-~]+ [!-~]+ [0-9a-f]{40}$`)
)

// Validate checks the form of each field.
func (u *RemoteUse) Validate() error {
	if !fingerprint.MatchString(u.Fingerprint) {
		return errors.New("fingerprint must have 32 hex digits")
	}
	if u.Push != nil && !remotePush.MatchString(u.Push.Repository+" "+u.Push.Branch+" "+u.Push.Commit) {
		return errors.New("push needs a repository's URL and a branch in printable ASCII, and a commit ID")
	}
	return nil
}

// TurnRenewal reports a turn's progress.
type TurnRenewal struct {
	Turn string `json:"-" path:"turn"`
	TurnProgress
	// Tokens is the number of the model's tokens that the turn has used so far.
	Tokens int64 `json:"tokens"`
	// WorkedSeconds is the time for which all attempts have worked on the prompt, apart from waits.
	WorkedSeconds int32 `json:"worked_seconds,omitempty"`
}

// TurnOrder tells a harness whether to go on.
type TurnOrder struct {
	// Stop is true if the turn is over, for example because someone stopped it. The relay has then
	// posted the reason, and the credential no longer works.
	Stop bool `json:"stop"`
	// Waiting is true while one of the turn's approvals is pending. The approval's deadline then replaces any
	// timeout of the harness.
	Waiting bool `json:"waiting,omitempty"`
	// Yield is true if the asker has sent a newer prompt in the conversation. The harness should let the running
	// command complete, and then finish the turn with TurnResult.Yielded. It should not wait for an approval.
	Yield bool `json:"yield,omitempty"`
}

// TurnResult is the outcome of a turn.
type TurnResult struct {
	Turn string `json:"-" path:"turn"`
	// Text is the reply. The relay truncates it to 64 KiB, and adds a p tag for each @Name.
	Text string `json:"text"`
	// Error is set if the turn failed. The relay adds up to 1,000 characters of it to the reply.
	Error string `json:"error,omitempty"`
	// Yielded is true if the turn stopped early because of TurnOrder.Yield. The reply then says so and hands
	// off to no agent, and the turn's pending approvals expire.
	Yielded bool `json:"yielded,omitempty"`
	// Progress is the last snapshot, which becomes the turn's record. The default is the snapshot from
	// the last renewal.
	Progress TurnProgress `json:"progress,omitzero"`
	// Attachments are NIP-92 imeta tags, for files that the turn uploaded.
	Attachments [][]string `json:"attachments,omitempty"`
	// InputTokens and OutputTokens are the model's use in the whole turn.
	InputTokens  int64 `json:"input_tokens"`
	OutputTokens int64 `json:"output_tokens"`
}

// Validate checks that the attachments are imeta tags.
func (r *TurnResult) Validate() error {
	if slices.ContainsFunc(r.Attachments, func(tag []string) bool { return nostr.Tag(tag).Key() != "imeta" }) {
		return errors.New("attachments must be imeta tags")
	}
	return nil
}

// ToolApprovalRequest describes a tool call as the agent reported it.
type ToolApprovalRequest struct {
	Tool string `json:"tool"`
	// Arguments is empty if the agent did not report any.
	Arguments string `json:"arguments"`
}

// PushApprovalRequest selects a repository that the caller's turn can clone.
type PushApprovalRequest struct {
	// Repository is the repository's name.
	Repository string `json:"repository"`
}

// TurnApprovalRef selects an approval of the caller's turn.
type TurnApprovalRef struct {
	// ID is the ID of a TurnApproval, or the ID of an event that the relay holds for approval.
	ID string `json:"-" path:"id"`
}

// TurnApproval is a question to an agent's owner.
type TurnApproval struct {
	ID string `json:"id"`
	// Status is "pending", "granted", "denied" or "expired". A held event is committed before it is "granted".
	Status string `json:"status"`
	// Result is the text of a held event's OK message. For a conversation, it has the channel's ID. Publishing
	// the event again returns it too.
	Result string `json:"result,omitempty"`
}
