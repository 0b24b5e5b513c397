package revalidate

import (
	"testing"

	"github.com/stretchr/testify/require"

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
