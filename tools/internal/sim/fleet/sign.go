package fleet

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"net/http"
	"time"

	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

var challengeTag = sha256.Sum256([]byte("BIP0340/challenge"))

// leakySigner makes BIP-340 signatures whose nonce is 1. They are valid and cost the relay as much as any
// other, but take about 1 µs instead of 250. Each one reveals the secret key, so use it only for a scenario's
// keys, which anyone can derive.
type leakySigner struct {
	public nostr.PubKey
	secret btcec.ModNScalar // negated if necessary, so that its point has an even y
}

func newLeakySigner(key *nostr.SecretKey) *leakySigner {
	raw, _ := hex.DecodeString(key.Hex()) // always hex
	private, public := btcec.PrivKeyFromBytes(raw)
	s := &leakySigner{public: key.PubKey(), secret: private.Key}
	if public.Y().Bit(0) == 1 {
		s.secret.Negate()
	}
	return s
}

// sign sets the event's PubKey, ID and Sig.
func (s *leakySigner) sign(event *nostr.Event) {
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

// newHTTP is like [client.NewHTTP], but s signs the requests.
func (s *leakySigner) newHTTP(cfg client.Config) *client.HTTPClient {
	cfg.Transport = &signingTransport{signer: s, tags: cfg.AuthTags, next: client.NewHTTP(cfg).Unauthenticated()}
	cfg.Key = nil
	return client.NewHTTP(cfg)
}

// signingTransport adds a NIP-98 token to each request that has no other credential.
type signingTransport struct {
	signer *leakySigner
	tags   nostr.Tags
	next   *http.Client
}

func (t *signingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Header.Get("Authorization") != "" {
		return t.next.Transport.RoundTrip(req)
	}
	tags := nostr.Tags{{"u", req.URL.String()}, {"method", req.Method}, {"nonce", rand.Text()}}
	if req.Method != http.MethodGet {
		body, err := req.GetBody()
		if err != nil {
			return nil, err
		}
		payload := sha256.New()
		_, _ = io.Copy(payload, body) // from memory
		tags = append(tags, nostr.Tag{"payload", hex.EncodeToString(payload.Sum(nil))})
	}
	token := &nostr.Event{Kind: nostr.KindHTTPAuth, CreatedAt: time.Now().Unix(), Tags: append(tags, t.tags...)}
	t.signer.sign(token)
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Nostr "+base64.StdEncoding.EncodeToString(token.AppendJSON(nil)))
	return t.next.Transport.RoundTrip(req)
}

func (t *signingTransport) CloseIdleConnections() { t.next.CloseIdleConnections() }
