package boot

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRelaxTimers_StartsTheProgramOnceMore(t *testing.T) {
	t.Parallel()
	const isChild = "relax-timers"
	if slices.Contains(os.Args, isChild) {
		fmt.Println(currentTimerSlack()) //nolint:forbidigo // for the parent
		RelaxTimers()
		return
	}
	if currentTimerSlack() != defaultTimerSlack {
		t.Skip("the machine has its own timer slack")
	}
	output, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", isChild).Output()
	require.NoError(t, err)
	require.Regexp(t, "^50µs\n2ms\nPASS\n", string(output))
}
