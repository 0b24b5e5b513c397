package wire

import (
	"bytes"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Salvager looks for the id of an event in a frame that is not valid, or too large to be kept,
// which it is given in pieces: for a key "id" directly in the frame's first object with a value of
// 64 lower-case hexadecimal digits. It only tracks strings and nesting, so bad escapes, bad UTF-8,
// limits and a missing end do not stop it, and it takes the same memory whatever the frame's size.
// The zero Salvager is at the beginning of a frame.
type Salvager struct {
	id    nostr.ID
	found bool
	ended bool // nothing that follows matters

	depth   int // of the first object and what is in it; 0 before it
	isKey   bool
	isName  bool // the last key was "id"
	quoted  bool // within a string
	escaped bool // the last byte of it is a backslash that escapes the next
	long    bool // the string is longer than text
	text    [2 * len(nostr.ID{})]byte
	size    int
}

// ID returns the id once it was found.
func (s *Salvager) ID() (id nostr.ID, ok bool) { return s.id, s.found }

// Feed takes the next piece and reports whether it needs no other: the id was found, or the object
// has ended without one.
func (s *Salvager) Feed(b []byte) (done bool) {
	for i := 0; i < len(b) && !s.ended; {
		switch {
		case s.quoted:
			i += s.string(b[i:])
		case s.depth == 0:
			start := bytes.IndexByte(b[i:], '{')
			if start < 0 {
				return false
			}
			s.depth, s.isKey = 1, true
			i += start + 1
		default:
			s.structure(b[i])
			i++
		}
	}
	return s.ended
}

// structure takes a byte outside strings.
func (s *Salvager) structure(c byte) {
	switch c {
	case '{', '[':
		s.depth++
		s.isKey, s.isName = false, false
	case '}', ']':
		s.depth--
		s.ended = s.depth == 0
		s.isName = false
	case ',':
		s.isKey, s.isName = s.depth == 1, false
	case ':':
		s.isKey = false
	case '"':
		s.quoted, s.long, s.size = true, false, 0
	}
}

// string takes what of b belongs to the string that has begun, its closing quote included, and says
// how much that is.
func (s *Salvager) string(b []byte) (taken int) {
	for taken < len(b) {
		c := b[taken]
		switch {
		case s.escaped:
			s.escaped = false
		case c == '\\':
			s.escaped = true
		case c == '"':
			s.quoted = false
			s.value()
			return taken + 1
		}
		if s.size < len(s.text) {
			s.text[s.size] = c
			s.size++
		} else {
			s.long = true
		}
		taken++
	}
	return taken
}

// value takes a string that has ended.
func (s *Salvager) value() {
	if s.depth != 1 {
		return
	}
	text := s.text[:s.size]
	if !s.isKey && s.isName && !s.long && nostr.ParseHex(s.id[:], text) == nil {
		s.found, s.ended = true, true
		return
	}
	s.isName = s.isKey && !s.long && string(text) == "id"
}
