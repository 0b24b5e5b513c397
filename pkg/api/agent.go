package api

import (
	"errors"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// ScopeAgent is the only scope of a runner credential, which claims a hosted agent's turns.
const ScopeAgent = "agent"

// ScopeTurn marks the credential of a turn. It adds edits and conversations to what a turn may publish.
const ScopeTurn = "turn"

// IsRunner reports whether g belongs to a runner credential.
func (g *Grant) IsRunner() bool { return g != nil && slices.Contains(g.Scopes, ScopeAgent) }

// IsTurn reports whether g belongs to a turn's credential. Such a grant always limits channels.
func (g *Grant) IsTurn() bool { return g != nil && slices.Contains(g.Scopes, ScopeTurn) }

// Operations on hosted agents, whose keys the relay holds. They require the key itself or a session.
var (
	// CreateAgent creates an agent that the caller owns. Its runner credential cannot be retrieved later.
	CreateAgent = define[AgentRequest, Agent](Route{
		Pattern: "POST /api/agents", Service: Ingest, Caller: Member, MaxBody: 96 << 10,
	})
	// ListAgents lists the hosted agents that the caller owns or may prompt, oldest first.
	ListAgents = define[AgentQuery, AgentList](Route{Pattern: "GET /api/agents", Service: Ingest, Caller: Member})
	// UpdateAgent replaces an agent's settings. The caller must own the agent.
	UpdateAgent = define[AgentUpdate, Agent](Route{
		Pattern: "PUT /api/agents/{agent}", Service: Ingest, Caller: Member, MaxBody: 96 << 10,
	})
	// ReplaceAgentToken revokes an agent's runner credential and returns a new credential. Only the
	// agent's owner may call it. A session needs a sign-in within the last hour if the agent is in a channel that
	// its owner cannot read.
	ReplaceAgentToken = define[AgentRef, Agent](Route{
		Pattern: "POST /api/agents/{agent}/token", Service: Ingest, Caller: Member,
	})
	// RevokeAgent revokes an agent permanently. The agent's owner and moderators may call it.
	RevokeAgent = define[AgentRef, Empty](Route{Pattern: "DELETE /api/agents/{agent}", Service: Ingest, Caller: Member})
)

// AgentSettings are the settings that an agent's owner can change.
type AgentSettings struct {
	Name string `json:"name"`
	// Anyone lets every member who is not a guest prompt the agent.
	Anyone bool `json:"anyone"`
	// Prompters may prompt the agent, in addition to its owner.
	Prompters []nostr.PubKey `json:"prompters"`
	// DailyTokens limits the model's tokens per UTC day, as the harness reports them. Zero is no limit.
	DailyTokens int64 `json:"daily_tokens"`
	// Instructions are given to the model in every conversation. Whoever may prompt the agent can read them.
	Instructions string `json:"instructions,omitempty"`
}

// Limits of an agent's settings.
const (
	MaxAgentPrompters   = 200
	MaxAgentChannels    = 32
	MaxInstructionBytes = 8 << 10
)

// Validate returns an error that describes the first invalid field.
func (s *AgentSettings) Validate() error {
	switch {
	case s.Name != strings.TrimSpace(s.Name):
		return errcode.NameInvalid.Errorf("name must not start or end with a space")
	case len(s.Prompters) > MaxAgentPrompters:
		return errcode.TooManyItems.Errorf("too many prompters (maximum %d)", MaxAgentPrompters)
	case len(s.Instructions) > MaxInstructionBytes, strings.ContainsRune(s.Instructions, 0):
		return errcode.TextTooLong.Errorf(
			"instructions must have at most %d bytes, and no NUL character", MaxInstructionBytes)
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
		return errcode.TooManyItems.Errorf("channels must have at most %d channel IDs", MaxAgentChannels)
	}
	return r.AgentSettings.Validate()
}

// AgentUpdate contains an agent's new settings.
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
	// All lists all agents of the community. It requires a moderator.
	All bool `json:"-" query:"all"`
}

// States of an agent.
const (
	AgentOffline = "offline"
	AgentIdle    = "idle"
	AgentWorking = "working"
	// AgentWaiting means that each of the agent's running turns waits for an approval.
	AgentWaiting = "waiting"
	// AgentFailed means that the agent is idle, and that its latest turn failed.
	AgentFailed = "failed"
)

// AgentHost is a harness's description of itself. The relay cannot verify it.
type AgentHost struct {
	// Program names the program that works on the turns, and its version, such as "codex 2.13.0".
	Program string `json:"program,omitempty"`
	// Sandboxed is true if each turn runs in a container of its own.
	Sandboxed bool `json:"sandboxed,omitempty"`
	// NodeAccess is true if the owner has accepted that those containers can connect to their Kubernetes node.
	NodeAccess bool `json:"node_access,omitempty"`
	// Asks is true if the program's own tools need the owner's approval.
	Asks bool `json:"asks,omitempty"`
	// MaxTurns is the number of turns that the harness works on at once. If others than the owner may prompt the
	// agent, one asker gets all but one of them.
	MaxTurns int `json:"max_turns,omitempty"`
}

// Validate checks the program's name.
func (h *AgentHost) Validate() error {
	if h.Program == "" {
		return nil
	}
	return CheckTokenName(h.Program)
}

// Agent describes a hosted agent.
type Agent struct {
	PubKey nostr.PubKey `json:"pubkey"`
	Owner  nostr.PubKey `json:"owner"`
	AgentSettings
	// Token is the runner credential. The relay returns it only when it creates one.
	Token string `json:"token,omitempty"`
	// Status is "offline", "idle", "working", "waiting" or "failed".
	Status string `json:"status"`
	// Host is the latest report of the agent's harness.
	Host AgentHost `json:"host"`
	// Channels are the IDs of the agent's channels that the caller can see.
	Channels []string `json:"channels"`
	// Fingerprints contains 32 hex digits for each of Channels, in the same order. Unlike a channel's
	// name and ID, its fingerprint never passes to another channel, so a harness grants repositories
	// by it. The last 16 digits change when the channel becomes more visible: it becomes open or stops
	// requiring an invitation, or it is open and its community opens.
	Fingerprints []string `json:"fingerprints,omitempty"`
	// Waiting is the number of turns that have not started.
	Waiting int `json:"waiting"`
	// TokensToday counts from midnight UTC. Waiting and the token counts are 0 in a prompter's list.
	TokensToday int64 `json:"tokens_today"`
	TokensTotal int64 `json:"tokens_total"`
}

// AgentList lists agents.
type AgentList struct {
	Agents []Agent `json:"agents"`
}
