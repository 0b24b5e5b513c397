package wire

import (
	"bytes"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Salvager extracts the event ID from a malformed or oversized frame, so that the relay can still
// respond with an OK. It looks for an "id" key with 64 lowercase hex digits at the top level of the
// first object.
//
// It reads the frame in chunks, uses constant memory, and tolerates bad escapes, invalid UTF-8 and
// truncation. The zero value is ready to use.
type Salvager struct {
	id    nostr.ID
	found bool
	ended bool // no more input is needed

	depth      int // nesting depth; 0 until the first object starts
	isKey      bool
	afterIDKey bool // the last key was "id"
	quoted     bool // inside a string
	escaped    bool // the previous byte started an escape sequence
	overflow   bool // the current string does not fit in text
	text       [2 * len(nostr.ID{})]byte
	size       int
}

// ID returns the event ID and reports whether it has been found.
func (s *Salvager) ID() (id nostr.ID, ok bool) { return s.id, s.found }

// Feed scans the next chunk. It returns true once the ID is found or the object is complete.
func (s *Salvager) Feed(b []byte) (done bool) {
	for i := 0; i < len(b) && !s.ended; {
		switch {
		case s.quoted:
			i += s.scanString(b[i:])
		case s.depth == 0:
			start := bytes.IndexByte(b[i:], '{')
			if start < 0 {
				return false
			}
			s.depth = 1
			s.isKey = true
			i += start + 1
		default:
			s.scanStructure(b[i])
			i++
		}
	}
	return s.ended
}

// scanStructure handles a byte outside a string.
func (s *Salvager) scanStructure(c byte) {
	switch c {
	case '{', '[':
		s.depth++
		s.isKey = false
		s.afterIDKey = false
	case '}', ']':
		s.depth--
		s.ended = s.depth == 0
		s.afterIDKey = false
	case ',':
		s.isKey = s.depth == 1
		s.afterIDKey = false
	case ':':
		s.isKey = false
	case '"':
		s.quoted = true
		s.overflow = false
		s.size = 0
	}
}

// scanString consumes b through the closing quote of the current string, or to the end of b. It
// returns the number of bytes consumed.
func (s *Salvager) scanString(b []byte) (n int) {
	for n < len(b) {
		c := b[n]
		switch {
		case s.escaped:
			s.escaped = false
		case c == '\\':
			s.escaped = true
		case c == '"':
			s.quoted = false
			s.endString()
			return n + 1
		}
		if s.size < len(s.text) {
			s.text[s.size] = c
			s.size++
		} else {
			s.overflow = true
		}
		n++
	}
	return n
}

// endString handles a completed key or value.
func (s *Salvager) endString() {
	if s.depth != 1 {
		return
	}
	text := s.text[:s.size]
	if !s.isKey && s.afterIDKey && !s.overflow && nostr.ParseHex(s.id[:], text) == nil {
		s.found = true
		s.ended = true
		return
	}
	s.afterIDKey = s.isKey && !s.overflow && string(text) == "id"
}
