package fleet

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/tools/internal/sim/report"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const (
	chatty   = "human.messages_per_hour = 3600"
	twoSteps = "ramp = [{users = 1, hold_secs = 20}, {users = 2, hold_secs = 20}]"
	brief    = "ramp = [{users = 1, hold_secs = 5}]"
	polling  = "population = {humans = 0, agents = 1}\nagent.query_interval_secs = 1"
	lenient  = "abort = {max_p99_ms = 1e6, max_error_rate = 1}\n"
	// emojiRead matches one of the reads of a desktop app's start.
	emojiRead = `/query[{"#d":["buzz:custom-emoji"]`
	// oneRoom has ten humans in one channel.
	oneRoom = "population = {humans = 10, channels_per_member = 1}\nshape.channels_per_community = 1\n" +
		"human.messages_per_hour = 720"
)

// onePercent replaces every hundredth delivery with delayed copies.
func onePercent(delays ...time.Duration) *fakeRelay {
	return &fakeRelay{copies: func(n int) []time.Duration {
		if n%100 == 0 {
			return delays
		}
		return []time.Duration{0}
	}}
}

func TestRun_CountsDeliveryFaultsExactly(t *testing.T) {
	t.Run("dropped", func(t *testing.T) {
		relay := onePercent()
		r := relay.run(t, oneRoom)
		require.Equal(t, report.Deliveries{Lost: int64(relay.deliveries / 100)}, r.Total().Deliveries)
		require.EqualValues(t, relay.deliveries-relay.deliveries/100, r.Total().Ops["deliver"].Count)
		require.ErrorContains(t, r.Err(), "deliveries were lost")
	})
	t.Run("duplicated", func(t *testing.T) {
		relay := onePercent(0, 0)
		total := relay.run(t, oneRoom).Total()
		require.Equal(t, report.Deliveries{Duplicated: int64(relay.deliveries / 100)}, total.Deliveries)
		require.EqualValues(t, relay.deliveries, total.Ops["deliver"].Count)
	})
	t.Run("delayed", func(t *testing.T) {
		relay := onePercent(time.Second)
		total := relay.run(t, oneRoom).Total()
		bars := total.Ops["deliver"].Histogram
		require.EqualValues(t, relay.deliveries/100, bars[len(bars)-1].Count)
		require.InEpsilon(t, 1000, total.Ops["deliver"].P999, 0.01)
		require.Zero(t, total.Ops["deliver"].P99)
		require.Zero(t, total.Deliveries)
	})
	t.Run("late", func(t *testing.T) {
		relay := onePercent(14 * time.Second)
		r := relay.run(t, oneRoom)
		require.Equal(t, report.Deliveries{Late: int64(relay.deliveries / 100)}, r.Total().Deliveries)
		require.ErrorContains(t, r.Err(), "took longer than abort.delivery_timeout_secs")
	})
	t.Run("outstanding at a disconnect", func(t *testing.T) {
		relay := &fakeRelay{copies: func(int) []time.Duration { return []time.Duration{time.Second} }}
		r := relay.run(t, chatty, "human.mean_session_secs = 3")
		require.NoError(t, r.Err())
		require.Positive(t, r.Total().Unverified)
	})
}

func TestRun_ShardsAddUpAndDetectEachOthersLoss(t *testing.T) {
	relay, shards := onePercent(), make([]*report.Report, 3)
	relay.serve(t, []string{oneRoom}, func(ctx context.Context, s *scenario.Scenario) {
		var wg sync.WaitGroup
		for i := range shards {
			wg.Go(func() { shards[i] = Run(ctx, s, Options{Shard: scenario.Shard{Index: i, Count: 3}}) })
		}
		wg.Wait()
	})
	for i, want := range []int64{4, 3, 3} {
		require.Equal(t, want, shards[i].Total().Ops["connect"].Count)
		require.InDelta(t, 50.5, shards[i].Steps[0].End, 0.001)
	}
	merged, err := report.Merge(shards)
	require.NoError(t, err)
	whole := onePercent().run(t, oneRoom).Total()
	require.Positive(t, whole.Lost)
	require.Equal(t, whole.Deliveries, merged.Total().Deliveries)
	require.Equal(t, whole.Ops["message"], merged.Total().Ops["message"])
}

