package commitlog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPollPace_StretchesForReplicasAndOverload(t *testing.T) {
	t.Parallel()
	const fast, slow = 2 * time.Millisecond, 200 * time.Millisecond
	tests := []struct {
		name     string
		replicas int
		polls    []time.Duration
		want     int
	}{
		{"one replica", 1, nil, 1},
		{"three replicas", 3, []time.Duration{fast}, 3},
		{"ten replicas", 10, []time.Duration{fast}, 4},
		{"single stalls", 1, []time.Duration{slow, fast, slow}, 1},
		{"an overload", 1, []time.Duration{fast, slow, slow}, 4},
		{"the end of an overload", 2, []time.Duration{slow, slow, slow, fast}, 2},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var pace pollPace
			for _, d := range tt.polls {
				pace.observe(d)
			}
			require.Equal(t, tt.want, pace.stretch(tt.replicas))
		})
	}
}
