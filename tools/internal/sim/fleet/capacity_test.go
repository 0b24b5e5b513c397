package fleet

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

// rising measures one human until 20 s, connects a second until 40 s, and measures both until 60 s. Its
// last step adds a third.
const rising = `
abort.find_capacity = true
shape.channels_per_community = 1
population.channels_per_member = 1
human = {messages_per_hour = 3600, typing_per_hour = 3600}
ramp = [
  {users = 1, hold_secs = 20, max_delivery_p99_ms = 250},
  {users = 2, hold_secs = 20},
  {users = 2, hold_secs = 20, max_delivery_p99_ms = 250},
  {users = 3, hold_secs = 20, max_delivery_p99_ms = 250},
]`

// after returns a function that reports whether d has passed since its first call.
func after(d time.Duration) func() bool {
	var first time.Time
	return func() bool {
		if first.IsZero() {
			first = time.Now()
		}
		return time.Since(first) > d
	}
}

// degrading applies r to the requests that contain text, once the second human is connecting.
func degrading(text string, r reaction) *fakeRelay {
	degraded := after(25 * time.Second)
	return &fakeRelay{react: func(request string) reaction {
		if degraded() && strings.Contains(request, text) {
			return r
		}
		return reaction{}
	}}
}

func TestRun_ReportsTheLastStepThatHeld(t *testing.T) {
	degraded := after(25 * time.Second)
	slow := &fakeRelay{copies: func(int) []time.Duration {
		if degraded() {
			return []time.Duration{time.Second}
		}
		return []time.Duration{0}
	}}
	for reason, relay := range map[string]*fakeRelay{
		"above the step's maximum":       slow,
		"typing indicators were refused": degrading(`"kind":20002`, reaction{reject: "error: overloaded, try again later"}),
		"message failed":                 degrading(`"kind":9,`, reaction{reject: "error: timed out"}),
	} {
		t.Run(reason, func(t *testing.T) {
			r := relay.run(t, rising)
			require.NoError(t, r.Err())
			require.Len(t, r.Steps, 3)
			merged, err := report.Merge([]*report.Report{r})
			require.NoError(t, err)
			var text strings.Builder
			require.NoError(t, merged.WriteText(&text))
			require.Contains(t, text.String(), "capacity: 1 clients held in step 1; step 3 (2 clients) did not hold")
			require.Contains(t, r.Capacity(), reason)
		})
	}
	r := new(fakeRelay).run(t, rising)
	require.NoError(t, r.Err())
	require.Equal(t, "3 clients held in step 4; add steps to find the limit", r.Capacity())
}

func TestRun_FailsOnIncorrectResultsWhileFindingCapacity(t *testing.T) {
	r := onePercent().run(t, rising, "human.typing_per_hour = 0")
	require.ErrorContains(t, r.Err(), "deliveries were lost")
	require.Equal(t, "unknown, because deliveries were lost", r.Capacity())

	r = degrading(`"kind":9,`, reaction{reject: "invalid: no"}).run(t, rising)
	require.ErrorContains(t, r.Err(), "message failed")
}

func TestFleet_LagDoesNotFailASearchForTheCapacity(t *testing.T) {
	f := &Fleet{Scenario: &scenario.Scenario{Abort: scenario.Abort{MaxLag: 100, FindCapacity: true}}}
	step := report.Step{Ops: report.Ops{report.OpLag: {Count: 1, P99: 101}}}
	require.Empty(t, exceeded(step, f.fatalLimits()))
}
