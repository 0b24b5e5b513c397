package engine

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

const (
	onWebhook = "on: webhook"
	postStep  = "{id: post, action: send_message, text: hi}"
)

func TestAdvance_RepeatsIdenticalEventAfterUnknownOutcome(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.trigger(f.create(onWebhook, postStep))
	f.exec(`UPDATE workflow.runs SET step_started_at = to_timestamp(1000)`)
	stale := f.get(id)
	f.verdict = fault.Overloaded
	_, err := f.step(id)
	require.Error(t, err)

	f.Engine, f.verdict = f.newReplica(), fault.Duplicate
	require.Equal(t, api.StatusCompleted, f.finish(id).status)
	require.Equal(t, f.messages[0].String(), f.messages[1].String())
	require.EqualValues(t, 1000, f.messages[1].GetCreatedAt())

	_, err = f.advance(t.Context(), advanceArgs{id, stale.revision}, 1)
	require.ErrorIs(t, err, errStale)
	require.ErrorIs(t, f.save(t.Context(), stale), errStale)
	require.Len(t, f.messages, 2)
}

func TestAdvance_AppliesErrorPolicy(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	keys := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/hang":
			<-r.Context().Done()
			return
		case "/large":
			defer w.Write(make([]byte, maxResponseBytes+1))
		case "/down":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/flaky":
			if len(keys) == 0 {
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}
		keys <- r.Header.Get("Idempotency-Key")
	}))
	defer server.Close()
	const retry = "retry: {attempts: 3, backoff: 0}"
	for _, tc := range []struct {
		name, url, fields, code string
		requests                int
	}{
		{"an error status fails", server.URL + "/down", "", "webhook_failed", 1},
		{"retry succeeds", server.URL + "/flaky", retry, "", 2},
		{"retries exhausted", server.URL + "/down", retry, "webhook_failed", 3},
		{"continue", server.URL + "/down", retry + ", on_error: continue", "", 3},
		{"large response", server.URL + "/large", retry, "webhook_failed", 1},
		{"timeout", server.URL + "/hang", "timeout_secs: 1", "step_timeout", 0},
		{"internal address", "http://127.0.0.2", retry, "webhook_blocked", 0},
		{"bad condition", server.URL, "if: trigger_x == ''", "condition_error", 0},
	} {
		steps := "{id: a, action: call_webhook, url: '" + tc.url + "', " + tc.fields + "}, " + postStep
		r := f.finish(f.trigger(f.create(onWebhook, steps)))
		if tc.code == "" {
			require.Equal(t, api.StatusCompleted, r.status, tc.name)
		} else {
			require.Equal(t, api.StatusFailed, r.status, tc.name)
			require.Equal(t, tc.code, r.Failure.Code, tc.name)
		}
		require.Len(t, keys, tc.requests, tc.name)
		for r.Step = 0; len(keys) > 0; {
			require.Equal(t, r.stepKey().String(), <-keys, tc.name)
		}
	}
}

func TestStartPending_LimitsEachCommunity(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	busy := f.create(onWebhook, "{id: a, action: delay, duration: 3d}")
	first := f.trigger(busy)
	for range testRunLimit + 1 {
		f.trigger(busy)
	}
	f.trigger(f.create(onWebhook, postStep))
	const statuses = `SELECT status FROM workflow.runs ORDER BY created_at`
	require.Equal(t, []string{"running", "running", "pending", "pending", "running"}, column[string](f, statuses))
	f.finish(first)
	require.Equal(t, []string{"waiting", "running", "running", "pending", "running"}, column[string](f, statuses))

	f.exec(`INSERT INTO workflow.runs (id, community_id, definition, version, trigger)
SELECT gen_random_uuid(), community_id, definition, version, trigger
FROM workflow.runs, generate_series(5, 10000) WHERE id = $1`, first)
	_, err := f.StartHook(t.Context(), busy)
	require.Equal(t, fault.RateLimited, fault.ReasonOf(err))
}

func TestFireSchedules_FiresEachInstantOnceAcrossDST(t *testing.T) {
	t.Parallel()
	newYork, err := time.LoadLocation("America/New_York")
	require.NoError(t, err)
	f := newFixture(t)
	replicas := []*Engine{f.Engine, f.newReplica()}
	// In 2027, the clock skips 02:30 on March 14 and repeats 01:30 on November 7.
	for _, month := range []time.Month{time.March, time.November} {
		f.exec(`DELETE FROM workflow.definitions`)
		f.create("on: schedule, cron: '30 1,2 * * *', timezone: America/New_York", postStep)
		start := time.Date(2027, month, 1, 1, 30, 0, 0, newYork)
		f.exec(`UPDATE workflow.definitions SET next_fire_at = $1`, start)
		var want []string
		for now := start; now.Month() == month; now = now.Add(time.Hour) {
			var g errgroup.Group
			for _, e := range replicas {
				g.Go(func() error { return e.fireSchedules(t.Context(), now) })
			}
			require.NoError(t, g.Wait())
			if day := now.Format("01-02"); now.Hour() == 12 && day == "03-14" {
				want = append(want, day+" 01:30", day+" 03:00")
			} else if now.Hour() == 12 {
				want = append(want, day+" 01:30", day+" 02:30")
			}
		}
		require.Equal(t, want, column[string](f, `
SELECT to_char(triggered_at AT TIME ZONE 'America/New_York', 'MM-DD HH24:MI') FROM workflow.runs ORDER BY 1`))
		require.Empty(t, column[string](f, `SELECT reason FROM workflow.skips`))
	}
}

