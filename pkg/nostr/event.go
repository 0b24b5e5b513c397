package nostr

import (
	"encoding/hex"
	"log/slog"
	"strconv"
)

// Event is a Nostr event (NIP-01). CreatedAt is in Unix seconds and may be negative. ID is the hash
// of all other fields except Sig, and Sig is the signature of ID.
type Event struct {
	ID        ID
	PubKey    PubKey
	CreatedAt int64
	Kind      Kind
	Tags      Tags
	Content   string
	Sig       Sig
}

// DTag returns the value of the first d tag, or "" if there is none. It identifies an addressable
// event (NIP-01).
func (e *Event) DTag() string {
	d, _ := e.Tags.First("d")
	return d
}

// Channel returns the value of the first h tag (NIP-29) and reports whether the tag is present. The
// value is not validated; see ValidChannelID.
func (e *Event) Channel() (string, bool) { return e.Tags.First("h") }

// Expiration returns the NIP-40 expiration time in Unix seconds. It returns false if there is no
// expiration tag or the first such tag is not a decimal int64.
func (e *Event) Expiration() (int64, bool) {
	v, ok := e.Tags.First("expiration")
	if !ok || v == "" || v[0] == '+' {
		return 0, false
	}
	at, err := strconv.ParseInt(v, 10, 64)
	return at, err == nil
}

// LogValue implements slog.LogValuer. It logs the kind and the first 8 hex digits of the ID and
// public key, but never the content or tags.
func (e *Event) LogValue() slog.Value {
	if e == nil {
		return slog.StringValue("none")
	}
	return slog.GroupValue(
		slog.String("id", hex.EncodeToString(e.ID[:4])),
		slog.Int("kind", int(e.Kind)),
		slog.String("pubkey", hex.EncodeToString(e.PubKey[:4])),
	)
}
