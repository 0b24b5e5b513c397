package wire

import (
	"encoding/hex"
	"math"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// RelayFrame is a frame sent by a relay. Label determines which fields are set.
type RelayFrame struct {
	// Label is EVENT, OK, EOSE, CLOSED, NOTICE, AUTH, COUNT, CURSOR, READ, NEG-MSG or NEG-ERR.
	Label Label
	// SubID is the subscription or query ID of any frame except OK, NOTICE and AUTH.
	SubID string
	// RawEvent is the event object in an EVENT. It aliases the input.
	RawEvent []byte
	// EventID is the ID in OK, and the id field of the event in EVENT.
	EventID nostr.ID
	// OK reports whether the relay accepted the event.
	OK bool
	// Message is the text of OK, CLOSED, NOTICE and NEG-ERR, and the challenge of AUTH.
	Message string
	// Code is the error code that ends an OK or a CLOSED under [CodesProtocol].
	Code string
	// Hint is the last known hint in an EOSE, if any.
	Hint Hint
	// Count is the number in COUNT.
	Count uint64
	// HLL holds the NIP-45 HyperLogLog registers in a COUNT, or nil if there are none.
	HLL []byte
	// Cursor is the opaque position in a CURSOR.
	Cursor string
	// Status is the JSON in a STATUS. It aliases the input.
	Status []byte
	// Negentropy is the decoded message in a NEG-MSG.
	Negentropy []byte
}

// Registers is the number of registers in a NIP-45 HyperLogLog.
const Registers = 256

// DecodeRelay decodes a relay frame (NIP-01, NIP-42, NIP-45, NIP-67). It limits only the nesting
// depth, so the caller must limit the frame size. Errors are of type *DecodeError.
func DecodeRelay(b []byte) (RelayFrame, error) {
	d := relayDecoder{frameDecoder: frameDecoder{scanner: scanner{b: b, max: DefaultLimits().depth()}}}
	if !d.decode() {
		return RelayFrame{}, d.newError(DecodeError{
			Label: d.f.Label, SubID: d.f.SubID, EventID: d.f.EventID, HaveID: d.f.HaveID,
		})
	}
	d.r.Label = d.f.Label
	d.r.SubID = d.f.SubID
	d.r.RawEvent = d.f.RawEvent
	d.r.EventID = d.f.EventID
	return d.r, nil
}

type relayDecoder struct {
	frameDecoder
	r RelayFrame
}

func (d *relayDecoder) decode() bool {
	if d.peek() != '[' {
		return d.fail("a frame must be a JSON array")
	}
	if !d.enter() || !d.relayLabel() {
		return false
	}
	var ok bool
	switch d.f.Label {
	case LabelEvent:
		ok = d.next() && d.subID() && d.next() && d.event()
	case LabelOK:
		ok = d.next() && d.hex(d.f.EventID[:], "event id") && d.next() && d.verdict() && d.next() && d.reason()
	case LabelEOSE:
		ok = d.next() && d.subID() && (d.peek() != ',' || d.next() && d.array(d.hint))
	case LabelClosed:
		ok = d.next() && d.subID() && d.next() && d.reason()
	case LabelNotice, LabelAuth:
		ok = d.next() && d.message()
	case LabelCount:
		ok = d.next() && d.subID() && d.next() && d.count()
	case LabelNegMsg:
		ok = d.next() && d.subID() && d.next() && d.negPayload(&d.r.Negentropy)
	case LabelNegErr: // may end with the relay's maximum number of events
		ok = d.next() && d.subID() && d.next() && d.message() && (d.peek() != ',' || d.next() && d.skip())
	case LabelRead:
		ok = d.next() && d.subID()
	case LabelStatus:
		ok = d.next() && d.subID() && d.next() && d.status()
	case LabelCursor:
		ok = d.next() && d.subID() && d.next() && d.cursor(&d.r.Cursor)
	default:
		d.f.Label = LabelUnknown
		return d.fail("unknown message type")
	}
	return ok && d.close()
}

func (d *relayDecoder) relayLabel() bool {
	if d.peek() != '"' {
		return d.fail("a frame must begin with its type")
	}
	t, ok := d.str()
	if ok {
		d.f.Label = labelOf(d.bytes(t))
	}
	return ok
}

func (d *relayDecoder) status() bool {
	d.peek()
	start := d.i
	ok := d.skip()
	d.r.Status = d.b[start:d.i]
	return ok
}

func (d *relayDecoder) verdict() bool {
	d.peek()
	var ok bool
	d.r.OK, ok = d.boolean()
	return ok
}

// reason consumes a message, and the code that may follow it.
func (d *relayDecoder) reason() bool {
	return d.message() && (d.peek() != ',' || d.next() && d.stringInto(&d.r.Code))
}

func (d *relayDecoder) message() bool { return d.stringInto(&d.r.Message) }

func (d *relayDecoder) stringInto(value *string) bool {
	if d.peek() != '"' {
		return d.fail("a message must be a string")
	}
	t, ok := d.str()
	if ok {
		*value = string(d.bytes(t))
	}
	return ok
}

// hint consumes an element of an EOSE's hints. It ignores unknown values.
func (d *relayDecoder) hint(int) bool {
	if d.peek() != '"' {
		return d.skip()
	}
	t, ok := d.str()
	if !ok {
		return false
	}
	if hint := Hint(d.bytes(t)); hint == HintFinish || hint == HintMore {
		d.r.Hint = hint
	}
	return true
}

// count consumes {"count":n,"hll":"…"}. It ignores other keys and a malformed hll, and rejects a
// duplicate count or hll key.
func (d *relayDecoder) count() bool {
	if d.peek() != '{' {
		return d.fail("a count must be a JSON object")
	}
	seen := false
	seenHLL := false
	ok := d.object(func(key text) bool {
		switch k := string(d.bytes(key)); {
		case k == "count" && seen, k == "hll" && seenHLL:
			return d.failAt(key.start, "COUNT response has a duplicate key")
		case k == "count":
			seen = true
			n, ok := d.int64("count", 0, math.MaxInt64)
			d.r.Count = uint64(n)
			return ok
		case k == "hll":
			seenHLL = true
			if d.peek() != '"' {
				return d.skip()
			}
			return d.registers()
		default:
			return d.skip()
		}
	})
	if ok && !seen {
		return d.fail("COUNT response has no count")
	}
	return ok
}

// registers consumes the value of the hll key.
func (d *relayDecoder) registers() bool {
	t, ok := d.str()
	if !ok || t.size != hex.EncodedLen(Registers) {
		return ok
	}
	if b, err := hex.DecodeString(string(d.bytes(t))); err == nil {
		d.r.HLL = b
	}
	return true
}
