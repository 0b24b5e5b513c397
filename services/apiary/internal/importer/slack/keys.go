package slack

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"uuid"

	"github.com/btcsuite/btcd/btcec/v2"
	"github.com/btcsuite/btcd/btcec/v2/schnorr"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/text/uuids"
)

// Seed is the secret from which all keys and channel IDs derive, so that every run produces the same
// ones.
type Seed [32]byte

func (s Seed) derive(purpose, id string) []byte {
	mac := hmac.New(sha256.New, s[:])
	fmt.Fprintf(mac, "%s\x00%s", purpose, id)
	return mac.Sum(nil)
}

// channelID returns a UUID, which Buzz's clients require.
func (s Seed) channelID(id string) string {
	return uuids.NewV5(uuid.Nil(), s.derive("channel", id)).String()
}

// signer signs as an author or as the source.
type signer struct {
	secret *btcec.PrivateKey
	pubkey nostr.PubKey
}

func (s Seed) signer(purpose, id string) signer {
	secret, pubkey := btcec.PrivKeyFromBytes(s.derive(purpose, id))
	return signer{secret, nostr.PubKey(schnorr.SerializePubKey(pubkey))}
}

// sign is like nostr.Event.Sign, but leaves the verification to the relay, which repeats it anyway.
// That saves most of the conversion's time.
func (s signer) sign(ev *nostr.Event) error {
	ev.PubKey = s.pubkey
	ev.ID = ev.ComputeID()
	sig, err := schnorr.Sign(s.secret, ev.ID[:], schnorr.CustomNonce([32]byte{}), schnorr.FastSign())
	if err != nil {
		return fmt.Errorf("sign event: %w", err)
	}
	ev.Sig = nostr.Sig(sig.Serialize())
	return nil
}