func TestRun_KeepsScheduleWhenRelayIsSlow(t *testing.T) {
	healthy := new(fakeRelay).run(t, chatty).Total().Ops["message"]
	slow := on("EVENT", reaction{delay: 8 * time.Second}).run(t, chatty).Total().Ops["message"]
	require.Equal(t, healthy.Count, slow.Count)
	require.InEpsilon(t, 8000, slow.P50, 0.01)

	offline := on("AUTH", reaction{delay: 9 * time.Second}).run(t, chatty).Total().Ops
	require.Equal(t, healthy.Count, offline["message"].Count)
	require.Greater(t, offline["message"].Max, 5000.0, "the wait for a connection counts")
}

func TestRun_DeliveryExcludesTheSendersWait(t *testing.T) {
	ops := on("AUTH", reaction{delay: 9 * time.Second}, 2).run(t, oneRoom, chatty).Total().Ops
	require.Greater(t, ops["message"].Max, 5000.0)
	require.Zero(t, ops[OpDeliver].Max)
}

func TestFleet_VisitFailsIfAReadFails(t *testing.T) {
	relay := on(emojiRead, reaction{status: http.StatusServiceUnavailable}, 1)
	relay.serve(t, nil, func(ctx context.Context, s *scenario.Scenario) {
		f := Start(ctx, s, Options{})
		defer f.Stop()
		require.ErrorIs(t, f.Visit(ctx), errIncomplete)
		require.NoError(t, f.Visit(ctx))
	})
}

func TestRun_AbortRules(t *testing.T) {
	for name, tc := range map[string]struct {
		relay            *fakeRelay
		settings, reason string
	}{
		"slow operation": {on("EVENT", reaction{delay: 3 * time.Second}), chatty, "message p99"},
		"slow delivery": {
			&fakeRelay{copies: func(int) []time.Duration { return []time.Duration{3 * time.Second} }}, chatty, "deliver p99",
		},
		"delivery target": {
			&fakeRelay{copies: func(int) []time.Duration { return []time.Duration{time.Second} }},
			chatty + "\nramp = [{users = 1, hold_secs = 20, max_delivery_p99_ms = 250}]", "above the step's maximum",
		},
		"slow at p95": {
			on("EVENT", reaction{delay: time.Second}), chatty + "\nabort.max_p95_ms = 800", "message p95",
		},
		"login deferred":        {on("AUTH", reaction{reject: "rate-limited: busy; retry in 2s"}, 1), "", ""},
		"error rate":            {on("EVENT", reaction{reject: "error: no"}, 1), chatty, "message failed 1 of"},
		"tolerated errors":      {on("EVENT", reaction{reject: "error: no"}, 1), chatty + "\nabort.max_error_rate = 0.2", ""},
		"failure in the ramp":   {on("AUTH", reaction{reject: "error: no"}, 1), "", "connect failed 1 of 2"},
		"closed subscription":   {on("REQ", reaction{closeLater: true}, 1), "", "subscribe_eose failed 1 of"},
		"rejected subscription": {on("REQ", reaction{reject: "error: no"}, 1), "", "subscribe_eose failed 1 of"},
		"admission store down": {
			on("EVENT", reaction{reject: "rate-limited: shared admission unavailable"}), chatty, "message failed",
		},
		"HTTP 503":           {on("/query", reaction{status: http.StatusServiceUnavailable}), polling, "agent_poll failed"},
		"missing hot thread": {&fakeRelay{}, "hot_thread = {authors = 1, replies_per_hour = 3600}", "thread_fetch failed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := tc.relay.run(t, twoSteps, tc.settings)
			if tc.reason == "" {
				require.NoError(t, r.Err())
				require.Len(t, r.Steps, 2)
				return
			}
			require.Len(t, r.Steps, 1)
			require.GreaterOrEqual(t, r.Steps[0].End, 20.0, "limits apply at the end of the hold")
			require.Contains(t, r.Steps[0].AbortReason, tc.reason)
			require.Error(t, r.Err())
		})
	}
}

