package policy

import (
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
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
	case kind.Unsupported:
		return unsupportedKind(k)
	case kind.Reserved:
	}
	return UnknownKind
}

// UnknownKind rejects reserved kinds, and unlisted kinds in a registry-only community.
var UnknownKind = Restricted("unknown event kind").WithCode(errcode.KindNotAccepted)

func unsupportedKind(k nostr.Kind) Verdict {
	return reject(fault.Unsupported, fmt.Sprintf("kind %d is not supported", k))
}
