package wire

import (
	"encoding/binary"
	"unicode/utf8"
)

// text locates a scanned string. b[start:end] is the content between the quotes, and size is its
// unescaped length in bytes.
type text struct {
	start, end, size int
	escaped          bool
}

// str consumes the string that starts at the current position and validates its escapes and UTF-8.
func (s *scanner) str() (text, bool) {
	s.i++
	t := text{start: s.i}
	saved := 0 // bytes removed by unescaping
	for {
		s.i = skipPlain(s.b, s.i)
		if s.i >= len(s.b) {
			return t, s.fail("unterminated string")
		}
		switch c := s.b[s.i]; {
		case c == '"':
			t.end = s.i
			t.size = t.end - t.start - saved
			s.i++
			return t, true
		case c == '\\':
			n, size := measureEscape(s.b[s.i:])
			if n == 0 {
				return t, s.fail("malformed escape or unpaired surrogate in a string")
			}
			t.escaped = true
			saved += n - size
			s.i += n
		case c < 0x20:
			return t, s.fail("unescaped control character in a string")
		default:
			r, n := utf8.DecodeRune(s.b[s.i:])
			if r == utf8.RuneError && n == 1 {
				return t, s.fail("text is not valid UTF-8")
			}
			s.i += n
		}
	}
}

// skipPlain returns the index of the first quote, backslash, control byte or non-ASCII byte at or
// after i.
//
// It tests eight bytes at a time: each subtraction sets a byte's high bit if that byte underflows.
// A borrow can spill into higher bytes, so the second loop finds the exact position.
func skipPlain(b []byte, i int) int {
	const (
		ones  = 0x0101010101010101
		highs = 0x8080808080808080
	)
	for len(b)-i >= 8 {
		w := binary.LittleEndian.Uint64(b[i:])
		quote := w ^ ones*'"'
		slash := w ^ ones*'\\'
		if ((w-ones*0x20)|(quote-ones)|(slash-ones)|w)&highs != 0 {
			break
		}
		i += 8
	}
	for i < len(b) && b[i] >= 0x20 && b[i] < utf8.RuneSelf && b[i] != '"' && b[i] != '\\' {
		i++
	}
	return i
}

// measureEscape returns the encoded length n and decoded size of the escape sequence at the start
// of b. n is 0 for a malformed escape or an unpaired surrogate.
func measureEscape(b []byte) (n, size int) {
	if len(b) < 2 {
		return 0, 0
	}
	if b[1] != 'u' {
		if shortEscape(b[1]) == 0 {
			return 0, 0
		}
		return 2, 1
	}
	r, n := unicodeEscape(b)
	if n == 0 {
		return 0, 0
	}
	return n, utf8.RuneLen(r)
}

// shortEscape returns the byte represented by a backslash followed by c, or 0 if that is invalid.
func shortEscape(c byte) byte {
	switch c {
	case '"', '\\', '/':
		return c
	case 'b':
		return '\b'
	case 'f':
		return '\f'
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	default:
		return 0
	}
}

// unicodeEscape decodes \uXXXX or a surrogate pair and returns the number of bytes consumed. n is 0
// for a malformed escape or an unpaired surrogate.
func unicodeEscape(b []byte) (r rune, n int) {
	hi, ok := hex4(b)
	if !ok {
		return 0, 0
	}
	if hi < 0xd800 || hi > 0xdfff {
		return hi, 6
	}
	if hi > 0xdbff {
		return 0, 0
	}
	lo, ok := hex4(b[6:])
	if !ok || lo < 0xdc00 || lo > 0xdfff {
		return 0, 0
	}
	return 0x10000 + (hi-0xd800)<<10 + (lo - 0xdc00), 12
}

// hex4 decodes a single \uXXXX escape. The digits are case-insensitive.
func hex4(b []byte) (rune, bool) {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	var r rune
	for _, c := range b[2:6] {
		r <<= 4
		switch {
		case c-'0' <= 9:
			r |= rune(c - '0')
		case c|0x20 >= 'a' && c|0x20 <= 'f':
			r |= rune(c|0x20-'a') + 10
		default:
			return 0, false
		}
	}
	return r, true
}

// bytes returns the unescaped string. The result aliases the input if the string has no escapes.
func (s *scanner) bytes(t text) []byte {
	if !t.escaped {
		return s.b[t.start:t.end]
	}
	return unescape(make([]byte, 0, t.size), s.b[t.start:t.end])
}

// unescape appends the unescaped form of b, which must have been validated by str.
func unescape(dst, b []byte) []byte {
	for i := 0; i < len(b); {
		if b[i] != '\\' {
			start := i
			for i < len(b) && b[i] != '\\' {
				i++
			}
			dst = append(dst, b[start:i]...)
			continue
		}
		if b[i+1] != 'u' {
			dst = append(dst, shortEscape(b[i+1]))
			i += 2
			continue
		}
		r, n := unicodeEscape(b[i:])
		dst = utf8.AppendRune(dst, r)
		i += n
	}
	return dst
}