func TestRun_QuotaRejectionsAreNotErrors(t *testing.T) {
	for op, r := range map[string]*report.Report{
		"message":    on("EVENT", reaction{reject: "rate-limited: quota exceeded; retry in 1s"}, 2, 4).run(t, chatty),
		"agent_poll": on("/query", reaction{status: http.StatusTooManyRequests}, 2, 4).run(t, polling),
	} {
		require.NoError(t, r.Err())
		require.EqualValues(t, 2, r.Total().Ops[op].Throttled)
		require.Empty(t, r.Total().Failures)
		require.Len(t, r.Warnings, 1)
		require.Regexp(t, `throttled in step 1 \(2 of \d+ `+op, r.Warnings[0])
	}
}

func TestRun_ClosedSubscriptionEndsSession(t *testing.T) {
	total := on("REQ", reaction{closeLater: true}, 1).run(t).Total()
	require.EqualValues(t, 2, total.Ops["connect"].Count)
	require.Equal(t, map[string]int64{"subscribe_eose: error: lagged": 1}, total.Failures)
}

func TestRun_TolerateOverload(t *testing.T) {
	unavailable := reaction{status: http.StatusServiceUnavailable}
	for name, tc := range map[string]struct {
		relay            *fakeRelay
		settings, reason string
	}{
		"timeout":        {on("AUTH", reaction{delay: never}, 1), brief, ""},
		"unfinished":     {on("EVENT", reaction{delay: never}, 1), brief + "\n" + chatty, ""},
		"shed event":     {on("EVENT", reaction{reject: "error: timed out, try again"}, 1), brief + "\n" + chatty, ""},
		"shed request":   {on("/query", unavailable, 1), polling, ""},
		"outage":         {on("/query", unavailable), polling, "agent_poll failed all"},
		"internal error": {on("EVENT", reaction{reject: "error: internal"}, 1), brief + "\n" + chatty, "message failed 1 of"},
		"loss":           {&fakeRelay{copies: func(int) []time.Duration { return nil }}, brief + "\n" + chatty, "were lost"},
	} {
		t.Run(name, func(t *testing.T) {
			r := tc.relay.run(t, tc.settings, "abort = {tolerate_overload = true, max_error_rate = 0}")
			if tc.reason != "" {
				require.ErrorContains(t, r.Err(), tc.reason)
				return
			}
			require.NoError(t, r.Err())
			require.Len(t, r.Total().Failures, 1, "the error is still reported")
		})
	}
}

func TestRun_Deadlines(t *testing.T) {
	for op, tc := range map[string]struct {
		request, settings string
		seconds           float64
	}{
		"connect":        {"AUTH", "", 10},
		"subscribe_eose": {"REQ", "", 10},
		"message":        {"EVENT", chatty, 30},
		"history":        {`"limit":50`, "", 30},
		"desktop_emoji":  {emojiRead, desktopApp, 30},
		"agent_poll":     {"/query", polling, 60},
	} {
		t.Run(op, func(t *testing.T) {
			total := on(tc.request, reaction{delay: never}, 1).run(t, tc.settings).Total()
			require.Equal(t, map[string]int64{op + ": timeout": 1}, total.Failures)
			require.InEpsilon(t, 1000*tc.seconds, total.Ops[op].Max, 0.01)
		})
	}
}

func TestRun_Shutdown(t *testing.T) {
	const (
		canceled = "were canceled"
		replying = "human = {messages_per_hour = 3600, thread_reply_fraction = 1}\nshape.thread_roots_per_channel = 1"
	)
	stall := reaction{delay: never}
	for name, tc := range map[string]struct {
		relay                         *fakeRelay
		settings, op, failure, reason string
		count                         int64
	}{
		"slow connect":    {on("AUTH", reaction{delay: 8 * time.Second}), lenient, "connect", "", "", 1},
		"stalled connect": {on("AUTH", stall), "", "connect", "timeout", "connect failed 1 of 1", 1},
		"canceled connect": {
			on("AUTH", stall), "target.connect_timeout_secs = 30", "connect", "unfinished at stop", canceled, 1,
		},
		"canceled publish": {on("EVENT", stall, 1), lenient + chatty, "message", "unfinished at stop", canceled, 1},
		"canceled history": {on(`"limit":50`, stall), lenient, "history", "unfinished at stop", canceled, 1},
		"canceled request": {on("/query", stall, 1), lenient + polling, "agent_poll", "unfinished at stop", canceled, 1},
		"abandoned EOSE":   {on("REQ", stall), "", "subscribe_eose", "", "", 0},
		"abandoned read":   {on(emojiRead, stall), desktopApp, "desktop_emoji", "", "", 0},
		"abandoned lookup": {on("/query", stall), replying, "http_query", "", "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := tc.relay.run(t, brief, tc.settings)
			require.Positive(t, r.Steps[0].Ops[tc.op].Pending)
			require.Empty(t, r.Steps[0].AbortReason, "a pending operation has not failed")
			require.Equal(t, tc.count, r.Shutdown.Ops[tc.op].Count)
			require.NotContains(t, r.Total().Ops, "reply")
			if tc.reason == "" {
				require.NoError(t, r.Err())
				require.Empty(t, r.Shutdown.Failures)
				return
			}
			require.ErrorContains(t, r.Err(), tc.reason)
			require.Equal(t, map[string]int64{tc.op + ": " + tc.failure: 1}, r.Shutdown.Failures)
			if tc.reason == canceled {
				require.InDelta(t, 15, r.Shutdown.End-r.Shutdown.Start, 0.001)
			}
		})
	}
}

