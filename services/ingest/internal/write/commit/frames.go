package commit

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// maxTrackedAgents limits the rate limiter's memory. The least recently active agent is evicted.
const maxTrackedAgents = 1 << 16

// FrameLimiter rate-limits observer frames (NIP-AO) per agent and community. Frames from an agent's
// owner are exempt, so the owner can still control a noisy agent. It is safe for concurrent use.
type FrameLimiter struct {
	perSecond int
	now       func() time.Time
	agents    *limit.Keyed[policy.MemberKey]
}

// NewFrameLimiter returns a limiter whose rate and burst are perSecond. 0 disables the limit.
func NewFrameLimiter(perSecond int, now func() time.Time) *FrameLimiter {
	return &FrameLimiter{
		perSecond, now, limit.NewKeyed[policy.MemberKey](float64(perSecond), max(perSecond, 1), maxTrackedAgents),
	}
}

// agentPresenceCost is the number of frames for which an owner's kind 20003 counts. One such event can
// cause a write for each of hundreds of agents.
const agentPresenceCost = 20

func (f *FrameLimiter) allow(ve *policy.ValidatedEvent) policy.Verdict {
	cost := 1
	switch {
	case len(ve.PresentAgents) > 0:
		cost = min(agentPresenceCost, max(f.perSecond, 1))
	case ve.AgentLink == nil || ve.Event.PubKey != ve.AgentLink.Agent:
		return policy.Verdict{}
	}
	if _, ok := f.agents.Allow(policy.MemberKey{Community: ve.Community, PubKey: ve.Event.PubKey}, cost, f.now()); !ok {
		return policy.TooManyFrames(f.perSecond)
	}
	return policy.Verdict{}
}
