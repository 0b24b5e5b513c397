package wire

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	// ResumeExtension is the name of resumable subscriptions in NIP-11's supported_extensions. They
	// are specified in services/docs/how-to/write-a-client.md#resume-a-subscription.
	ResumeExtension = "resume"
	// CursorExpired is the CLOSED message for a cursor that the relay cannot resume from.
	CursorExpired = "invalid: cursor expired"
)

// AppendResumableReq appends a REQ that continues from cursor. An empty cursor starts a new
// resumable subscription.
func AppendResumableReq(dst []byte, subID, cursor string, filters ...nostr.Filter) []byte {
	firstKey := len(AppendReq(dst, subID)) - len("]") + len(",{")
	dst = AppendReq(dst, subID, filters...)
	if len(filters) == 0 {
		return dst
	}
	member := nostr.AppendString([]byte(`"cursor":`), cursor)
	if dst[firstKey] != '}' {
		member = append(member, ',')
	}
	return slices.Insert(dst, firstKey, member...)
}

// AppendCursor appends ["CURSOR",<subID>,<cursor>].
func AppendCursor(dst []byte, subID, cursor string) []byte {
	dst = nostr.AppendString(append(dst, `["CURSOR",`...), subID)
	return append(nostr.AppendString(append(dst, ','), cursor), ']')
}

func (s *scanner) cursor(dst *string) bool {
	if s.peek() != '"' {
		return s.fail("a cursor must be a string")
	}
	t, ok := s.str()
	if ok {
		*dst = string(s.bytes(t))
	}
	return ok
}

// AppendStatus appends a STATUS frame, which answers a REQ that has the status key. status must be JSON.
func AppendStatus(dst []byte, subID string, status []byte) []byte {
	dst = nostr.AppendString(append(dst, `["STATUS",`...), subID)
	return append(append(append(dst, ','), status...), ']')
}
