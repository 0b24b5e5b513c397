package policy

import (
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

var notAuthenticated = reject(fault.AuthRequired, "not authenticated")

// CheckStrict applies the rules that a public community waives: the sender is the author, the event
// is recent unless it is already stored, and a profile is JSON.
func (c *Candidate) CheckStrict(stored bool) Verdict {
	switch {
	case c.Forwarded:
		return c.wrongSender()
	case c.Stale && !stored:
		return badTimestamp(c.maxAge, "behind")
	case c.Event.Kind == nostr.KindMetadata && !json.Valid([]byte(c.Event.Content)):
		return Invalid("kind:0 content must be valid JSON")
	}
	return Verdict{}
}

// authorizeStrict calls CheckStrict unless the event is public content in a public community. A
// missing channel counts as private, so that the verdict does not tell the two apart.
//
// A signature does not name a community, so anyone could replay an event from another one. That
// must not let them speak in a channel, where agents and workflows act on the author's word.
func authorizeStrict(c *Candidate, st *State, community Community) Verdict {
	ch, exists := st.Channels[c.ChannelKey()]
	unrestricted := c.Channel == "" || exists && !ch.Private && !ch.Restricted && !c.Forwarded
	if community.Public && unrestricted && c.Command == nil && c.AgentLink == nil {
		return Verdict{}
	}
	return c.CheckStrict(st.Stored[c.Key()])
}

func (s *Submission) isAnonymous() bool { return s.Principal[0].IsZero() }

// wrongSender returns the rejection of an event that only its author may submit.
func (s *Submission) wrongSender() Verdict {
	if s.isAnonymous() {
		return notAuthenticated
	}
	return Invalid("event pubkey does not match authenticated identity")
}
