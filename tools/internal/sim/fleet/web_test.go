package fleet

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

func TestWeb_ReloadsOnlyTheVisiblePage(t *testing.T) {
	relay := &fakeRelay{}
	relay.serve(t, nil, func(ctx context.Context, s *scenario.Scenario) {
		app := sim.NewWeb(sim.NewUser(s.WebSocket(0, s.Key(scenario.Human, 0))))
		defer app.Close()
		app.UseToken("session")
		socket, err := app.Dial(ctx)
		require.NoError(t, err)
		go socket.Read(ctx)
		pagesAfter := func(step func(context.Context) error) int {
			require.NoError(t, step(ctx))
			return len(relay.matching("/api/history"))
		}

		require.Zero(t, pagesAfter(app.Reconnect), "a tab in the background")
		app.Show("general")
		require.Equal(t, 1, pagesAfter(app.Reconnect))
		require.Equal(t, 1, pagesAfter(app.Return))
		visit := func(channel string) func(context.Context) error {
			return func(ctx context.Context) error {
				_, err := app.Visit(ctx, channel)
				return err
			}
		}
		require.Equal(t, 2, pagesAfter(visit("sales")))
		require.Equal(t, 2, pagesAfter(visit("general")), "a channel that the tab has kept")
		require.Equal(t, 3, pagesAfter(app.Reconnect))
		require.Equal(t, 4, pagesAfter(visit("sales")), "a kept channel after a reconnect")
	})
}

// company describes people who have the web app open, and know none of each other.
var company = []string{
	"population = {humans = 100, preloaded = true, wide_member_fraction = 1, wide_activity_share = 0}",
	"shape.wide_channels = 1", "web = {fraction = 1, known_fraction = 0}",
}

func TestWeb_RefreshesOnFocusEveryHalfHour(t *testing.T) {
	relay := &fakeRelay{}
	r := relay.run(t, slices.Concat(company, []string{
		"population.humans = 5", "human.opens_per_hour = 60", "ramp = [{users = 1, hold_secs = 3600}]",
	})...)
	require.NoError(t, r.Err())
	require.InDelta(t, 5*2, len(relay.matching("/api/unread")), 2)
}

func TestAnnouncement_CausesOnlyLookupsOfItsAuthor(t *testing.T) {
	relay := &fakeRelay{}
	r := relay.run(t, append(slices.Clone(company), `ramp = [{users = 1, hold_secs = 20, burst = "announcement"}]`)...)
	require.NoError(t, r.Err())
	ops := r.Steps[0].Ops
	require.EqualValues(t, 100, ops[OpDeliver].Count)
	require.InDelta(t, 80, ops[report.OpOpen].Count, 10)
	require.InDelta(t, 20, ops["reaction"].Count, 10)
	require.EqualValues(t, ops[report.OpOpen].Count, r.Steps[0].BurstPeople)
	require.Empty(t, relay.matching("/api/notifications"))
	require.Len(t, relay.matching("/api/names"), 99)
}

func TestWeb_PacesTheLookupsOfLiveEvents(t *testing.T) {
	relay := &fakeRelay{}
	r := relay.run(t, append(slices.Clone(company), "shape.channels_per_community = 2",
		"population = {humans = 50, channels_per_member = 1, connect_rate_per_sec = 1000}",
		"human.messages_per_hour = 360", "ramp = [{users = 1, hold_secs = 10}]")...)
	require.NoError(t, r.Err())
	const tabsInFront = 25
	require.InDelta(t, 4*tabsInFront, len(relay.matching("/api/names")), tabsInFront, "two at once, and one per 4 s")
}

func TestMorning_ReportsTheAppsThatAreReady(t *testing.T) {
	relay := on("/api/unread", reaction{delay: 7 * time.Second})
	r := relay.run(t, append(slices.Clone(company), "population.humans = 2",
		`ramp = [{users = 1, hold_secs = 1}, {users = 6, hold_secs = 21, burst = "morning"}]`)...)
	require.NoError(t, r.Err(), "only the latencies of the people who were online count")
	var text strings.Builder
	require.NoError(t, r.WriteText(&text))
	require.Regexp(t, `APPS READY.*\n *5 +0 .*\n *10 +3 .*\n *15 +8 .*\n *20 +10 `, text.String())
	require.Equal(t, 10, r.Steps[1].BurstPeople)
	require.InDelta(t, 16, r.Steps[1].BurstEnd-r.Steps[1].HoldStart, 0.1)

	r = on("/api/unread", reaction{delay: never}).run(t, append(slices.Clone(company), "population.humans = 2",
		`ramp = [{users = 1, hold_secs = 1}, {users = 2, hold_secs = 21, burst = "morning"}]`)...)
	require.ErrorContains(t, r.Err(), "still busy")
}

func TestMorning_AppliesNoLatencyLimitToItsWarmUp(t *testing.T) {
	run := func(ramp string) error {
		relay := on(`"kind":20001`, reaction{delay: 3 * time.Second})
		return relay.run(t, append(slices.Clone(company), "population.humans = 2", "ramp = "+ramp)...).Err()
	}
	require.ErrorContains(t, run(`[{users = 1, hold_secs = 5}, {users = 1, hold_secs = 20}]`), "abort.max_p99_ms")
	require.NoError(t, run(`[{users = 1, hold_secs = 5}, {users = 2, hold_secs = 20, burst = "morning"}]`))
}

func TestWeb_LogsInWithItsSession(t *testing.T) {
	relay := &fakeRelay{}
	r := relay.run(t, append(slices.Clone(company), "population.humans = 2", "ramp = [{users = 1, hold_secs = 1}]")...)
	require.NoError(t, r.Err())
	require.Len(t, relay.matching(`["credential","session"]`), 2)
	require.Empty(t, relay.matching(`["challenge",`))
}
