package fleet

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	desktopApp = "desktop.fraction = 1\n"
	legacyMode = "desktop.mode = 'legacy'\n"
	recorded   = "desktop.mode = 'recorded'\npopulation.channels_per_member = 8\n"
	many       = "population.channels_per_member = 25\n"
	// renewal and reconnect each cause one more connection.
	renewal   = "desktop.renewal_secs = 50\n"
	reconnect = "ramp = [{users = 0.5, hold_secs = 20}, {users = 1, hold_secs = 20, reconnect_all = true}]\n"
	fourTicks = "desktop.tick_secs = 11\n"
)

func TestDesktop_RequestCounts(t *testing.T) {
	type counts = map[string]int64
	const profileREQ, channelREQ = "[0,10100,30177]", "40003"
	fail, stall := reaction{status: http.StatusServiceUnavailable}, reaction{delay: never}
	for name, tc := range map[string]struct {
		relay    *fakeRelay
		settings string
		want     counts
	}{
		"cold start": {&fakeRelay{}, "", counts{
			"nip11": 1, "live_eose": 4, "replay_eose": 0, "roster": 1, "metadata": 1, "sidebar": 1, "profiles": 1,
			"statuses": 1, "emoji": 1, "read_state": 1, "unread": 1, "reminders": 1, "window": 6, "notices": 1,
		}},
		"many channels":         {&fakeRelay{}, many, counts{"live_eose": 4, "replay_eose": 3}},
		"many channels, legacy": {&fakeRelay{}, many + legacyMode, counts{"live_eose": 6, "replay_eose": 0}},
		"over 2,048 channels": {
			&fakeRelay{}, "shape.channels_per_community = 2049\npopulation.channels_per_member = 2049",
			counts{"live_eose": 5, "replay_eose": 205, "unread": 17},
		},
		"reads wait for EOSE":  {on("REQ", stall), brief, counts{"nip11": 1, "sidebar": 1, "roster": 0, "window": 0}},
		"legacy does not wait": {on("REQ", stall), legacyMode + brief, counts{"roster": 1, "window": 6}},
		"reconnect": {
			&fakeRelay{}, reconnect, counts{"profiles": 1, "roster": 1, "read_state": 1, "unread": 2, "notices": 2},
		},
		"reconnect, full replay":     {on(profileREQ, reaction{replay: 500}), reconnect, counts{"profiles": 2, "roster": 1}},
		"reconnect, missed EOSE":     {on(profileREQ, stall, 1), reconnect, counts{"profiles": 2, "roster": 1}},
		"reconnect, failed profiles": {on(`"kinds":[0]`, fail, 1), reconnect, counts{"profiles": 2, "emoji": 1}},
		"reconnect, failed snapshot": {on("read_state_snapshot", fail, 1), reconnect, counts{"read_state": 2}},
		"renewal":                    {&fakeRelay{}, renewal, counts{"live_eose": 8, "nip11": 1, "unread": 1, "notices": 1}},
		"renewal, many": {
			&fakeRelay{}, renewal + many, counts{"replay_eose": 6, "unread": 2, "notices": 2, "roster": 1},
		},
		"renewal, legacy": {
			&fakeRelay{}, renewal + legacyMode, counts{"roster": 2, "profiles": 2, "metadata": 1, "sidebar": 1},
		},
		"ticks":             {&fakeRelay{}, fourTicks, counts{"live_eose": 4, "roster": 1, "unread": 1, "probe": 2}},
		"presence polls":    {&fakeRelay{}, fourTicks, counts{"presence": 4}},
		"no presence polls": {&fakeRelay{}, fourTicks + "desktop.presence_polls = false", counts{"presence": 0}},
		"preloaded": {
			&fakeRelay{}, many + "population.preloaded = true", counts{"live_eose": 4, "replay_eose": 0, "window": 0},
		},
		"ticks, legacy": {
			&fakeRelay{}, fourTicks + legacyMode, counts{"live_eose": 8, "roster": 5, "read_state": 5, "probe": 0},
		},
		"backstop": {
			&fakeRelay{}, fourTicks + "desktop.backstop_secs = 30", counts{"live_eose": 5, "roster": 2, "unread": 2},
		},
		"failed roster": {on("[39002]", fail, 1), fourTicks, counts{"roster": 2, "unread": 1}},
		"failed replacement": {
			on(channelREQ, stall, 2), fourTicks + "desktop.backstop_secs = 30", counts{"live_eose": 6},
		},
		"slow read": {
			on("[39002]", reaction{delay: 25 * time.Second}, 1), fourTicks + legacyMode, counts{"roster": 3, "unread": 5},
		},
		"recorded start": {
			&fakeRelay{}, recorded + brief, counts{"live_eose": 30, "replay_eose": 13, "channel_list": 5, "inbox": 4},
		},
		"recorded polls": {
			&fakeRelay{}, recorded + "population.preloaded = true\nramp = [{users = 1, hold_secs = 120}]",
			counts{"live_eose": 30, "replay_eose": 4, "channel_list": 10, "inbox": 16},
		},
		"unanswered probe": {on(`[44100],"limit":0`, stall, 1), fourTicks, counts{"live_eose": 8}},
	} {
		t.Run(name, func(t *testing.T) {
			ops, got := tc.relay.run(t, desktopApp, lenient, tc.settings).Total().Ops, counts{}
			for op := range tc.want {
				got[op] = ops["desktop_"+op].Count
			}
			require.Equal(t, tc.want, got)
		})
	}
}

func TestDesktop_LimitsConcurrency(t *testing.T) {
	reads := on("/query", reaction{delay: never})
	reads.run(t, desktopApp, brief)
	require.Len(t, reads.matching("/query"), 6)

	setups := on("REQ", reaction{delay: never})
	setups.run(t, desktopApp, legacyMode, many, brief)
	require.Len(t, setups.matching("REQ"), 4)
}

func TestDesktop_ResumesWithOverlap(t *testing.T) {
	for hold, offset := range map[int]int64{20: -300, 700: 700 - 960} {
		relay := new(fakeRelay)
		r := relay.run(t, desktopApp,
			fmt.Sprintf("ramp = [{users = 0.5, hold_secs = %d}, {users = 1, hold_secs = 1, reconnect_all = true}]", hold))
		requests := relay.matching("40003")
		require.Contains(t, requests[0], fmt.Sprintf(`"since":%d`, r.Started.Unix()-300))
		require.Contains(t, requests[len(requests)-1], fmt.Sprintf(`"since":%d`, r.Started.Unix()+offset))
	}
}

func TestHuman_ScrollsBackFromThePageOnScreen(t *testing.T) {
	relay := new(fakeRelay)
	ops := relay.run(t, "human.scrolls_per_hour = 3600").Total().Ops
	pages := relay.matching("top_level")
	require.Zero(t, ops["scroll_back"].Errors)
	require.NotContains(t, pages[0], "before_id")
	require.Contains(t, pages[len(pages)-1], `"before_id":"older"`)
}
