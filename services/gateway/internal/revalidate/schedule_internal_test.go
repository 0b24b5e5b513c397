package revalidate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/services/gateway/internal/session"
)

func TestSchedule_MergesDuplicates(t *testing.T) {
	t.Parallel()
	r := New(Config{}, Deps{})
	a, b := new(session.Session), new(session.Session)
	r.Schedule(a)
	r.Schedule(a)
	r.Schedule(b)
	require.Len(t, r.wake, 1)
	require.ElementsMatch(t, []*session.Session{a, b}, r.takePending())
	require.Empty(t, r.takePending())
}