func TestTick_MergesMissedInstants(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create("on: schedule, interval: 1h", postStep)
	f.exec(`UPDATE workflow.definitions SET next_fire_at = to_timestamp(3600)`)
	for range 2 {
		require.NoError(t, f.tick(t.Context(), time.Unix(36000, 0)))
	}
	require.Equal(t, []string{"3600"}, column[string](f, `SELECT trigger->>'timestamp' FROM workflow.runs`))
	require.Equal(t, []string{"missed_schedule"}, column[string](f, `SELECT reason FROM workflow.skips`))
}

func TestTick_FiresOnlyOnTheElectedReplica(t *testing.T) {
	f := newFixture(t)
	f.create("on: schedule, interval: 1h", "{id: a, action: delay, duration: 60}")
	f.exec(`UPDATE workflow.definitions SET next_fire_at = now()`)
	leader := f.newReplica()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = leader.Run(ctx, func() {}) })
	require.Eventually(t, func() bool {
		return len(column[bool](f, `SELECT true FROM workflow.river_leader`)) > 0
	}, time.Minute, 10*time.Millisecond)

	require.NoError(t, f.Tick(ctx))
	require.Empty(t, f.runIDs())
	require.NoError(t, leader.Tick(ctx))
	require.Len(t, f.runIDs(), 1)
}

// deliver passes a chat message, committed at the given time, to the engine.
func (f *fixture) deliver(community tenant.ID, author string, at time.Time, opts ...nostrtest.Option) {
	f.Helper()
	require.NoError(f, f.HandleEvents(f.Context(), f.batch(community, author, at, opts...)))
}

func (f *fixture) batch(community tenant.ID, author string, at time.Time, opts ...nostrtest.Option) *commitlog.Batch {
	f.Helper()
	channel := column[int64](f, `SELECT id FROM ingest.channels WHERE community_id = $1`, community)[0]
	envelope := &commonv1.Envelope{
		Header: &commonv1.Header{Community: int64(community), Channel: "ops", ChannelId: channel, Kind: 9},
		Raw:    nostrtest.Raw(nostrtest.Event(f, author, append(opts, nostrtest.Kind(9), nostrtest.CreatedAt(1000))...)),
	}
	messages := []*commitlog.Message{{Time: at, Envelope: envelope}}
	return &commitlog.Batch{Community: community, Messages: messages}
}

func (f *fixture) runIDs() []uuid.UUID { return column[uuid.UUID](f, `SELECT id FROM workflow.runs`) }

func TestHandleEvents_StartsOneRunPerNewEvent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	community := f.create("on: message_posted", postStep).Community
	f.create("on: message_posted", postStep) // the same channel ID in another community
	f.deliver(community, "early", time.Now().Add(-time.Hour))
	f.deliver(community, "alice", time.Now())
	f.deliver(community, "alice", time.Now())
	require.Len(t, f.runIDs(), 1)
}

func TestHandleEvents_SkipsStaleAndExpiredEvents(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	community := f.create("on: message_posted", postStep).Community
	f.exec(`UPDATE workflow.definitions SET created_at = now() - interval '1 year'`)
	f.deliver(community, "stale", time.Now().Add(-21*24*time.Hour))
	f.deliver(community, "expired", time.Now(), nostrtest.Tag("expiration", "2000"))
	require.Empty(t, f.runIDs())
	require.Equal(t, []string{"stale"}, column[string](f, `SELECT reason FROM workflow.skips`))

	f.deliver(community, "late", time.Now().Add(-24*time.Hour))
	require.Len(t, f.runIDs(), 1)
}

func TestHandleEvents_LimitsRunsPerChain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.triggerTime = limit.NewShares(nil, "unlimited", limit.Rated())
	community := f.create("on: message_posted", postStep).Community
	f.deliver(community, "alice", time.Now())
	for range maxChainRuns + 1 {
		parent := column[string](f, `SELECT id::text FROM workflow.runs ORDER BY created_at DESC`)[0]
		f.deliver(community, "relay", time.Now(), nostrtest.Tag(kind.WorkflowTag, uuid.New().String(), parent, "post", "1"))
	}
	require.Len(t, f.runIDs(), maxChainRuns)
	require.Equal(t, []string{"chain_full"}, column[string](f, `SELECT reason FROM workflow.skips`))

	f.deliver(community, "bob", time.Now())
	require.Len(t, f.runIDs(), maxChainRuns+1)
}

