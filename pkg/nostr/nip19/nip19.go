package nip19

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxText is the maximum length of an identifier in characters, as suggested by NIP-19.
const maxText = 5000

var (
	// ErrText is returned for a malformed or unsupported identifier.
	ErrText = errors.New("not an npub, note, nprofile, nevent or naddr")
	// ErrPubKey is returned for input that does not identify a public key.
	ErrPubKey = errors.New("not a public key: expected 64 hex digits, npub or nprofile")
	// ErrSecretKey is returned for input that is not a valid secret key.
	ErrSecretKey = errors.New("not a secret key: expected 64 lowercase hex digits or an nsec")
	// ErrRef is returned for a Ref that cannot be encoded.
	ErrRef = errors.New("too long for NIP-19, or of unknown type")
)

// Type is the bech32 prefix of an identifier.
type Type string

// Supported types. nsec and the deprecated nrelay are omitted.
const (
	PubKey  Type = "npub"
	Note    Type = "note"
	Profile Type = "nprofile"
	Event   Type = "nevent"
	Address Type = "naddr"
)

// Ref is a decoded identifier. Type determines which fields are set.
type Ref struct {
	Type Type
	// PubKey is the user's key for the PubKey and Profile types. It is the author for Address, and for
	// Event if HasAuthor is set.
	PubKey    nostr.PubKey
	HasAuthor bool
	// ID is set for Note and Event.
	ID nostr.ID
	// Kind is set for Address, and for Event if HasKind is set.
	Kind    nostr.Kind
	HasKind bool
	// Identifier is the d tag of an Address, at most 255 bytes.
	Identifier string
	// Relays holds relay hints for Profile, Event and Address, each at most 255 bytes. They are not
	// validated as URLs.
	Relays []string
}

// TLV entry types.
const (
	tlvSpecial = iota
	tlvRelay
	tlvAuthor
	tlvKind
)

// ParsePubKey parses a public key given as 64 case-insensitive hex digits, an npub or an nprofile.
// It returns ErrPubKey for any other input.
func ParsePubKey(text string) (nostr.PubKey, error) {
	if key, err := nostr.ParsePubKey(strings.ToLower(text)); err == nil {
		return key, nil
	}
	ref, err := Decode(text)
	if err != nil || (ref.Type != PubKey && ref.Type != Profile) {
		return nostr.PubKey{}, ErrPubKey
	}
	return ref.PubKey, nil
}

// ParseSecretKey parses a secret key given as 64 lowercase hex digits or an nsec. It returns
// ErrSecretKey for any other input.
func ParseSecretKey(text string) (*nostr.SecretKey, error) {
	if prefix, data, ok := decodeBech32(text); ok && prefix == "nsec" {
		text = hex.EncodeToString(data)
	}
	key, err := nostr.ParseSecretKey(text)
	if err != nil {
		return nil, ErrSecretKey
	}
	return key, nil
}

// Decode parses an identifier of at most 5,000 characters or returns ErrText. Unknown TLV entries
// are skipped. Duplicate entries other than relays are rejected, because implementations disagree
// on which one wins.
func Decode(text string) (Ref, error) {
	if len(text) > maxText {
		return Ref{}, ErrText
	}
	prefix, data, ok := decodeBech32(text)
	if !ok {
		return Ref{}, ErrText
	}
	ref := Ref{Type: Type(prefix)}
	switch ref.Type {
	case PubKey:
		ok = copyExact(ref.PubKey[:], data)
	case Note:
		ok = copyExact(ref.ID[:], data)
	case Profile, Event, Address:
		ok = ref.parseEntries(data)
	default:
		ok = false
	}
	if !ok {
		return Ref{}, ErrText
	}
	return ref, nil
}

// parseEntries parses the TLV list of a Profile, Event or Address.
func (r *Ref) parseEntries(data []byte) bool {
	var seen [tlvKind + 1]bool
	for len(data) > 0 {
		if len(data) < 2 || len(data)-2 < int(data[1]) {
			return false
		}
		kind := data[0]
		value := data[2 : 2+int(data[1])]
		data = data[2+len(value):]
		if kind > tlvKind {
			continue
		}
		if seen[kind] && kind != tlvRelay {
			return false
		}
		seen[kind] = true
		if !r.parseEntry(kind, value) {
			return false
		}
	}
	return seen[tlvSpecial] && (r.Type != Address || seen[tlvAuthor] && seen[tlvKind])
}

func (r *Ref) parseEntry(kind byte, value []byte) bool {
	switch {
	case kind == tlvRelay:
		r.Relays = append(r.Relays, string(value))
		return utf8.Valid(value)
	case kind == tlvSpecial && r.Type == Profile:
		return copyExact(r.PubKey[:], value)
	case kind == tlvSpecial && r.Type == Event:
		return copyExact(r.ID[:], value)
	case kind == tlvSpecial:
		r.Identifier = string(value)
		return utf8.Valid(value)
	case r.Type == Profile:
		return true // author and kind do not apply to profiles
	case kind == tlvAuthor:
		r.HasAuthor = true
		return copyExact(r.PubKey[:], value)
	default:
		if len(value) != 4 {
			return false
		}
		n := binary.BigEndian.Uint32(value)
		r.Kind = nostr.Kind(n)
		r.HasKind = true
		return n <= math.MaxUint16
	}
}

// Encode returns the lowercase identifier. It returns ErrRef if the type is unknown, a field
// exceeds 255 bytes, or the result exceeds 5,000 characters.
func (r Ref) Encode() (string, error) {
	var data []byte
	ok := true
	add := func(kind byte, value []byte) {
		ok = ok && len(value) <= math.MaxUint8
		data = append(append(data, kind, byte(len(value))), value...)
	}
	switch r.Type {
	case PubKey:
		data = r.PubKey[:]
	case Note:
		data = r.ID[:]
	case Profile:
		add(tlvSpecial, r.PubKey[:])
	case Event:
		add(tlvSpecial, r.ID[:])
	case Address:
		add(tlvSpecial, []byte(r.Identifier))
	default:
		return "", ErrRef
	}
	if r.Type == Profile || r.Type == Event || r.Type == Address {
		for _, relay := range r.Relays {
			add(tlvRelay, []byte(relay))
		}
	}
	if r.Type == Address || r.Type == Event && r.HasAuthor {
		add(tlvAuthor, r.PubKey[:])
	}
	if r.Type == Address || r.Type == Event && r.HasKind {
		add(tlvKind, binary.BigEndian.AppendUint32(nil, uint32(r.Kind)))
	}
	text := encodeBech32(string(r.Type), data)
	if !ok || len(text) > maxText {
		return "", ErrRef
	}
	return text, nil
}

// copyExact copies data to dst and reports whether their lengths are equal.
func copyExact(dst, data []byte) bool { return copy(dst, data) == len(data) && len(data) == len(dst) }
