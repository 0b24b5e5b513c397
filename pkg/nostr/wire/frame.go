package wire

import "github.com/apiary-relay/apiary/pkg/nostr"

// Label is the first element of a frame.
type Label uint8

// Labels defined by NIP-01, NIP-42, NIP-45, NIP-77, [ResumeExtension] and [ReadExtension].
// LabelUnknown stands for a missing or unrecognized label.
const (
	LabelUnknown Label = iota
	LabelEvent
	LabelReq
	LabelCount
	LabelClose
	LabelNegOpen
	LabelNegMsg
	LabelNegClose
	LabelRead
	LabelAuth
	LabelOK
	LabelEOSE
	LabelClosed
	LabelNotice
	LabelCursor
	LabelStatus
	LabelNegErr
)

var labels = [...]string{
	LabelUnknown: "unknown",
	LabelEvent:   "EVENT",
	LabelReq:     "REQ",
	LabelCount:   "COUNT",
	LabelClose:   "CLOSE",
	LabelAuth:    "AUTH",
	LabelOK:      "OK",
	LabelEOSE:    "EOSE",
	LabelClosed:  "CLOSED",
	LabelNotice:  "NOTICE",
	LabelCursor:  "CURSOR",
	LabelStatus:  "STATUS",
	LabelRead:    "READ",

	LabelNegOpen:  "NEG-OPEN",
	LabelNegMsg:   "NEG-MSG",
	LabelNegClose: "NEG-CLOSE",
	LabelNegErr:   "NEG-ERR",
}

// String returns the wire form of the label, or "unknown". The set of results is fixed, so it is
// safe to use as a metric label.
func (l Label) String() string {
	if int(l) >= len(labels) {
		return labels[LabelUnknown]
	}
	return labels[l]
}

func labelOf(s []byte) Label {
	for l := LabelEvent; int(l) < len(labels); l++ {
		if string(s) == labels[l] {
			return l
		}
	}
	return LabelUnknown
}

// Frame is a client's frame. Which fields are set depends on the label.
type Frame struct {
	// Label is EVENT, REQ, COUNT, CLOSE, AUTH, READ, NEG-OPEN, NEG-MSG or NEG-CLOSE.
	Label Label
	// SubID is the non-empty subscription or query ID in any frame except EVENT and AUTH.
	SubID string
	// RawEvent is the event object in an EVENT or AUTH. It aliases the input. It is valid JSON without
	// duplicate NIP-01 fields, but may not be a valid event.
	RawEvent []byte
	// EventID is the value of the event's id field if HaveID is set.
	EventID nostr.ID
	// HaveID is set when the event object has an ID of 64 lowercase hexadecimal digits.
	HaveID bool
	// Filters holds the one or more filters in a REQ or COUNT, or the filter in a NEG-OPEN.
	Filters []nostr.Filter
	// Cursor is set in a resumable REQ. It points to "" if the subscription is new.
	Cursor *string
	// Status is true if a REQ asks for its channel's status.
	Status bool
	// Negentropy is the decoded message in a NEG-OPEN or NEG-MSG.
	Negentropy []byte
	// RawUpdate is the object in a READ. It aliases the input, and is valid JSON.
	RawUpdate []byte
}

// Limits holds the maximum sizes that a decoder accepts. Zero disables any limit except Depth.
type Limits struct {
	// Frame is the size of the whole frame, or of the event for DecodeEvent, in bytes.
	Frame int
	// Content is the size of an event's content, unescaped, in bytes.
	Content int
	// SubID is the size of a subscription ID, unescaped, in bytes.
	SubID int
	// Filters is the number of filters in one REQ or COUNT.
	Filters int
	// Tags is the number of tags per event.
	Tags int
	// TagValues is the number of elements per tag, including the name.
	TagValues int
	// ListValues is the number of values in each list of a filter.
	ListValues int
	// Search is the size of a NIP-50 query, unescaped, in bytes.
	Search int
	// Depth is the nesting depth of arrays and objects, including the frame array. An event needs 4.
	// Zero selects the default, and values above MaxDepth are clamped.
	Depth int
}

// MaxDepth is the deepest nesting that Limits can allow.
const MaxDepth = 256

// DefaultLimits returns the relay's default limits.
func DefaultLimits() Limits {
	return Limits{
		Frame:      512 << 10,
		Content:    256 << 10,
		SubID:      256,
		Filters:    10,
		Tags:       5000,
		TagValues:  1000,
		ListValues: 5000,
		Search:     1024,
		Depth:      32,
	}
}

func (l Limits) depth() int {
	if l.Depth <= 0 {
		return DefaultLimits().Depth
	}
	return min(l.Depth, MaxDepth)
}

// exceeds reports whether n is over limit. A zero limit means unlimited.
func exceeds(n, limit int) bool { return limit > 0 && n > limit }

// DecodeError describes a rejected frame. The relay responds with OK if HaveID is set, with CLOSED
// if SubID is set for a REQ, COUNT or READ, and with NOTICE otherwise.
type DecodeError struct {
	// Label is the frame's label if it could be read.
	Label Label
	// SubID is the subscription ID, or empty if it was unreadable or too long.
	SubID string
	// EventID is valid if HaveID is set.
	EventID nostr.ID
	// HaveID is set when the event's ID could be read.
	HaveID bool
	// Unsupported is set if the frame is well-formed but uses an unsupported feature.
	Unsupported bool
	// Msg is safe to send to the client. It has no NIP-01 prefix.
	Msg string
	// Offset is the byte offset at which the error was detected.
	Offset int
}

// Error returns the message.
func (e *DecodeError) Error() string { return e.Msg }