func TestHandleEvents_DefersOnlyCommunityOverBudget(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	// One event uses up the budget.
	f.triggerTime = limit.NewShares(nil, "", limit.Rated(limit.Rate{Per: limit.PerCommunity, PerSecond: 0.01, Burst: 5}))
	busy, quiet := f.create("on: message_posted", postStep).Community, f.create("on: message_posted", postStep).Community
	f.deliver(busy, "alice", time.Now())
	require.ErrorIs(t, f.HandleEvents(t.Context(), f.batch(busy, "bob", time.Now())), errOverShare)
	f.deliver(quiet, "alice", time.Now())
	require.ElementsMatch(t, []tenant.ID{busy, quiet}, column[tenant.ID](f, `SELECT community_id FROM workflow.runs`))

	f.Engine = f.newReplica()
	f.deliver(busy, "bob", time.Now())
	require.Len(t, f.runIDs(), 3)
}

func TestPurge_DeletesOnlyItsSubject(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	community, other := f.create(onWebhook, postStep).Community, f.create(onWebhook, postStep).Community
	f.deliver(community, "alice", time.Now())
	f.deliver(community, "bob", time.Now())
	f.deliver(other, "alice", time.Now())
	alice := nostrtest.PubKey("alice")
	for i, p := range []commitlog.Purge{
		{Community: community, PubKey: &alice, Until: 999},
		{Community: community, PubKey: &alice, Until: 1000},
		{Community: community, PubKey: &owner, Until: time.Now().Unix()},
		{Community: other},
	} {
		done, err := f.Purge(t.Context(), p)
		require.NoError(t, err)
		require.True(t, done)
		require.Len(t, f.runIDs(), 3-i)
	}
	require.Empty(t, column[string](f, `SELECT source FROM workflow.versions`))
}

func TestPurge_DeletesTheRunsOfAPersonsToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	community := f.create("on: message_posted", postStep).Community
	for _, person := range []string{"alice", "bob"} {
		f.deliver(community, "relay", time.Now(), nostrtest.Content(person),
			nostrtest.Tag(kind.AssistantTag, "script", nostrtest.PubKey(person).String()))
	}
	_, err := f.Purge(t.Context(),
		commitlog.Purge{Community: community, PubKey: new(nostrtest.PubKey("alice")), Until: 1000})
	require.NoError(t, err)
	require.Equal(t, []string{"bob"}, column[string](f, `SELECT trigger->>'text' FROM workflow.runs`))
	require.Equal(t, []string{nostrtest.PubKey("relay").String()},
		column[string](f, `SELECT trigger->>'author' FROM workflow.runs`), "a token gains no rights in a filter")
}

func TestPrune_KeepsUnfinishedAndRecentRuns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	live, deleted := f.create(onWebhook, postStep), f.create(onWebhook, postStep)
	finished, unfinished, orphan := f.finish(f.trigger(live)).id, f.trigger(live), f.trigger(deleted)
	f.exec(`DELETE FROM ingest.events WHERE community_id = $1`, deleted.Community)
	require.Equal(t, errDeleted, f.finish(orphan).Failure)

	f.pruneAt(time.Now())
	require.ElementsMatch(t, []uuid.UUID{finished, unfinished}, f.runIDs())
	f.pruneAt(time.Now().Add(2 * time.Hour))
	require.Equal(t, []uuid.UUID{unfinished}, f.runIDs())
}

func TestAdvance_LimitsCrashesAndTime(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create(onWebhook, "{id: a, action: send_message, text: hi, timeout_secs: 600}")
	for _, tt := range []struct {
		attempt int
		age     time.Duration
		want    *failure
	}{{maxCrashes, 0, nil}, {maxCrashes + 1, 0, errCrashed}, {1, time.Hour, errStepTimeout}} {
		id := f.trigger(hook)
		f.exec(`UPDATE workflow.runs SET step_started_at = $2 WHERE id = $1`, id, time.Now().Add(-tt.age))
		_, err := f.advance(t.Context(), advanceArgs{id, f.get(id).revision}, tt.attempt)
		require.NoError(t, err)
		require.Equal(t, tt.want, f.get(id).Failure)
	}
	require.Len(t, f.messages, 1)
}

func TestSendMessage_DoesNotCompleteIfIngestRefusesIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.verdict = fault.Restricted
	r := f.finish(f.trigger(f.create(onWebhook, postStep)))
	require.Len(t, f.messages, 1)
	require.Equal(t, api.StatusFailed, r.status)
	require.Contains(t, column[string](f, `SELECT r::text FROM workflow.runs r`)[0], "event_rejected")
}
