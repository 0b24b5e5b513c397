package policy

import (
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// A job request (kind 43001) names an agent in its p tag. Updates reference the request in an e tag
// and must be in the same channel. The relay checks who sends each update, but not their content or
// order.

var noJob = Invalid("job request not found or not accessible")

// checkJob requires a request to name exactly one agent other than its author.
func checkJob(ev *nostr.Event) Verdict {
	agent, ok := oneKey(ev, "p")
	switch {
	case !ok:
		return Invalid("a job request must have exactly one p tag, with the key of an agent")
	case agent == ev.PubKey:
		return Invalid("a job request cannot name its author as the agent")
	}
	return Verdict{}
}

// jobUpdate allows only the named agent to send acceptance, progress, result and error events.
var jobUpdate = referenceRule{
	untagged:      Invalid("a job update must reference its request via e tag"),
	missing:       noJob,
	needsRelation: true,
	authorize: func(_ *ValidatedEvent, t Target, s Relation) Verdict {
		if t.Kind != nostr.KindJobRequest || !s.Named {
			return noJob
		}
		return Verdict{}
	},
}

// jobCancel allows the requester and the agent's owner to cancel a job.
var jobCancel = referenceRule{
	untagged:      jobUpdate.untagged,
	missing:       noJob,
	needsRelation: true,
	authorize: func(ve *ValidatedEvent, t Target, s Relation) Verdict {
		if t.Kind != nostr.KindJobRequest || (t.PubKey != ve.Event.PubKey && !s.OwnsNamed) {
			return noJob
		}
		return Verdict{}
	},
}
