package edge

import (
	"context"
	"testing"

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
