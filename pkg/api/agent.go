package api

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// ScopeAgent is the only scope of a runner credential, which claims a hosted agent's turns.
const ScopeAgent = "agent"

// ScopeTurn marks the credential of a turn. It permits nothing itself.
const ScopeTurn = "turn"

// IsRunner reports whether g is that of a runner credential.
func (g *Grant) IsRunner() bool { return g != nil && slices.Contains(g.Scopes, ScopeAgent) }

// IsTurn reports whether g is that of a turn's credential. Such a grant always limits channels.
func (g *Grant) IsTurn() bool { return g != nil && slices.Contains(g.Scopes, ScopeTurn) }

// Operations on hosted agents, whose keys the relay holds. They require the key itself or a session.
var (
	// CreateAgent creates an agent that the caller owns. Its runner credential cannot be retrieved later.
	CreateAgent = define[AgentRequest, Agent](Route{
		Pattern: "POST /api/agents", Service: Ingest, Caller: Member, MaxBody: 32 << 10,
	})
	// ListAgents lists the caller's hosted agents, oldest first.
	ListAgents = define[AgentQuery, AgentList](Route{Pattern: "GET /api/agents", Service: Ingest, Caller: Member})
	// UpdateAgent replaces an agent's settings. Only its owner may.
	UpdateAgent = define[AgentUpdate, Agent](Route{
		Pattern: "PUT /api/agents/{agent}", Service: Ingest, Caller: Member, MaxBody: 32 << 10,
	})
	// ReplaceAgentToken revokes an agent's runner credential and returns a new one. Only its owner may.
	ReplaceAgentToken = define[AgentRef, Agent](Route{
		Pattern: "POST /api/agents/{agent}/token", Service: Ingest, Caller: Member,
	})
	// RevokeAgent ends an agent for good. Its owner and moderators may.
	RevokeAgent = define[AgentRef, Empty](Route{Pattern: "DELETE /api/agents/{agent}", Service: Ingest, Caller: Member})
	// StopTurn stops a turn that has started. The person who asked and the agent's owner may.
	StopTurn = define[TurnRef, Empty](Route{Pattern: "POST /api/turns/{turn}/stop", Service: Ingest, Caller: Member})
)

// Operations of a harness. They require a runner credential.
var (
	// ClaimTurn starts the agent's next turn. It waits up to MaxTurnWait for one.
	ClaimTurn = define[Empty, TurnClaim](Route{
		Pattern: "POST /api/turns", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		Timeout: 2 * MaxTurnWait,
	})
	// RenewTurn extends a turn by TurnLease, and shows its progress in the thread.
	RenewTurn = define[TurnRenewal, TurnOrder](Route{
		Pattern: "POST /api/turns/{turn}/progress", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		MaxBody: 64 << 10,
	})
	// FinishTurn posts the reply and ends the turn's credential. Repeating it has no effect.
	FinishTurn = define[TurnResult, Empty](Route{
		Pattern: "POST /api/turns/{turn}/finish", Service: Ingest, Caller: Member, Scopes: []string{ScopeAgent},
		MaxBody: 512 << 10,
	})
)

