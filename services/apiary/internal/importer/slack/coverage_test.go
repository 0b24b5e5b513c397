package slack

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Retention can remove every event of a channel.
func TestWasRemoved_InAChannelWithoutEvents(t *testing.T) {
	c := &conversation{id: "C1"}
	day := &entry{name: "general/2020-09-13.json"}
	im := &Import{Covered: Coverage{Days: map[string]int64{dayKey(c, day): 2}}}
	for ts, want := range map[timestamp]bool{2: true, 3: false} {
		removed, err := im.wasRemoved(c, day, ts)
		require.NoError(t, err)
		require.Equal(t, want, removed, ts)
	}
}
