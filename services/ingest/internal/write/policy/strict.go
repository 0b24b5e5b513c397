package policy

import (
	"cmp"
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
)

var notAuthenticated = reject(fault.AuthRequired, "not authenticated")

// CheckStrict applies the rules that a public community waives: the sender is the author, the event
// is recent unless it is already stored, and a profile is JSON.
func (ve *ValidatedEvent) CheckStrict(stored bool) Verdict {
	switch {
	case ve.Forwarded:
		return ve.wrongSender()
	case ve.Stale && !stored:
		return badTimestamp(ve.maxAge, "behind")
	case ve.Event.Kind == nostr.KindMetadata && !json.Valid([]byte(ve.Event.Content)):
		return Invalid("kind:0 content must be valid JSON")
	}
	return Verdict{}
}

// authorizeStrict calls CheckStrict unless the event is public content in a public community. A
// missing channel counts as private, so that the verdict does not tell the two apart.
//
// A signature does not name a community, so anyone could replay an event from another one. That
// must not let them speak in a channel, where agents and workflows act on the author's word.
func authorizeStrict(ve *ValidatedEvent, st *State, community Community) Verdict {
	ch, exists := st.Channels[ve.ChannelKey()]
	unrestricted := ve.Channel == "" || exists && !ch.Private && !ch.Restricted && !ch.Announcement && !ve.Forwarded
	if community.Public && unrestricted && ve.Command == nil && ve.AgentLink == nil {
		return Verdict{}
	}
	v := ve.CheckStrict(st.Stored[ve.Key()])
	if v.Code == errcode.TimestampOutOfRange {
		// A client that is told of the date signs the event again, which would bring back a removed one.
		return cmp.Or(checkNotRemoved(ve, st), v)
	}
	return v
}

func (s *Submission) isAnonymous() bool { return s.Principal[0].IsZero() }

// wrongSender returns the rejection of an event that only its author may submit.
func (s *Submission) wrongSender() Verdict {
	if s.isAnonymous() {
		return notAuthenticated
	}
	return Invalid("event pubkey does not match authenticated identity")
}
