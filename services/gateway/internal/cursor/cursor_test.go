package cursor_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/cursor"
)

type fixedKey struct {
	ingestv1.OverlayServiceClient
	key []byte
}

func (f fixedKey) GetCursorKey(
	context.Context, *ingestv1.GetCursorKeyRequest, ...grpc.CallOption,
) (*ingestv1.GetCursorKeyResponse, error) {
	return &ingestv1.GetCursorKeyResponse{Key: f.key}, nil
}

func TestCodec_OpensOnlyItsOwnFreshCursors(t *testing.T) {
	codec := func(key byte, community tenant.ID, channels ...string) *cursor.Codec {
		issuer := &cursor.Issuer{Ingest: fixedKey{key: []byte{31: key}}}
		c, err := issuer.Codec(t.Context(), community, channels)
		require.NoError(t, err)
		return c
	}
	own, now := codec(1, 1, "a", "b"), time.Now()
	position := &commonv1.Position{Epoch: -3, Seq: 5}
	text := own.Seal(position, now)
	require.NotEqual(t, text, own.Seal(position, now), "equal cursors would reveal an idle community")
	require.Len(t, own.Seal(&commonv1.Position{Seq: 1 << 60}, now), len(text))
	got, err := codec(1, 1, "b", "a").Open(text, now.Add(7*24*time.Hour))
	require.NoError(t, err)
	require.Equal(t, position.String(), got.String())

	_, err = own.Open(text, now.Add(cursor.TTL+time.Minute))
	require.ErrorIs(t, err, cursor.ErrExpired)
	for _, other := range []*cursor.Codec{codec(2, 1, "a", "b"), codec(1, 2, "a", "b"), codec(1, 1, "a")} {
		_, err = other.Open(text, now)
		require.ErrorIs(t, err, cursor.ErrExpired)
	}
	for n := range text {
		_, err = own.Open(text[:n], now)
		require.ErrorIs(t, err, cursor.ErrExpired)
	}
}

func TestIssuer_RequiresRelayKey(t *testing.T) {
	_, err := (&cursor.Issuer{Ingest: fixedKey{}}).Codec(t.Context(), 1, nil)
	require.Equal(t, fault.Unsupported, fault.ReasonOf(err))
}
