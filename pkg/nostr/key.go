package nostr

import (
	"encoding/hex"
	"errors"
	"slices"
)

// ErrBadHex is returned for input that is not lowercase hex of the expected length.
var ErrBadHex = errors.New("not lowercase hex of the right length")

// ID is an event ID: the SHA-256 of the event's canonical form (NIP-01).
type ID [32]byte

// PubKey is an x-only public key (BIP-340). It is not checked to be on the curve until a signature
// is verified.
type PubKey [32]byte

// Sig is a BIP-340 signature.
type Sig [64]byte

// ParseID parses exactly 64 lowercase hex digits or returns ErrBadHex.
func ParseID(s string) (ID, error) {
	var id ID
	return id, ParseHex(id[:], s)
}

// ParsePubKey parses exactly 64 lowercase hex digits or returns ErrBadHex.
func ParsePubKey(s string) (PubKey, error) {
	var p PubKey
	return p, ParseHex(p[:], s)
}

// ParseSig parses exactly 128 lowercase hex digits or returns ErrBadHex.
func ParseSig(s string) (Sig, error) {
	var sig Sig
	return sig, ParseHex(sig[:], s)
}

// String returns 64 lowercase hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// IsZero reports whether id is the zero value.
func (id ID) IsZero() bool { return id == ID{} }

// String returns 64 lowercase hexadecimal digits.
func (p PubKey) String() string { return hex.EncodeToString(p[:]) }

// IsZero reports whether p is the zero value.
func (p PubKey) IsZero() bool { return p == PubKey{} }

// String returns 128 lowercase hexadecimal digits.
func (s Sig) String() string { return hex.EncodeToString(s[:]) }

// MarshalText returns 64 lowercase hexadecimal digits.
func (id ID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText parses exactly 64 lowercase hex digits or returns ErrBadHex.
func (id *ID) UnmarshalText(b []byte) error { return ParseHex(id[:], b) }

// MarshalText returns 64 lowercase hexadecimal digits.
func (p PubKey) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, p[:]), nil }

// UnmarshalText parses exactly 64 lowercase hex digits or returns ErrBadHex.
func (p *PubKey) UnmarshalText(b []byte) error { return ParseHex(p[:], b) }

// MarshalText returns 128 lowercase hexadecimal digits.
func (s Sig) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, s[:]), nil }

// UnmarshalText parses exactly 128 lowercase hex digits or returns ErrBadHex.
func (s *Sig) UnmarshalText(b []byte) error { return ParseHex(s[:], b) }

// unhex maps lowercase hex digits to their values and all other bytes to 0xff. encoding/hex is not
// used because it accepts uppercase digits, which NIP-01 forbids.
var unhex = func() (t [256]byte) {
	for i := range t {
		t[i] = 0xff
	}
	for i := range 16 {
		t["0123456789abcdef"[i]] = byte(i)
	}
	return t
}()

// ParseHex decodes exactly 2*len(dst) lowercase hex digits into dst or returns ErrBadHex. It never
// leaves a partially decoded value in dst.
func ParseHex[T string | []byte](dst []byte, s T) error {
	if len(s) != 2*len(dst) {
		return ErrBadHex
	}
	var bad byte
	for i := range dst {
		hi := unhex[s[2*i]]
		lo := unhex[s[2*i+1]]
		bad |= hi | lo
		dst[i] = hi<<4 | lo&0x0f
	}
	if bad&0xf0 != 0 {
		clear(dst)
		return ErrBadHex
	}
	return nil
}

// ByteSlices copies keys or IDs into the form of a bytea[] parameter or a repeated bytes field. The
// result is never nil, so an empty list becomes an empty array and not NULL.
func ByteSlices[T ~[32]byte](values []T) [][]byte {
	values = slices.Clone(values)
	list := make([][]byte, len(values))
	for i := range values {
		list[i] = values[i][:]
	}
	return list
}
