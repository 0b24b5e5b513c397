// Package cursor encrypts the log positions that clients use to resume subscriptions. Positions
// count hidden events too, so clients must not be able to read or forge them.
package cursor

import (
	"context"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/chacha20poly1305"
	"golang.org/x/sync/singleflight"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// TTL is how long a cursor is valid.
const TTL = 30 * 24 * time.Hour

const (
	// keyTTL is how soon a gateway follows a rotation of the relay key.
	keyTTL       = time.Minute
	fetchTimeout = 5 * time.Second
)

// ErrExpired means that a cursor is too old, malformed, or from another subscription.
var ErrExpired = fault.New(fault.Invalid, "cursor expired")

// Issuer holds the key that all gateways share. It is safe for concurrent use.
type Issuer struct {
	// Ingest provides the key.
	Ingest ingestv1.OverlayServiceClient

	key   atomic.Pointer[key]
	fetch singleflight.Group
}

type key struct {
	cipher.AEAD
	fetchedAt time.Time
}

// Codec returns the codec for a subscription to the given topics. It waits for ingest only until
// the key has been fetched once.
func (i *Issuer) Codec(ctx context.Context, community tenant.ID, channels []string) (*Codec, error) {
	if k := i.key.Load(); k == nil || time.Since(k.fetchedAt) > keyTTL {
		done := i.fetch.DoChan("", func() (any, error) { return nil, i.fetchKey(context.WithoutCancel(ctx)) })
		if k == nil {
			if result := <-done; result.Err != nil {
				return nil, result.Err
			}
		}
	}
	scope := fmt.Appendf(nil, "v2 %d %q", community, slices.Sorted(slices.Values(channels)))
	return &Codec{issuer: i, scope: sha256.Sum256(scope)}, nil
}

func (i *Issuer) fetchKey(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	resp, err := i.Ingest.GetCursorKey(ctx, &ingestv1.GetCursorKeyRequest{})
	if err != nil {
		return fault.Wrap(fault.Overloaded, "", err)
	}
	// The 192-bit nonce makes random nonces safe for any number of cursors.
	aead, err := chacha20poly1305.NewX(resp.GetKey())
	if err != nil {
		return fault.Wrap(fault.Unsupported, "resumable subscriptions require a relay key", err)
	}
	i.key.Store(&key{aead, time.Now()})
	return nil
}

// Codec converts between positions and cursors for one set of topics. It is safe for concurrent
// use.
type Codec struct {
	issuer *Issuer
	scope  [sha256.Size]byte
}

// contents is the plaintext of a cursor. Its size is fixed, so that a cursor's length reveals
// nothing.
type contents struct{ SealedAt, Epoch, Seq int64 }

// Seal returns a cursor for position. Every call returns a different one.
func (c *Codec) Seal(position *commonv1.Position, now time.Time) string {
	nonce := make([]byte, chacha20poly1305.NonceSizeX)
	_, _ = rand.Read(nonce) // never fails
	v := contents{SealedAt: now.UnixMilli(), Epoch: position.GetEpoch(), Seq: position.GetSeq()}
	plain, _ := binary.Append(nil, binary.BigEndian, v) // fails only for types of variable size
	return base64.RawURLEncoding.EncodeToString(c.issuer.key.Load().Seal(nonce, nonce, plain, c.scope[:]))
}

// Open returns the position in cursor, or ErrExpired.
func (c *Codec) Open(cursor string, now time.Time) (*commonv1.Position, error) {
	const n = chacha20poly1305.NonceSizeX
	sealed, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(sealed) < n {
		return nil, ErrExpired
	}
	plain, err := c.issuer.key.Load().Open(nil, sealed[:n], sealed[n:], c.scope[:])
	if err != nil {
		return nil, ErrExpired
	}
	var v contents
	if _, err := binary.Decode(plain, binary.BigEndian, &v); err != nil || now.Sub(time.UnixMilli(v.SealedAt)) > TTL {
		return nil, ErrExpired
	}
	return &commonv1.Position{Epoch: v.Epoch, Seq: v.Seq}, nil
}
