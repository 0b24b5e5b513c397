package serve

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Docker kills a container ten seconds after it asks it to stop.
func TestShutdown_TimeoutsAddUpToLessThanTenSeconds(t *testing.T) {
	drain := DefaultConfig().Process.Drain
	require.Less(t, drain.Delay+drain.Timeout+natsStopTimeout+postgresStopTimeout, 10*time.Second)
}
