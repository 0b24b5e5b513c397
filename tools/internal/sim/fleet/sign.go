package fleet

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"io"
	"net/http"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// newSigningHTTP is like [client.NewHTTP], but s signs the requests.
func newSigningHTTP(s *sim.LeakySigner, cfg client.Config) *client.HTTPClient {
	cfg.Transport = &signingTransport{signer: s, tags: cfg.AuthTags, next: client.NewHTTP(cfg).Unauthenticated()}
	cfg.Key = nil
	return client.NewHTTP(cfg)
}

// signingTransport adds a NIP-98 token to each request that has no other credential.
type signingTransport struct {
	signer *sim.LeakySigner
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
	t.signer.Sign(token)
	req = req.Clone(req.Context())
	req.Header.Set("Authorization", "Nostr "+base64.StdEncoding.EncodeToString(token.AppendJSON(nil)))
	return t.next.Transport.RoundTrip(req)
}

func (t *signingTransport) CloseIdleConnections() { t.next.CloseIdleConnections() }
