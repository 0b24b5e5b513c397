package checker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

func TestReconcile_ExcusesOnlyTheRolledBackPeriod(t *testing.T) {
	l := New()
	for _, at := range []byte{1, 5, 15, 25} {
		l.publishing(nostr.ID{at}, "topic", 0, false, time.Duration(at))
		l.acknowledged(nostr.ID{at}, time.Duration(at+1))
	}
	lost, discarded := l.Reconcile(map[nostr.ID]bool{{1}: true}, 10, 20)
	require.Equal(t, 2, lost)
	require.Equal(t, 1, discarded)
}