func TestRun_PanicFailsStep(t *testing.T) {
	var r *report.Report
	new(fakeRelay).serve(t, []string{chatty, twoSteps}, func(ctx context.Context, s *scenario.Scenario) {
		s.Population.Channels = 0 // picking a channel panics
		r = Run(ctx, s, Options{})
	})
	require.ErrorContains(t, r.Err(), "step 1 (1 clients): a client panicked")
	require.Len(t, r.Steps, 1)
}

func TestRun_InterruptKeepsResults(t *testing.T) {
	var r *report.Report
	new(fakeRelay).serve(t, []string{chatty}, func(ctx context.Context, s *scenario.Scenario) {
		ctx, cancel := context.WithTimeout(ctx, 12*time.Second)
		defer cancel()
		r = Run(ctx, s, Options{})
	})
	require.ErrorContains(t, r.Err(), "interrupted")
	require.Len(t, r.Timeline, 2)
	require.Positive(t, r.Total().Ops["message"].Count)
}

func TestRun_MeasuresStormRecovery(t *testing.T) {
	r := on(emojiRead, reaction{delay: 4 * time.Second}).run(t, desktopApp, legacyMode, "abort.max_p99_ms = 9000",
		"ramp = [{users = 2, hold_secs = 9}, {users = 3, hold_secs = 9, reconnect_all = true}]")
	require.NoError(t, r.Err())
	require.EqualValues(t, 3, r.Steps[1].Ops["storm_recovery"].Count)
	require.InEpsilon(t, 4000, r.Steps[1].Ops["storm_recovery"].Max, 0.01)
}

func TestRun_RejectedReadsAreNotARecovery(t *testing.T) {
	relay := on(emojiRead, reaction{delay: time.Second, status: http.StatusServiceUnavailable}, 2)
	recovery := relay.run(t, desktopApp, legacyMode, reconnect).Total().Ops["storm_recovery"]
	require.EqualValues(t, 1, recovery.Errors)
	require.InEpsilon(t, 1000, recovery.Max, 0.01)
}

func TestRun_FailsStormThatShedsReadsOfAllClients(t *testing.T) {
	const clients = 20
	var allButFirst []int
	for i := range 5 * clients {
		allButFirst = append(allButFirst, i+2)
	}
	r := on(emojiRead, reaction{status: http.StatusServiceUnavailable}, allButFirst...).run(t, desktopApp, legacyMode,
		"abort.tolerate_overload = true",
		"ramp = [{users = 19, hold_secs = 9}, {users = 20, hold_secs = 9, reconnect_all = true}]")
	recovery := r.Total().Ops["storm_recovery"]
	require.Equal(t, []int64{clients, clients}, []int64{recovery.Count, recovery.Errors})
	require.ErrorContains(t, r.Err(), "storm_recovery failed 20 of 20")
}

func TestRun_NoisyTenantIsExemptFromLimits(t *testing.T) {
	noisyChannel := (&scenario.Scenario{RunID: "test"}).ChannelID(0, 0)
	r := on(noisyChannel, reaction{reject: "error: no"}).run(t, "human.messages_per_hour = 720", "population.humans = 2",
		"shape.communities = 2", "noisy_tenant.multiplier = 10", `target.community_host_template = "c{i}.localhost"`)
	require.NoError(t, r.Err())
	ops := r.Total().Ops
	require.Positive(t, ops["noisy_message"].Errors)
	require.Greater(t, ops["noisy_message"].Count, 5*ops["message"].Count)
}

