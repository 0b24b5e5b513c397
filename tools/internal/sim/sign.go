package sim

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

var challengeTag = sha256.Sum256([]byte("BIP0340/challenge"))

// LeakySigner makes BIP-340 signatures whose nonce is 1. They are valid and cost the relay as much as any
// other, but take about 1 µs instead of 250. Each one reveals the secret key, so use it only for a scenario's
// keys, which anyone can derive.
type LeakySigner struct {
	public nostr.PubKey
	secret btcec.ModNScalar // negated if necessary, so that its point has an even y
}

// NewLeakySigner returns a signer for key.
func NewLeakySigner(key *nostr.SecretKey) *LeakySigner {
	raw, _ := hex.DecodeString(key.Hex()) // always hex
	private, public := btcec.PrivKeyFromBytes(raw)
	s := &LeakySigner{public: key.PubKey(), secret: private.Key}
	if public.Y().Bit(0) == 1 {
		s.secret.Negate()
	}
	return s
}

// Sign sets the event's PubKey, ID and Sig.
func (s *LeakySigner) Sign(event *nostr.Event) {
	event.PubKey = s.public
	event.ID = event.ComputeID()
	r := btcec.S256().Gx.FillBytes(event.Sig[:32])
	challenge := sha256.New()
	for _, part := range [][]byte{challengeTag[:], challengeTag[:], r, s.public[:], event.ID[:]} {
		challenge.Write(part)
	}
	var scalar, nonce btcec.ModNScalar
	scalar.SetByteSlice(challenge.Sum(nil))
	scalar.Mul(&s.secret).Add(nonce.SetInt(1)).PutBytesUnchecked(event.Sig[32:])
}
