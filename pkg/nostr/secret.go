package nostr

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"
)

// ErrBadSecret is returned for an invalid secret key. It never includes the input.
var ErrBadSecret = errors.New("not a secret key: expected 64 lowercase hex digits in the secp256k1 range")

// SecretKey is a signing key. It formats, logs and marshals as "redacted"; only Hex reveals it. The
// zero value is invalid. A SecretKey is safe for concurrent use.
type SecretKey struct {
	key *btcec.PrivateKey
	pub PubKey
}

// GenerateSecretKey returns a new key from the system's random source.
func GenerateSecretKey() (*SecretKey, error) {
	key, err := btcec.NewPrivateKey()
	if err != nil {
		return nil, fmt.Errorf("generate secret key: %w", err)
	}
	return newSecretKey(key), nil
}

// ParseSecretKey parses 64 lowercase hex digits or returns ErrBadSecret.
func ParseSecretKey(s string) (*SecretKey, error) {
	var raw [32]byte
	defer clear(raw[:])
	if ParseHex(raw[:], s) != nil {
		return nil, ErrBadSecret
	}
	var scalar btcec.ModNScalar
	if scalar.SetBytes(&raw) != 0 || scalar.IsZero() {
		return nil, ErrBadSecret
	}
	return newSecretKey(btcec.PrivKeyFromScalar(&scalar)), nil
}

func newSecretKey(key *btcec.PrivateKey) *SecretKey {
	k := &SecretKey{key: key}
	copy(k.pub[:], schnorr.SerializePubKey(key.PubKey()))
	return k
}

// PubKey returns the corresponding public key.
func (k SecretKey) PubKey() PubKey { return k.pub }

// Hex returns the secret key as 64 lowercase hex digits.
func (k SecretKey) Hex() string { return hex.EncodeToString(k.key.Serialize()) }

// String returns "redacted".
func (k SecretKey) String() string { return redacted }

// Format prints "redacted" for every verb, including %x and %#v.
func (k SecretKey) Format(s fmt.State, _ rune) { _, _ = io.WriteString(s, redacted) }

// LogValue returns "redacted".
func (k SecretKey) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText returns "redacted".
func (k SecretKey) MarshalText() ([]byte, error) { return []byte(redacted), nil }

const redacted = "redacted"

// Sign sets e's PubKey, ID and Sig. Signatures are deterministic because the BIP-340 auxiliary data
// is zero. Each is verified before it is returned, so that a hardware fault cannot leak the key.
// Sign returns ErrBadSecret for a nil or zero key. After any error, e must not be used.
func (e *Event) Sign(secret *SecretKey) error { return SignEach(secret, []*Event{e}) }

// SignEach is like Sign for each event. Verifying is most of a signature's cost, so it verifies them as a batch.
// After any error, none of the events must be used.
func SignEach(secret *SecretKey, events []*Event) error {
	for _, e := range events {
		if err := e.signWith(secret, [32]byte{}); err != nil {
			return err
		}
	}
	if err := errors.Join(VerifyEach(events)...); err != nil {
		return fmt.Errorf("sign events: %w", err)
	}
	return nil
}

// SignRandomized is like Sign with random auxiliary data, and takes a quarter of the time, because it does not verify
// the signature. The fault that leaks a key gives two signatures the same nonce, which random data prevents. A fault
// can still yield an invalid signature, so use it only for events that are not stored.
func (e *Event) SignRandomized(secret *SecretKey) error {
	var aux [32]byte
	_, _ = rand.Read(aux[:]) // never fails
	return e.signWith(secret, aux)
}

func (e *Event) signWith(secret *SecretKey, aux [32]byte) error {
	if secret == nil || secret.key == nil {
		return ErrBadSecret
	}
	e.PubKey = secret.pub
	e.ID = e.ComputeID()
	sig, err := signUnverified(secret, (*[32]byte)(&e.ID), aux)
	if err != nil {
		return fmt.Errorf("sign event: %w", err)
	}
	e.Sig = sig
	return nil
}

// SignDigest returns a deterministic BIP-340 signature of digest. The caller must use domain
// separation so that the digest cannot be mistaken for an event ID.
func (k *SecretKey) SignDigest(digest *[32]byte) (Sig, error) {
	if k == nil || k.key == nil {
		return Sig{}, ErrBadSecret
	}
	sig, err := sign(k, digest)
	if err != nil {
		return Sig{}, fmt.Errorf("sign digest: %w", err)
	}
	return sig, nil
}

// sign returns the verified BIP-340 signature of msg with all-zero auxiliary data.
func sign(secret *SecretKey, msg *[32]byte) (Sig, error) {
	sig, err := signUnverified(secret, msg, [32]byte{})
	if err == nil && !VerifySignature(&secret.pub, msg, &sig) {
		return Sig{}, ErrBadSignature
	}
	return sig, err
}

func signUnverified(secret *SecretKey, msg *[32]byte, aux [32]byte) (Sig, error) {
	s, err := schnorr.Sign(secret.key, msg[:], schnorr.CustomNonce(aux), schnorr.FastSign())
	if err != nil {
		return Sig{}, err
	}
	return Sig(s.Serialize()), nil
}
