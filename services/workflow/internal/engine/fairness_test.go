package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/workflow/internal/budget"
)

// copyFor stores n copies of a workflow for the named user, and returns a request that triggers one.
func (f *fixture) copyFor(hook Hook, name string, n int) Hook {
	f.Helper()
	user := nostrtest.PubKey(name)
	ids := column[uuid.UUID](f, `
WITH original AS (SELECT * FROM workflow.definitions WHERE key = $1),
ids AS (SELECT gen_random_uuid() AS id FROM generate_series(1, $3::int)),
m AS (INSERT INTO ingest.channel_members SELECT community_id, channel_id, $2, 'admin' FROM original
    ON CONFLICT DO NOTHING),
v AS (INSERT INTO workflow.versions SELECT ids.id, version, source FROM workflow.versions, ids WHERE definition = $1)
INSERT INTO workflow.definitions (key, id, community_id, channel_id, owner, version, trigger_type, secret_hash)
SELECT ids.id, ids.id, community_id, channel_id, $2, version, trigger_type, secret_hash FROM original, ids
RETURNING id`, hook.Workflow, user[:], n)
	return Hook{Community: hook.Community, Workflow: ids[0]}
}

// addAgent makes the named key an agent of the owner of the fixture's workflows.
func (f *fixture) addAgent(community tenant.ID, name string) {
	agent := nostrtest.PubKey(name)
	f.exec(`INSERT INTO ingest.agents (community_id, pubkey, owner) VALUES ($1, $2, $3)`, community, agent[:], owner[:])
}

func (f *fixture) runsOf(hook Hook) int {
	return len(column[uuid.UUID](f, `SELECT id FROM workflow.runs WHERE definition = $1`, hook.Workflow))
}

func TestStartPending_SharesSlotsByPerson(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	busy := f.create(onWebhook, postStep)
	f.addAgent(busy.Community, "bot")
	bot := f.copyFor(busy, "bot", 1)
	first := f.trigger(busy)
	f.trigger(busy)
	delegated := f.trigger(bot)
	other := f.trigger(f.copyFor(busy, "bob", 1))
	f.finish(first)
	require.Equal(t, api.StatusRunning, f.get(other).status, "a free slot goes to the person with the fewest")
	require.Equal(t, api.StatusPending, f.get(delegated).status)

	f.cfg.MaxConcurrentRuns = 12
	for range 10 {
		f.trigger(bot)
	}
	require.Len(t, column[uuid.UUID](f, `SELECT id FROM workflow.runs WHERE status = 'running'`), 3+1)
}

func TestFireSchedules_IsRoundRobinByCommunityAndPerson(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const hourly = "on: schedule, interval: 1h"
	busy := f.create(hourly, postStep)
	f.copyFor(busy, "owner", batchSize)
	f.exec(`UPDATE workflow.definitions SET next_fire_at = to_timestamp(3599)`)
	neighbor := f.copyFor(busy, "bob", 1)
	stranger := f.create(hourly, postStep)
	f.exec(`UPDATE workflow.definitions SET next_fire_at = to_timestamp(3600) WHERE next_fire_at IS NULL`)
	require.NoError(t, f.fireSchedules(t.Context(), time.Unix(3600, 0)))
	require.Equal(t, 1, f.runsOf(neighbor))
	require.Equal(t, 1, f.runsOf(stranger))
}

func TestHandleEvents_LimitsBacklogOfPerson(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	busy := f.create("on: message_posted", postStep)
	f.addAgent(busy.Community, "bot")
	bot := f.copyFor(busy, "bot", 1)
	other := f.copyFor(busy, "bob", 1)
	f.cfg.MaxConcurrentRuns = 0
	f.deliver(busy.Community, "alice", time.Now())
	f.exec(`UPDATE workflow.runs SET weight = $2 WHERE definition = $1`, busy.Workflow, maxPendingPerPerson-2)
	f.deliver(busy.Community, "carol", time.Now())
	require.Equal(t, 3, f.runsOf(busy)+f.runsOf(bot))
	require.Equal(t, 2, f.runsOf(other))
	require.Equal(t, []string{"backlog_full"}, column[string](f, `SELECT reason FROM workflow.skips`))
}

