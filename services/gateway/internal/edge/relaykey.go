package edge

import (
	"context"
	"encoding/hex"
	"fmt"

	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

// CheckRelayKey fails if ingest does not sign with the hex key that NIP-11 advertises. Other
// checks report an unreachable ingest.
func CheckRelayKey(ctx context.Context, ingest ingestv1.OverlayServiceClient, advertised string) error {
	resp, err := ingest.GetRelayKey(ctx, &ingestv1.GetRelayKeyRequest{})
	if actual := hex.EncodeToString(resp.GetPubkey()); err == nil && actual != advertised {
		return fmt.Errorf("gateway.relay-pubkey does not match ingest.relay-key, whose public key is %q", actual)
	}
	return nil
}