func TestRun_AppliesWideActivityShare(t *testing.T) {
	relay := new(fakeRelay)
	r := relay.run(t, "human.messages_per_hour = 10000", "shape.wide_channels = 1",
		"population = {wide_member_fraction = 1, wide_activity_share = 0.8}")
	wide := relay.matching(`["h","` + (&scenario.Scenario{RunID: "test"}).ChannelID(0, 0))
	require.InDelta(t, 0.8, float64(len(wide))/float64(r.Total().Ops["message"].Count), 0.1)
}

func TestRun_PlaintextAddressKeepsPublicURL(t *testing.T) {
	relay := new(fakeRelay)
	r := relay.run(t, polling, brief,
		`target = {ws_url = "wss://a.invalid", community_host_template = "{run}.invalid", connect_addr = "localhost:1"}`)
	require.NoError(t, r.Err())
	require.Len(t, relay.matching(`["relay","wss://test.invalid"]`), 1)
	require.NotEmpty(t, relay.matching("/query"))
}

func TestExceeded_FailsIfGeneratorIsLate(t *testing.T) {
	step := report.Step{Ops: report.Ops{report.OpLag: {Count: 1, P99: 101}}}
	require.Contains(t, exceeded(step, scenario.Abort{MaxLag: 100, TolerateOverload: true}), "was the bottleneck")
	require.Empty(t, exceeded(step, scenario.Abort{MaxLag: 101, MaxP99: 1}))
}

func TestRun_ProbesItsLagThroughoutAStep(t *testing.T) {
	require.InDelta(t, 50, new(fakeRelay).run(t, brief).Total().Ops[report.OpLag].Count, 2)
}

func TestRun_ChecksDeliveriesThatItDoesNotTime(t *testing.T) {
	relay := onePercent()
	total := relay.run(t, oneRoom, "population.timed_fraction = 0").Total()
	require.Equal(t, report.Deliveries{Lost: int64(relay.deliveries / 100)}, total.Deliveries)
	require.Zero(t, total.Ops[OpDeliver].Count)
}

func TestFleet_AwaitDeliveriesCountsLossInTheCurrentStep(t *testing.T) {
	onePercent().serve(t, []string{oneRoom}, func(ctx context.Context, s *scenario.Scenario) {
		f := Start(ctx, s, Options{})
		defer f.Stop()
		require.Zero(t, f.Step(ctx, 0).Lost)
		require.Positive(t, f.During(func() { f.AwaitDeliveries(ctx) }).Lost)
	})
}

func TestRun_AgentsWorkInTurns(t *testing.T) {
	relay := &fakeRelay{}
	ops := relay.run(t, "population = {humans = 0, agents = 1}", "ramp = [{users = 1, hold_secs = 600}]",
		"agent = {presence_interval_secs = 10, channel_subscriptions = true, turn = {per_hour = 3600, mean_secs = 30}}",
	).Total().Ops
	turns := float64(ops["turn_reply"].Count)
	require.InDelta(t, 600/31, turns, 5)
	require.InEpsilon(t, 3*turns, ops["turn_read"].Count, 0.1)
	require.InEpsilon(t, 30*turns, ops["observer_frame"].Count, 0.25)
	require.InEpsilon(t, 10*turns, ops["typing"].Count, 0.25)
	require.InEpsilon(t, 60, ops["presence"].Count, 0.5)
	require.InEpsilon(t, 4*turns, ops["turn_context"].Count, 0.1)
	require.EqualValues(t, 4, ops["subscribe_eose"].Count)
}

func TestRun_CountsOnlyTypingAndPresenceAsShed(t *testing.T) {
	relay := on("EVENT", reaction{reject: "error: overloaded, try again later"})
	ops := relay.run(t, brief, lenient, "human.messages_per_hour = 36000\nhuman.typing_per_hour = 36000").Total().Ops
	require.Positive(t, ops["typing"].Shed)
	require.Equal(t, ops["typing"].Shed, ops["typing"].Throttled)
	require.Zero(t, ops["typing"].Errors)
	require.Positive(t, ops["message"].Errors)
	require.Zero(t, ops["message"].Shed)
}
