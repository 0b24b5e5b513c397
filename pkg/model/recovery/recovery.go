// Package recovery encodes a new key's consent to replace a lost or stolen one (ADR 107).
//
// A recovery code is an event in unpadded base64url, so that any signer can make one. It has kind
// 27235, which no relay stores, and the tag ["recover", HOST]. It has no u tag, so it is not a valid
// NIP-98 token either.
package recovery

import (
	"encoding/base64"
	"errors"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

const (
	// Lifetime is how long a code is valid.
	Lifetime = 7 * 24 * time.Hour
	// maxSkew is how far the signer's clock may be ahead.
	maxSkew      = 15 * time.Minute
	maxCodeBytes = 2048
	hostTag      = "recover"
)

// ErrMalformed means that a text is not a correctly signed recovery code.
var ErrMalformed = errors.New("the recovery code is missing, incomplete or altered")

// Code is a verified recovery code.
type Code struct {
	// PubKey is the key that consented to replace another key in the community at Host. Host is
	// normalized.
	PubKey nostr.PubKey
	Host   string

	signedAt time.Time
}

// New returns key's code for the community at host.
func New(key *nostr.SecretKey, host string, now time.Time) (string, error) {
	ev := &nostr.Event{Kind: nostr.KindHTTPAuth, CreatedAt: now.Unix(), Tags: nostr.Tags{{hostTag, host}}}
	if err := ev.Sign(key); err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(ev.AppendJSON(nil)), nil
}

// Parse decodes a code and verifies its signature, or returns ErrMalformed.
func Parse(text string) (Code, error) {
	if len(text) > maxCodeBytes {
		return Code{}, ErrMalformed
	}
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return Code{}, ErrMalformed
	}
	ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
	if err != nil || ev.Kind != nostr.KindHTTPAuth || ev.Verify() != nil {
		return Code{}, ErrMalformed
	}
	host, _ := ev.Tags.First(hostTag)
	host, err = tenant.NormalizeHost(host)
	if err != nil {
		return Code{}, ErrMalformed
	}
	return Code{PubKey: ev.PubKey, Host: host, signedAt: time.Unix(ev.CreatedAt, 0)}, nil
}

// ValidAt reports whether the code is within its Lifetime.
func (c Code) ValidAt(now time.Time) bool {
	return c.signedAt.After(now.Add(-Lifetime)) && c.signedAt.Before(now.Add(maxSkew))
}
