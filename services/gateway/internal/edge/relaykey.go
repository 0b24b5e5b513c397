package edge

import (
	"context"
	"encoding/hex"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

const (
	// relayKeyTTL is how soon a gateway advertises the new key after a rotation.
	relayKeyTTL     = 10 * time.Second
	relayKeyTimeout = time.Second
)

// RelayKey is the public key that ingest signs with. The gateway advertises that key instead of its
// own setting, which a rotation or a rollback can leave behind. It is safe for concurrent use.
type RelayKey struct {
	Ingest ingestv1.OverlayServiceClient
	// Configured is the hex key to advertise until ingest has answered.
	Configured string

	latest atomic.Pointer[fetchedKey]
	fetch  singleflight.Group
}

type fetchedKey struct {
	hex string
	at  time.Time
}

// Get returns the key in hex, or "" if the relay has none. If ingest does not answer within a
// second, it returns the last known key.
func (k *RelayKey) Get(ctx context.Context) string {
	if latest := k.latest.Load(); latest == nil || time.Since(latest.at) > relayKeyTTL {
		_, _, _ = k.fetch.Do("", func() (any, error) {
			k.refresh(context.WithoutCancel(ctx))
			return nil, nil
		})
	}
	return k.latest.Load().hex
}

// refresh also renews the time after a failure, so that an outage of ingest delays few requests.
func (k *RelayKey) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, relayKeyTimeout)
	defer cancel()
	key := k.Configured
	if latest := k.latest.Load(); latest != nil {
		key = latest.hex
	}
	if resp, err := k.Ingest.GetRelayKey(ctx, &ingestv1.GetRelayKeyRequest{}); err == nil {
		key = hex.EncodeToString(resp.GetPubkey())
	}
	k.latest.Store(&fetchedKey{key, time.Now()})
}

// CheckRelayKey fails if ingest does not sign with the configured hex key. Other checks report an
// unreachable ingest.
func CheckRelayKey(ctx context.Context, ingest ingestv1.OverlayServiceClient, configured string) error {
	resp, err := ingest.GetRelayKey(ctx, &ingestv1.GetRelayKeyRequest{})
	if actual := hex.EncodeToString(resp.GetPubkey()); err == nil && actual != configured {
		return fmt.Errorf("gateway.relay-pubkey does not match ingest.relay-key, whose public key is %q", actual)
	}
	return nil
}
