package position

import (
	"testing"

	"github.com/stretchr/testify/require"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

func TestPosition_Ordering(t *testing.T) {
	t.Parallel()
	ordered := []Position{
		{},
		{Epoch: 1, Sequence: 5, Index: 0},
		{Epoch: 1, Sequence: 5, Index: 3},
		After(1, 5),
		{Epoch: 1, Sequence: 6, Index: 0},
		{Epoch: 2, Sequence: 1, Index: 0},
	}
	for i, p := range ordered {
		for j, q := range ordered {
			require.Equal(t, i > j, p.IsAfter(q), "%v after %v", p, q)
		}
		require.Equal(t, p, FromProto(p.Proto()))
	}
}

func TestNext_IncludesPartiallyReadMessage(t *testing.T) {
	t.Parallel()
	require.Equal(t, uint64(5), Position{Epoch: 1, Sequence: 5, Index: 3}.Next())
	require.Equal(t, uint64(6), After(1, 5).Next())
}

func TestCursor_ProtoRoundTrip(t *testing.T) {
	t.Parallel()
	c := Cursor{Events: After(1, 7), Ephemeral: {Epoch: 2, Sequence: 3, Index: 4}}
	require.Equal(t, c, CursorFromProto(c.Proto(), Cursor{}))
	defaults := Cursor{Events: After(9, 9), Ephemeral: After(8, 8)}
	require.Equal(t, defaults, CursorFromProto(nil, defaults))
	partial := &commonv1.Cursor{Events: c[Events].Proto()}
	require.Equal(t, Cursor{Events: c[Events], Ephemeral: defaults[Ephemeral]}, CursorFromProto(partial, defaults))
}

func TestStream_Names(t *testing.T) {
	t.Parallel()
	require.Equal(t, "EVENTS", Events.Name())
	require.Equal(t, "EPHEMERAL", Ephemeral.Name())
	require.Equal(t, "apiary.v1.ev.3", Events.Subject(3))
	require.Equal(t, "apiary.v1.eph.3", Ephemeral.Subject(3))
	require.Equal(t, commonv1.Stream_STREAM_EVENTS, Events.Proto())
	require.Equal(t, commonv1.Stream_STREAM_EPHEMERAL, Ephemeral.Proto())
}