func TestCallWebhook_PassesOnAgentReply(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	second := f.create(onWebhook, postStep)
	first := f.create("on: message_posted", f.hookServer(&second))
	prompt := nostrtest.Event(t, "alice").ID.String()
	f.deliver(first.Community, "bot", time.Now(), nostrtest.Tag(kind.AgentReplyTag, prompt))
	require.Equal(t, 2, f.finishAll())
	var tags [][]string
	for _, tag := range f.messages[0].GetTags() {
		tags = append(tags, tag.GetValues())
	}
	require.Contains(t, tags, []string{kind.AgentReplyTag, prompt})
}

func TestAdvance_WaitsForRateOfPerson(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	busy := f.create(onWebhook, postStep)
	f.addAgent(busy.Community, "bot")
	delegated := f.trigger(f.copyFor(busy, "bot", 1))
	other := f.trigger(f.copyFor(busy, "bob", 1))
	account := budget.Account{QuotaOwner: budget.QuotaOwner(busy.Community, owner[:])}
	f.budget.Spend(account, 0, 1<<30, time.Now().Add(time.Hour))
	wait, err := f.step(delegated)
	require.NoError(t, err)
	require.Positive(t, wait)
	require.Empty(t, f.messages)
	require.Equal(t, api.StatusCompleted, f.finish(other).status)
}

func TestAdvance_WaitsForQuotaOfCommunity(t *testing.T) {
	f := newFixture(t)
	var steps []string
	for i := range 50 {
		steps = append(steps, fmt.Sprintf("{id: s%d, action: send_message, text: hi}", i))
	}
	limited := f.create(onWebhook, strings.Join(steps, ", "))
	f.exec(`UPDATE ingest.communities SET quotas = '{"event-rate": 1}'`)
	start := time.Now()
	require.Equal(t, api.StatusRunning, f.finish(f.trigger(limited)).status)
	require.LessOrEqual(t, len(f.messages), 2+int(time.Since(start).Seconds()), "each step publishes three events")
	require.Equal(t, api.StatusCompleted, f.finish(f.trigger(f.create(onWebhook, postStep))).status)
}

func TestHandleEvents_SkipsOnlyPersonWithSlowFilters(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	// One evaluation uses up the budget.
	f.filterTime = limit.NewShares(nil, "", limit.Rated(limit.Rate{Per: limit.PerPerson, PerSecond: 0.01, Burst: 1}))
	busy := f.create("on: message_posted", postStep)
	f.deliver(busy.Community, "alice", time.Now())
	other := f.copyFor(busy, "bob", 1)
	f.deliver(busy.Community, "carol", time.Now())
	require.Equal(t, 1, f.runsOf(busy))
	require.Equal(t, 1, f.runsOf(other))
	require.Equal(t, []string{"slow_filters"}, column[string](f, `SELECT reason FROM workflow.skips`))
}

// A batch is handled again if its transaction fails, and it can span hours after an outage.
func TestHandleEvents_AcceptsEarlierEventsAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	hook := f.create("on: message_posted", postStep)
	f.deliver(hook.Community, "alice", time.Now().Add(time.Hour))
	f.deliver(hook.Community, "bob", time.Now())
	require.Equal(t, 2, f.runsOf(hook))
}

// A channel's schedules must not cost the community's triggers any time.
func TestHandleEvents_LoadsOnlyWorkflowsThatListen(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	schedule := f.create("on: schedule, interval: 1h", postStep)
	f.exec(`UPDATE workflow.definitions SET trigger_type = 'schedule'`)
	listeners, err := f.findListeners(t.Context(), f.batch(schedule.Community, "alice", time.Now()).Messages)
	require.NoError(t, err)
	for _, workflows := range listeners {
		require.Empty(t, workflows)
	}
}
