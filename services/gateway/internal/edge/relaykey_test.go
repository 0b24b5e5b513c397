package edge

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
)

type fixedRelayKey struct{ ingestv1.OverlayServiceClient }

func (fixedRelayKey) GetRelayKey(
	context.Context, *ingestv1.GetRelayKeyRequest, ...grpc.CallOption,
) (*ingestv1.GetRelayKeyResponse, error) {
	return &ingestv1.GetRelayKeyResponse{Pubkey: []byte{0xab}}, nil
}

func TestCheckRelayKey_DetectsMismatch(t *testing.T) {
	require.NoError(t, CheckRelayKey(t.Context(), fixedRelayKey{}, "ab"))
	require.ErrorContains(t, CheckRelayKey(t.Context(), fixedRelayKey{}, "cd"), `"ab"`)
	require.Error(t, CheckRelayKey(t.Context(), fixedRelayKey{}, ""))
}

// changingRelayKey fails while key is nil.
type changingRelayKey struct {
	ingestv1.OverlayServiceClient
	key []byte
}

func (c *changingRelayKey) GetRelayKey(
	context.Context, *ingestv1.GetRelayKeyRequest, ...grpc.CallOption,
) (*ingestv1.GetRelayKeyResponse, error) {
	if c.key == nil {
		return nil, context.DeadlineExceeded
	}
	return &ingestv1.GetRelayKeyResponse{Pubkey: c.key}, nil
}

func TestRelayKey_FollowsIngest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ingest := &changingRelayKey{}
		key := &RelayKey{Ingest: ingest, Configured: "00"}
		for _, step := range []struct {
			answer []byte
			want   string
		}{{nil, "00"}, {[]byte{0xab}, "ab"}, {nil, "ab"}, {[]byte{0xcd}, "cd"}} {
			ingest.key = step.answer
			require.Equal(t, step.want, key.Get(t.Context()))
			time.Sleep(2 * relayKeyTTL) //nolint:forbidigo // advances the synctest clock
		}
	})
}
