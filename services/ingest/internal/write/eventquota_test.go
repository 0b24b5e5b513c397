package write_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/eventquota"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func settle(t *testing.T, c *eventquota.Counter) {
	t.Helper()
	for more := true; more; {
		var err error
		more, err = c.Step(t.Context())
		require.NoError(t, err)
	}
}

func setQuota(f *storetest.Fixture, size int64) {
	f.T.Helper()
	_, err := f.UpdateSettings(f.Community, api.Settings{Quotas: &api.Quotas{quota.EventSize: size}})
	require.NoError(f.T, err)
}

func TestCounter_FullCommunityAcceptsOnlyRemovalAndModeration(t *testing.T) {
	f := storetest.New(t).WithKey()
	other := f.NewCommunity("two.example", api.AccessOpen)
	counter := &eventquota.Counter{DB: f.Replica().Events, DefaultQuota: 40_000}
	f.CreateChannel("hall")
	large := f.Chat("bob", "hall", strings.Repeat("x", 40_000))
	spam := f.Chat("carol", "hall", "spam")
	f.MustAccept(large, spam)
	settle(t, counter)

	rejected := f.Chat("bob", "hall", "one more")
	cached, err := f.Events.CommitCached(t.Context(), []*policy.ValidatedEvent{rejected})
	require.NoError(t, err)
	require.True(t, cached.Skipped[f.Community], "another replica's mark must invalidate the cached permission")
	require.Equal(t, policy.StorageFull, f.Submit(rejected))
	require.Equal(t, policy.Duplicate, f.Submit(large))
	f.MustAccept(f.ValidatedEventIn(other, "bob"))

	hall := nostrtest.Channel("hall")
	report := func(content string) *policy.ValidatedEvent {
		return f.Command(f.Community, "bob", nostr.KindReport, nostrtest.Content(content),
			nostrtest.Tag("p", nostrtest.PubKey("carol").String(), "spam"))
	}
	require.Equal(t, policy.StorageFull, f.Submit(report(strings.Repeat("x", 4096))))
	require.Equal(t, policy.StorageFull, f.Submit(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(rejected))...)),
		"a deletion that removes nothing only adds to the log")
	padded := storetest.Deletion(storetest.E(spam), nostrtest.Content(strings.Repeat("x", 4096)))
	require.Equal(t, policy.StorageFull, f.Submit(f.ValidatedEvent("carol", padded...)))
	for _, c := range []*policy.ValidatedEvent{
		report("spam"),
		f.Command(f.Community, "owner", nostr.KindDeleteEvent, hall, storetest.E(spam)),
		f.Command(f.Community, "owner", nostr.KindBan, storetest.P("carol")),
		f.Command(f.Community, "carol", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS")),
	} {
		v := f.Submit(c)
		require.True(t, v.Accepted(), "kind %d: %s", c.Event.Kind, v.Message)
	}
	typing := f.Command(f.Community, "bob", nostr.KindTyping, hall)
	state, err := f.Events.ReadState(t.Context(), []*policy.ValidatedEvent{typing})
	require.NoError(t, err)
	require.Equal(t, policy.Verdict{}, policy.Authorize(typing, state))

	f.MustAccept(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(large))...))
	settle(t, counter)
	f.MustAccept(rejected)

	setQuota(f, 1)
	settle(t, counter)
	last := f.Chat("bob", "hall", "last")
	require.Equal(t, policy.StorageFull, f.Submit(last))
	setQuota(f, 0)
	settle(t, counter)
	f.MustAccept(last)
}

func TestCounter_FullCommunityLimitsWorkflowRuns(t *testing.T) {
	f := storetest.New(t).WithKey()
	f.CreateChannel("hall")
	hall := nostrtest.Channel("hall")
	id := nostrtest.Tag("d", "00000000-0000-4000-8000-000000000001")
	saved := f.Submit(f.Command(f.Community, "owner", nostr.KindWorkflow, id, hall,
		nostrtest.Content("name: x\ntrigger: {on: manual}\nsteps: [{id: a, action: delay, duration: 1}]")))
	require.True(t, saved.Accepted(), saved.Message)
	settle(t, &eventquota.Counter{DB: f.Events, DefaultQuota: 1})

	trigger := f.Command(f.Community, "owner", nostr.KindTriggerWorkflow, id, nostrtest.Content(""))
	require.Equal(t, policy.StorageFull, f.Submit(trigger))
	// A schedule or a webhook still starts runs.
	for size, want := range map[int]policy.Verdict{100: {}, 50_000: policy.StorageFull} {
		card := f.Chat("relay", "hall", strings.Repeat("x", size))
		card.RelaySigned = true
		require.Equal(t, want, f.Submit(card), "%d bytes", size)
	}
}

func TestCounter_MatchesStoredEvents(t *testing.T) {
	f := storetest.New(t).WithKey()
	counter := &eventquota.Counter{DB: f.Events, DefaultQuota: 1 << 30}
	reader := sdkmetric.NewManualReader()
	require.NoError(t, counter.Observe(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)).Meter("test")))
	requireExact := func(step string) {
		t.Helper()
		settle(t, counter)
		stored := f.Count(`
SELECT sum(size + 512) FROM (SELECT size FROM ingest.events UNION ALL SELECT size FROM ingest.held_events) AS e`)
		var collected metricdata.ResourceMetrics
		require.NoError(t, reader.Collect(t.Context(), &collected))
		gauges := map[string]int64{}
		for _, m := range collected.ScopeMetrics[0].Metrics {
			gauges[m.Name] = m.Data.(metricdata.Gauge[int64]).DataPoints[0].Value
		}
		require.Equal(t, map[string]int64{
			"apiary_ingest_quota_used_bytes": int64(stored), "apiary_ingest_quota_limit_bytes": 1 << 30,
		}, gauges, step)
	}
	post := func(text string) *policy.ValidatedEvent {
		message := f.Chat("bob", "hall", text)
		f.MustAccept(message)
		return message
	}
	remove := func(ve *policy.ValidatedEvent) {
		f.MustAccept(f.ValidatedEvent("bob", storetest.Deletion(storetest.E(ve))...))
	}

	f.CreateChannel("hall")
	first := post("first")
	f.Exec(`UPDATE commitlog.heads SET seq = seq + 25000 WHERE community_id = $1`)
	second := post("second")
	requireExact("history of several pages")

	remove(first)
	remove(post("never counted"))
	requireExact("deletions")

	racing := post("racing")
	tx, err := f.Admin.Begin(t.Context())
	require.NoError(t, err)
	defer tx.Rollback(context.WithoutCancel(t.Context()))
	_, err = tx.Exec(t.Context(), `DELETE FROM ingest.events WHERE id = $1`, racing.Event.ID[:])
	require.NoError(t, err)
	settle(t, counter)
	require.NoError(t, tx.Commit(t.Context()))
	requireExact("a count during a deletion")

	f.Set(`{"legal_hold":true}`)
	remove(second)
	remove(post("held before it was counted"))
	require.Equal(t, 2, f.Count(`SELECT count(*) FROM ingest.held_events`))
	requireExact("legal hold")

	f.Set(`{"legal_hold":false}`)
	_, err = (&retention.Holds{DB: f.Events}).Release(t.Context(), clock.Assume(time.Now().Add(time.Hour)), 10)
	require.NoError(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.held_events`))
	requireExact("release")
}
