package wire

import (
	"fmt"
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Bit flags for the event fields, in the order of fieldNames.
const (
	fieldID = 1 << iota
	fieldPubKey
	fieldCreatedAt
	fieldKind
	fieldTags
	fieldContent
	fieldSig
)

var fieldNames = [...]string{"id", "pubkey", "created_at", "kind", "tags", "content", "sig"}

// eventField returns the flag for key, or 0 if the key is unknown.
func eventField(key []byte) int {
	for i, name := range fieldNames {
		if string(key) == name {
			return 1 << i
		}
	}
	return 0
}

// DecodeEvent decodes a NIP-01 event object without verifying its ID or signature. The result does
// not alias raw. Errors are of type *DecodeError and include the event ID if it could be read.
func DecodeEvent(raw []byte, l Limits) (*nostr.Event, error) {
	ev, _, err := DecodeEventExtra(raw, l)
	return ev, err
}

// DecodeEventExtra is like DecodeEvent but also reports whether the object has unknown keys. The
// signature does not cover them. To strip them, re-encode the event instead of forwarding raw.
func DecodeEventExtra(raw []byte, l Limits) (ev *nostr.Event, extra bool, err error) {
	return decodeEventObject(raw, l, 0)
}

func decodeEventObject(raw []byte, l Limits, optional int) (ev *nostr.Event, extra bool, err error) {
	// Start at depth 1 to account for the enclosing frame array, as Decode does.
	d := eventDecoder{scanner: scanner{b: raw, depth: 1, max: l.depth()}, limits: l, optional: optional}
	if !d.decode() {
		return nil, false, d.newError(DecodeError{
			Label: LabelEvent, EventID: d.ev.ID, HaveID: d.seen&fieldID != 0,
		})
	}
	return d.ev, d.extra, nil
}

// DecodeDraft is like DecodeEvent for an event that the relay completes. id, pubkey, created_at and sig are optional.
func DecodeDraft(raw []byte, l Limits) (*nostr.Event, error) {
	ev, _, err := decodeEventObject(raw, l, fieldID|fieldPubKey|fieldCreatedAt|fieldSig)
	return ev, err
}

// eventDecoder decodes one event. It copies the input to src once and returns substrings of it for
// strings without escapes, which avoids an allocation per string.
type eventDecoder struct {
	scanner
	limits   Limits
	src      string
	scratch  []byte // buffer for unescaping
	ev       *nostr.Event
	seen     int
	optional int // the fields that may be missing
	extra    bool
}

func (d *eventDecoder) decode() bool {
	d.ev = &nostr.Event{}
	if exceeds(len(d.b), d.limits.Frame) {
		return d.fail(fmt.Sprintf("event is larger than %d bytes", d.limits.Frame))
	}
	d.src = string(d.b)
	if d.peek() != '{' {
		return d.fail("event must be a JSON object")
	}
	if !d.object(d.member) || !d.end() {
		return false
	}
	for i, name := range fieldNames {
		if (d.seen|d.optional)&(1<<i) == 0 {
			return d.fail("event has no " + name)
		}
	}
	return true
}

func (d *eventDecoder) member(key text) bool {
	field := eventField(d.bytes(key))
	if d.seen&field != 0 {
		return d.failAt(key.start, "event has a duplicate field")
	}
	var ok bool
	switch field {
	case fieldID:
		ok = d.hex(d.ev.ID[:], "id")
	case fieldPubKey:
		ok = d.hex(d.ev.PubKey[:], "pubkey")
	case fieldSig:
		ok = d.hex(d.ev.Sig[:], "sig")
	case fieldCreatedAt:
		d.ev.CreatedAt, ok = d.int64("created_at", math.MinInt64, math.MaxInt64)
	case fieldKind:
		var kind int64
		kind, ok = d.int64("kind", 0, math.MaxUint16)
		d.ev.Kind = nostr.Kind(kind)
	case fieldTags:
		ok = d.tags()
	case fieldContent:
		d.ev.Content, ok = d.string("content", d.limits.Content)
	default:
		d.extra = true
		ok = d.skip()
	}
	if ok {
		d.seen |= field
	}
	return ok
}

// tags consumes the tags array. All tags share one backing slice, which is subdivided only after it
// has stopped growing.
func (d *eventDecoder) tags() bool {
	if d.peek() != '[' {
		return d.fail("tags must be an array")
	}
	var (
		elements = make([]string, 0, 16)
		ends     = make([]int, 0, 8)
	)
	ok := d.array(func(i int) bool {
		if exceeds(i+1, d.limits.Tags) {
			return d.fail(fmt.Sprintf("event has more than %d tags", d.limits.Tags))
		}
		if d.peek() != '[' {
			return d.fail("a tag must be an array of strings")
		}
		start := len(elements)
		ok := d.array(func(j int) bool {
			if exceeds(j+1, d.limits.TagValues) {
				return d.fail(fmt.Sprintf("a tag has more than %d elements", d.limits.TagValues))
			}
			v, ok := d.string("a tag element", 0)
			elements = append(elements, v)
			return ok
		})
		if ok && len(elements) == start {
			return d.fail("a tag must have a name")
		}
		ends = append(ends, len(elements))
		return ok
	})
	if !ok {
		return false
	}
	d.ev.Tags = make(nostr.Tags, len(ends))
	start := 0
	for i, end := range ends {
		d.ev.Tags[i] = elements[start:end:end]
		start = end
	}
	return true
}

// string consumes a string of at most limit bytes.
func (d *eventDecoder) string(name string, limit int) (string, bool) {
	if d.peek() != '"' {
		return "", d.fail(name + " must be a string")
	}
	t, ok := d.str()
	if !ok {
		return "", false
	}
	if exceeds(t.size, limit) {
		return "", d.failAt(t.start, fmt.Sprintf("%s is longer than %d bytes", name, limit))
	}
	if !t.escaped {
		return d.src[t.start:t.end], true
	}
	d.scratch = unescape(slices.Grow(d.scratch[:0], t.size), d.b[t.start:t.end])
	return string(d.scratch), true
}

// hex fills dst from a string of lowercase hexadecimal digits of the right length.
func (s *scanner) hex(dst []byte, name string) bool {
	if s.peek() == '"' {
		t, ok := s.str()
		if !ok {
			return false
		}
		if t.size == 2*len(dst) && nostr.ParseHex(dst, s.bytes(t)) == nil {
			return true
		}
		s.i = t.start
	}
	return s.fail(name + " must be lowercase hex of the correct length")
}

// newError adds the scanner's message and offset to e. If e lacks the event ID, newError tries to
// recover it with a Salvager.
func (s *scanner) newError(e DecodeError) *DecodeError {
	e.Msg = s.msg
	e.Offset = s.i
	if (e.Label == LabelEvent || e.Label == LabelAuth) && !e.HaveID {
		var salvager Salvager
		salvager.Feed(s.b)
		e.EventID, e.HaveID = salvager.ID()
	}
	return &e
}
