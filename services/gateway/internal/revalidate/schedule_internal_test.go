package revalidate

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/protocol"
)

func TestSchedule_MergesDuplicates(t *testing.T) {
	t.Parallel()
	r := New(Config{}, Deps{})
	a, b := new(protocol.Socket), new(protocol.Socket)
	r.Schedule(a)
	r.Schedule(a)
	r.Schedule(b)
	require.Len(t, r.wake, 1)
	require.ElementsMatch(t, []*protocol.Socket{a, b}, r.takePending())
	require.Empty(t, r.takePending())
}

// Search refuses a larger request, and a failed check would keep revoked clients connected.
func TestNextKeys_FitInOneRequest(t *testing.T) {
	t.Parallel()
	twoKeys := &commonv1.Principal{Pubkeys: make([][]byte, 2)}
	keys, n := nextKeys(slices.Repeat([]*commonv1.Principal{twoKeys}, maxCheckedKeys/2+1))
	require.Equal(t, maxCheckedKeys/2, n)
	require.Len(t, keys, maxCheckedKeys)
}
