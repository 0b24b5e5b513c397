package policy

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

// AgentLink is the agent-owner relationship that an observer frame (NIP-AO) or turn metric (NIP-AM)
// claims.
type AgentLink struct {
	// Agent and Owner come from the event. Authorize verifies them.
	Agent, Owner nostr.PubKey
	// Frame is true for an observer frame, which counts against the agent's rate limit.
	Frame bool
	// Drop is true for an unknown frame type. For forward compatibility it is accepted but not
	// delivered.
	Drop bool
}

// FrameWindow is the maximum clock skew of an observer frame.
const FrameWindow = 5 * time.Minute

var (
	frameNotAuthorized  = Restricted("observer frame is not authorized for this agent owner")
	metricNotAuthorized = Restricted("agent-turn-metric is not for the owner of this agent")
)

// TooManyFrames rejects a frame that exceeds its agent's rate limit.
func TooManyFrames(perSecond int) Verdict {
	return reject(fault.RateLimited, fmt.Sprintf("observer frame rate exceeded (%d/sec per agent)", perSecond))
}

// IsDropped reports whether the event is accepted without being delivered.
func (ve *ValidatedEvent) IsDropped() bool { return ve.AgentLink != nil && ve.AgentLink.Drop }

// parseFrame parses an observer frame. Telemetry goes from agent to owner, and control from owner
// to agent.
func (ve *ValidatedEvent) parseFrame(now time.Time) Verdict {
	ev := ve.Event
	if !checkTime(ev.CreatedAt, FrameWindow, now).Accepted() {
		return Invalid("observer frame timestamp outside ±5 minute freshness window")
	}
	agent, ok := oneKey(ev, "agent")
	if !ok {
		return Invalid("observer frame must have exactly one agent tag, with a public key")
	}
	if ev.Tags.Count("frame") != 1 {
		return Invalid("observer frame must have exactly one frame tag")
	}
	recipient, _ := oneKey(ev, "p") // validated by checkShape
	ve.AgentLink = &AgentLink{Agent: agent, Frame: true}
	switch frameType, _ := ev.Tags.First("frame"); {
	case frameType != "telemetry" && frameType != "control":
		ve.AgentLink.Owner = recipient
		ve.AgentLink.Drop = true
		if recipient == agent {
			ve.AgentLink.Owner = ev.PubKey
		}
	case frameType == "telemetry" && ev.PubKey == agent && recipient != agent:
		ve.AgentLink.Owner = recipient
	case frameType == "control" && recipient == agent && ev.PubKey != agent:
		ve.AgentLink.Owner = ev.PubKey
	default:
		return frameNotAuthorized
	}
	return Verdict{}
}

// parseMetric parses a turn metric. An h tag is forbidden because only the owner may learn the
// channel.
func (ve *ValidatedEvent) parseMetric() Verdict {
	agent, ok := oneKey(ve.Event, "agent")
	switch {
	case !ok || agent != ve.Event.PubKey:
		return Invalid("agent-turn-metric must have exactly one agent tag, with its author's key")
	case ve.Event.Tags.Count("h") > 0:
		return Invalid("agent-turn-metric must not have an h tag")
	}
	owner, _ := oneKey(ve.Event, "p") // validated by checkShape
	ve.AgentLink = &AgentLink{Agent: agent, Owner: owner}
	return Verdict{}
}

// maxPresentAgents is the maximum number of agents in one event of kind 20003.
const maxPresentAgents = 256

// parseAgentPresence parses the status that an owner announces for agents that have no connection of their own.
func (ve *ValidatedEvent) parseAgentPresence() Verdict {
	if !slices.Contains([]string{"online", "away", "offline"}, ve.Event.Content) {
		return Invalid("an agent's presence must be online, away or offline")
	}
	if n := ve.Event.Tags.Count("p"); n == 0 || n > maxPresentAgents {
		return Invalid(fmt.Sprintf("agent presence must have 1 to %d p tags", maxPresentAgents))
	}
	for tag := range ve.Event.Tags.All("p") {
		agent, err := nostr.ParsePubKey(tag.Value())
		if err != nil {
			return Invalid("a p tag must have a public key")
		}
		if !slices.Contains(ve.PresentAgents, agent) {
			ve.PresentAgents = append(ve.PresentAgents, agent)
		}
	}
	return Verdict{}
}

// authorizeAgentLink requires a recorded attestation, because anyone can write the tags.
func (ve *ValidatedEvent) authorizeAgentLink(st *State) Verdict {
	owner, ok := st.Owners[MemberKey{ve.Community, ve.AgentLink.Agent}]
	switch {
	case ok && owner == ve.AgentLink.Owner:
		return Verdict{}
	case ve.AgentLink.Frame:
		return frameNotAuthorized
	}
	return metricNotAuthorized
}

// AddPolicy controls who may add an agent to a channel. The agent sets it in its profile (kind
// 10100).
type AddPolicy string

// Add policies. The default is AddAnyone.
const (
	AddAnyone    AddPolicy = "anyone"
	AddOwnerOnly AddPolicy = "owner_only"
	AddNobody    AddPolicy = "nobody"
)

// ParseAddPolicy returns the channel_add_policy field of an agent profile's JSON content, or
// AddAnyone if it is missing.
func ParseAddPolicy(profile string) AddPolicy {
	var p struct {
		Policy AddPolicy `json:"channel_add_policy"`
	}
	if json.Unmarshal([]byte(profile), &p) != nil || p.Policy == "" {
		return AddAnyone
	}
	return p.Policy
}

func checkAgentProfile(content string) Verdict {
	if !json.Valid([]byte(content)) {
		return Invalid("kind:10100 content must be valid JSON")
	}
	switch ParseAddPolicy(content) {
	case AddAnyone, AddOwnerOnly, AddNobody:
		return Verdict{}
	}
	return Invalid("channel_add_policy must be anyone, owner_only or nobody")
}
