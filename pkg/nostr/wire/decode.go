package wire

import (
	"fmt"
	"math"
	"strconv"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Decode decodes a client frame (NIP-01, NIP-42, NIP-45). For an event, it only checks the JSON
// syntax and extracts the ID; use DecodeEvent to decode the rest. Frame.RawEvent and RawUpdate alias
// b, and all other fields are copies. Errors are of type *DecodeError.
func Decode(b []byte, l Limits) (Frame, error) {
	d := frameDecoder{scanner: scanner{b: b, max: l.depth()}, limits: l}
	if !d.decode() {
		return Frame{}, d.newError(DecodeError{
			Label: d.f.Label, SubID: d.f.SubID, EventID: d.f.EventID, HaveID: d.f.HaveID,
			Unsupported: d.unsupported,
		})
	}
	return d.f, nil
}

// frameDecoder decodes one frame into f. On failure, f holds the fields decoded so far.
type frameDecoder struct {
	scanner
	limits      Limits
	f           Frame
	unsupported bool
}

func (d *frameDecoder) decode() bool {
	tooLarge := exceeds(len(d.b), d.limits.Frame)
	if d.peek() != '[' {
		return d.fail("a frame must be a JSON array")
	}
	if !d.enter() || !d.label() {
		return false
	}
	switch d.f.Label {
	case LabelEvent, LabelAuth:
		// newError recovers the event ID from an oversized frame.
		if tooLarge {
			return d.tooLarge()
		}
		return d.next() && d.event() && d.close()
	case LabelReq, LabelCount, LabelClose:
		if !d.next() || !d.subID() {
			return false
		}
		if tooLarge {
			return d.tooLarge()
		}
		return (d.f.Label == LabelClose || d.filters()) && d.close()
	case LabelNegOpen, LabelNegMsg, LabelNegClose:
		return d.next() && d.subID() && (!tooLarge || d.tooLarge()) && d.negArguments() && d.close()
	case LabelRead:
		return d.next() && d.subID() && (!tooLarge || d.tooLarge()) && d.next() && d.readUpdate() && d.close()
	default:
		if tooLarge {
			return d.tooLarge()
		}
		d.f.Label = LabelUnknown
		return d.fail("unknown message type")
	}
}

func (d *frameDecoder) tooLarge() bool {
	return d.fail(fmt.Sprintf("frame is larger than %d bytes", d.limits.Frame))
}

// maxLabel is the size of the longest label a client may send.
const maxLabel = len("NEG-CLOSE")

func (d *frameDecoder) label() bool {
	if d.peek() != '"' {
		return d.fail("a frame must begin with its type")
	}
	t, ok := d.str()
	if !ok {
		return false
	}
	if t.size <= maxLabel {
		d.f.Label = labelOf(d.bytes(t))
	}
	return true
}

// next consumes the comma before an element.
func (d *frameDecoder) next() bool {
	if d.peek() == ']' {
		return d.fail(d.f.Label.String() + " is too short")
	}
	return d.expect(',')
}

// close consumes the end of the frame.
func (d *frameDecoder) close() bool {
	if d.peek() == ',' {
		return d.fail(d.f.Label.String() + " is too long")
	}
	if !d.expect(']') {
		return false
	}
	return d.end()
}

func (d *frameDecoder) subID() bool {
	if d.peek() != '"' {
		return d.fail("a subscription id must be a string")
	}
	t, ok := d.str()
	switch {
	case !ok:
		return false
	case t.size == 0:
		return d.failAt(t.start, "a subscription id must not be empty")
	case exceeds(t.size, d.limits.SubID):
		return d.failAt(t.start, fmt.Sprintf("a subscription id must not be longer than %d bytes", d.limits.SubID))
	}
	d.f.SubID = string(d.bytes(t))
	return true
}

// event consumes an event object, checking only its syntax and ID.
func (d *frameDecoder) event() bool {
	if d.peek() != '{' {
		return d.fail("event must be a JSON object")
	}
	start := d.i
	seen := 0
	ok := d.object(func(key text) bool {
		field := eventField(d.bytes(key))
		if seen&field != 0 {
			return d.failAt(key.start, "event has a duplicate field")
		}
		seen |= field
		if field == fieldID {
			d.f.HaveID = d.hex(d.f.EventID[:], "id")
			return d.f.HaveID
		}
		return d.skip()
	})
	if !ok {
		return false
	}
	if !d.f.HaveID {
		return d.fail("event has no id")
	}
	d.f.RawEvent = d.b[start:d.i:d.i]
	return true
}

func (d *frameDecoder) filters() bool {
	unsupported := ""
	for d.peek() == ',' || len(d.f.Filters) == 0 {
		if !d.next() {
			return false
		}
		if exceeds(len(d.f.Filters)+1, d.limits.Filters) {
			return d.fail(fmt.Sprintf("%s has more than %d filters", d.f.Label, d.limits.Filters))
		}
		f := filterDecoder{scanner: &d.scanner, limits: d.limits}
		f.allowCursor = d.f.Label == LabelReq && len(d.f.Filters) == 0
		if !f.decode() {
			return false
		}
		if f.resume != nil {
			d.f.Cursor = f.resume
		}
		d.f.Status = d.f.Status || f.status
		if f.unsupported != "" {
			unsupported = f.unsupported
		}
		d.f.Filters = append(d.f.Filters, f.f)
	}
	// Syntax errors take precedence over unknown keys, so finish parsing first.
	if unsupported != "" {
		if !d.close() {
			return false
		}
		d.unsupported = true
		return d.fail(unsupported)
	}
	return true
}

// DecodeFilter decodes a single filter object with the same rules as in a REQ. Errors are of type
// *DecodeError, with Unsupported set if the only problem is an unknown key.
func DecodeFilter(b []byte, l Limits) (nostr.Filter, error) {
	// Start at depth 1 to account for the array that encloses a filter in a frame.
	s := scanner{b: b, depth: 1, max: l.depth()}
	f := filterDecoder{scanner: &s, limits: l}
	switch {
	case exceeds(len(b), l.Frame):
		s.fail(fmt.Sprintf("filter is larger than %d bytes", l.Frame))
	case !f.decode() || !s.end():
	case f.unsupported != "":
		s.fail(f.unsupported)
		return nostr.Filter{}, s.newError(DecodeError{Unsupported: true})
	default:
		return f.f, nil
	}
	return nostr.Filter{}, s.newError(DecodeError{})
}

// DecodeFilters decodes an array of 1 to l.Filters filters with the same rules as in a REQ. Errors
// are of type *DecodeError.
func DecodeFilters(b []byte, l Limits) ([]nostr.Filter, error) {
	s := scanner{b: b, max: l.depth()}
	var filters []nostr.Filter
	unsupported := ""
	ok := !exceeds(len(b), l.Frame) || s.fail(fmt.Sprintf("filters are larger than %d bytes", l.Frame))
	if ok && s.peek() != '[' {
		ok = s.fail("filters must be a JSON array")
	}
	ok = ok && s.array(func(i int) bool {
		if exceeds(i+1, l.Filters) {
			return s.fail(fmt.Sprintf("more than %d filters", l.Filters))
		}
		f := filterDecoder{scanner: &s, limits: l}
		if !f.decode() {
			return false
		}
		if f.unsupported != "" {
			unsupported = f.unsupported
		}
		filters = append(filters, f.f)
		return true
	}) && s.end()
	switch {
	case !ok:
	case len(filters) == 0:
		s.fail("at least one filter is required")
	case unsupported != "":
		s.fail(unsupported)
		return nil, s.newError(DecodeError{Unsupported: true})
	default:
		return filters, nil
	}
	return nil, s.newError(DecodeError{})
}

// filterDecoder decodes one filter. An unknown key sets unsupported but does not stop decoding.
type filterDecoder struct {
	*scanner
	limits      Limits
	f           nostr.Filter
	seen        uint64 // bit set of the keys decoded so far
	unsupported string
	allowCursor bool
	resume      *string // value of the cursor key
	status      bool    // value of the status key, which is allowed where a cursor is

	seenMentions, seenStatus bool // seen has no bits left
}

// Bits in filterDecoder.seen. The low 52 bits are for tag letters.
const (
	seenIDs = 1 << (52 + iota)
	seenAuthors
	seenKinds
	seenSince
	seenUntil
	seenLimit
	seenSearch
	seenBeforeID
	seenGraph
	seenCursor
	seenConsistency
	seenBuzzChannel
)

func (d *filterDecoder) decode() bool {
	if d.peek() != '{' {
		return d.fail("a filter must be a JSON object")
	}
	switch {
	case !d.object(d.member):
		return false
	case d.f.BeforeID != nil && (d.f.Until == nil || d.f.Search != ""):
		return d.fail("before_id requires until and cannot be combined with search")
	case d.f.Graph != nil && d.seen&^(seenLimit|seenConsistency) != seenGraph:
		return d.fail("_graph can be combined only with limit")
	}
	return true
}

func (d *filterDecoder) member(key text) bool {
	switch k := d.bytes(key); string(k) {
	case "ids":
		return d.markSeen(key, seenIDs) && d.ids()
	case "authors":
		return d.markSeen(key, seenAuthors) && d.authors()
	case "kinds":
		return d.markSeen(key, seenKinds) && d.kinds()
	case "since":
		return d.markSeen(key, seenSince) && d.time("since", &d.f.Since)
	case "until":
		return d.markSeen(key, seenUntil) && d.time("until", &d.f.Until)
	case "before_id":
		d.f.BeforeID = new(nostr.ID)
		return d.markSeen(key, seenBeforeID) && d.hex(d.f.BeforeID[:], "before_id")
	case "limit":
		return d.markSeen(key, seenLimit) && d.limit()
	case "_graph":
		return d.markSeen(key, seenGraph) && d.graph()
	case "search":
		return d.markSeen(key, seenSearch) && d.search()
	case "mentions":
		return d.flag(key, &d.seenMentions, &d.f.Mentions)
	case "consistency":
		return d.markSeen(key, seenConsistency) && d.consistency()
	default:
		if d.allowCursor && string(k) == "cursor" {
			d.resume = new(string)
			return d.markSeen(key, seenCursor) && d.cursor(d.resume)
		}
		if d.allowCursor && string(k) == "status" {
			return d.flag(key, &d.seenStatus, &d.status)
		}
		if len(k) > 1 && k[0] == '#' {
			if code, ok := nostr.TagCode(string(k[1:])); ok {
				return d.markSeen(key, tagBit(code)) && d.tag(code)
			}
		}
		if d.unsupported == "" {
			d.unsupported = "filter contains unknown elements: " + quoteKey(k) // the prefix is from NIP-01
		}
		return d.skip()
	}
}

// maxQuotedKey is the number of bytes of a key that an error repeats.
const maxQuotedKey = 32

func quoteKey(key []byte) string {
	return strconv.QuoteToASCII(string(key[:min(len(key), maxQuotedKey)]))
}

// consistency consumes the hint with which Buzz's clients ask to see all earlier writes. Every read
// does, so the value has no effect.
func (d *filterDecoder) consistency() bool {
	if d.peek() != '"' {
		return d.fail("consistency must be a string")
	}
	return d.skip()
}

// flag consumes the Boolean value of key.
func (d *filterDecoder) flag(key text, seen, value *bool) (ok bool) {
	if *seen {
		return d.failAt(key.start, "filter has a duplicate key: "+quoteKey(d.bytes(key)))
	}
	*seen = true
	if c := d.peek(); c != 't' && c != 'f' {
		return d.fail(quoteKey(d.bytes(key)) + " must be true or false")
	}
	*value, ok = d.boolean()
	return ok
}

func tagBit(c byte) uint64 {
	if c == nostr.BuzzChannelCode {
		return seenBuzzChannel
	}
	if c >= 'a' {
		return 1 << (26 + c - 'a')
	}
	return 1 << (c - 'A')
}

func (d *filterDecoder) markSeen(key text, bit uint64) bool {
	if d.seen&bit != 0 {
		return d.failAt(key.start, "filter has a duplicate key: "+quoteKey(d.bytes(key)))
	}
	d.seen |= bit
	return true
}

// list consumes an array of at most ListValues elements.
func (d *filterDecoder) list(name string, element func() bool) bool {
	if d.peek() != '[' {
		return d.fail(name + " must be an array")
	}
	n := 0
	ok := d.array(func(int) bool {
		n++
		if exceeds(n, d.limits.ListValues) {
			return d.fail(fmt.Sprintf("%s has more than %d values", name, d.limits.ListValues))
		}
		return element()
	})
	if ok && n == 0 {
		d.f.MatchesNothing = true
	}
	return ok
}

func (d *filterDecoder) ids() bool {
	return d.list("ids", func() bool {
		d.f.IDs = append(d.f.IDs, nostr.ID{})
		return d.hex(d.f.IDs[len(d.f.IDs)-1][:], "element of ids")
	})
}

func (d *filterDecoder) authors() bool {
	return d.list("authors", func() bool {
		d.f.Authors = append(d.f.Authors, nostr.PubKey{})
		return d.hex(d.f.Authors[len(d.f.Authors)-1][:], "element of authors")
	})
}

func (d *filterDecoder) kinds() bool {
	return d.list("kinds", func() bool {
		k, ok := d.int64("element of kinds", 0, math.MaxUint16)
		d.f.Kinds = append(d.f.Kinds, nostr.Kind(k))
		return ok
	})
}

// tag consumes the values of a tag condition. It accepts any string, even though NIP-01 specifies
// hex values for #e and #p.
func (d *filterDecoder) tag(code byte) bool {
	c := nostr.TagCondition{Name: code}
	name := "#" + nostr.TagName(code)
	ok := d.list(name, func() bool {
		if d.peek() != '"' {
			return d.fail("element of " + name + " must be a string")
		}
		t, ok := d.str()
		if ok {
			c.Values = append(c.Values, string(d.bytes(t)))
		}
		return ok
	})
	if len(c.Values) > 0 {
		d.f.Tags = append(d.f.Tags, c)
	}
	return ok
}

func (d *filterDecoder) time(name string, dst **int64) bool {
	at, ok := d.int64(name, math.MinInt64, math.MaxInt64)
	*dst = &at
	return ok
}

func (d *filterDecoder) limit() bool {
	n, ok := d.int64("limit", 0, math.MaxInt64)
	limit := int(min(n, math.MaxInt32))
	d.f.Limit = &limit
	return ok
}

func (d *filterDecoder) search() bool {
	if d.peek() != '"' {
		return d.fail("search must be a string")
	}
	t, ok := d.str()
	if !ok {
		return false
	}
	if exceeds(t.size, d.limits.Search) {
		return d.failAt(t.start, fmt.Sprintf("search is longer than %d bytes", d.limits.Search))
	}
	d.f.Search = string(d.bytes(t))
	return true
}