// Operations on approvals. They require a turn's credential.
var (
	// RequestApproval asks the agent's owner about a tool that runs outside the relay.
	RequestApproval = define[ToolApprovalRequest, TurnApproval](Route{
		Pattern: "POST /api/turn-approvals", Service: Ingest, Caller: Member, Scopes: []string{ScopeMessagesWrite},
		MaxBody: 128 << 10,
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
)

// AgentSettings are what an agent's owner can change.
type AgentSettings struct {
	Name string `json:"name"`
	// Anyone lets every member who is not a guest prompt the agent.
	Anyone bool `json:"anyone"`
	// Prompters may prompt the agent, in addition to its owner.
	Prompters []nostr.PubKey `json:"prompters"`
	// DailyTokens limits the model's tokens per UTC day, as the harness reports them. Zero is no limit.
	DailyTokens int64 `json:"daily_tokens"`
}

// Limits of an agent's settings.
const (
	MaxAgentPrompters = 200
	MaxAgentChannels  = 32
)

// Validate returns an error that describes the first invalid field.
func (s *AgentSettings) Validate() error {
	switch {
	case s.Name != strings.TrimSpace(s.Name):
		return errors.New("name must not start or end with a space")
	case len(s.Prompters) > MaxAgentPrompters:
		return fmt.Errorf("too many prompters (maximum %d)", MaxAgentPrompters)
	case s.DailyTokens < 0:
		return errors.New("daily_tokens must not be negative")
	}
	return CheckTokenName(s.Name)
}

// AgentRequest describes an agent to create.
type AgentRequest struct {
	AgentSettings
	// Channels are the IDs of channels to add it to. The caller must be allowed to add members to each.
	Channels []string `json:"channels,omitempty"`
}

// Validate checks the settings and the channel IDs.
func (r *AgentRequest) Validate() error {
	invalid := func(id string) bool { return !nostr.ValidChannelID(id) }
	if len(r.Channels) > MaxAgentChannels || slices.ContainsFunc(r.Channels, invalid) {
		return fmt.Errorf("channels must have at most %d channel IDs", MaxAgentChannels)
	}
	return r.AgentSettings.Validate()
}

// AgentUpdate has an agent's new settings.
type AgentUpdate struct {
	Agent nostr.PubKey `json:"-" path:"agent"`
	AgentSettings
}

// AgentRef selects an agent.
type AgentRef struct {
	Agent nostr.PubKey `json:"-" path:"agent"`
}

// AgentQuery selects hosted agents.
type AgentQuery struct {
	// All lists the whole community's. It requires a moderator.
	All bool `json:"-" query:"all"`
}

// States of an agent.
const (
	AgentOffline = "offline"
	AgentIdle    = "idle"
	AgentWorking = "working"
)

// Agent describes a hosted agent.
type Agent struct {
	PubKey nostr.PubKey `json:"pubkey"`
	Owner  nostr.PubKey `json:"owner"`
	AgentSettings
	// Token is the runner credential. The relay returns it only when it creates one.
	Token string `json:"token,omitempty"`
	// Status is "offline", "idle" or "working".
	Status string `json:"status"`
	// Channels are the IDs of the agent's channels that the caller can see.
	Channels []string `json:"channels"`
	// Waiting is the number of turns that have not started.
	Waiting int `json:"waiting"`
	// TokensToday counts from midnight UTC.
	TokensToday int64 `json:"tokens_today"`
	TokensTotal int64 `json:"tokens_total"`
}

// AgentList lists agents.
type AgentList struct {
	Agents []Agent `json:"agents"`
}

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
	// Thread is the ID of the thread's root, which can be the prompt itself.
	Thread nostr.ID `json:"thread"`
	// Prompt is the ID of the message to answer.
	Prompt nostr.ID `json:"prompt"`
	// Asker is the person who started the chain of handoffs, or who owns the workflow that did.
	Asker nostr.PubKey `json:"asker"`
	// Template is the text that a workflow's owner wrote, if the prompt is from a workflow.
	Template string `json:"template,omitempty"`
	// Channels are the IDs of the channels that the credential can read now.
	Channels []string `json:"channels"`
}

// TurnStep is an entry of an agent's plan, or a tool call.
type TurnStep struct {
	Title string `json:"title"`
	// Status is "pending", "in_progress", "completed" or "failed", as in the Agent Client Protocol.
	Status string `json:"status"`
}

// TurnProgress is a snapshot of a turn's work.
type TurnProgress struct {
	Plan  []TurnStep `json:"plan,omitempty"`
	Tools []TurnStep `json:"tools,omitempty"`
	// Text is the end of the reply so far.
	Text string `json:"text,omitempty"`
}

// TurnStatus is the content of a turn progress event.
type TurnStatus struct {
	Turn  string       `json:"turn"`
	Asker nostr.PubKey `json:"asker"`
	Owner nostr.PubKey `json:"owner"`
	TurnProgress
	// Done marks the turn's last event.
	Done bool `json:"done,omitempty"`
}

// TurnRenewal reports a turn's progress.
type TurnRenewal struct {
	Turn string `json:"-" path:"turn"`
	TurnProgress
	// Tokens is the number of the model's tokens that the turn has used so far.
	Tokens int64 `json:"tokens"`
}

// TurnOrder tells a harness whether to go on.
type TurnOrder struct {
	// Stop is true if the turn has ended, for example because someone stopped it. The relay has then posted
	// the reason, and the credential no longer works.
	Stop bool `json:"stop"`
}

// TurnResult is the outcome of a turn.
type TurnResult struct {
	Turn string `json:"-" path:"turn"`
	// Text is the reply. The relay truncates it to 64 KiB, and tags those whom it mentions as @Name.
	Text string `json:"text"`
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

// TurnApprovalRef selects an approval of the caller's turn.
type TurnApprovalRef struct {
	// ID is a TurnApproval's, or the ID of an event that the relay holds for approval.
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
