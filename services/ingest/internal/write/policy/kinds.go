package policy

import (
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// CheckKind rejects the kinds that clients may never submit. It runs before signature verification.
func CheckKind(k nostr.Kind) Verdict {
	switch kind.Of(k).Sender {
	case kind.AnyWriter, kind.WebSocketOnly, kind.Command:
		return Verdict{}
	case kind.AuthToken:
		if k == nostr.KindAuth {
			return Invalid("AUTH events cannot be submitted")
		}
		return Invalid("authorization events cannot be submitted")
	case kind.Relay:
		if k == nostr.KindMemberAdded || k == nostr.KindMemberRemoved {
			return Invalid("membership notifications are relay-signed only")
		}
		return Restricted("relay-only kind")
	case kind.Reserved:
	}
	return UnknownKind
}

// UnknownKind rejects reserved kinds, and unlisted kinds in a registry-only community.
var UnknownKind = Restricted("unknown event kind").WithCode(errcode.KindNotAccepted)
