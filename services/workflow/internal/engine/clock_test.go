package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
)

const wrongBy = 400 * 24 * time.Hour

func (f *fixture) reset() {
	f.Helper()
	for _, reset := range f.Resets() {
		_, err := reset(f.Context(), f.db, time.Now())
		require.NoError(f, err)
	}
}

func TestResets_ResumeAScheduleAfterAWrongClock(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.create("on: schedule, cron: '0 0 1 1 *'", postStep)
	newYear := time.Date(time.Now().UTC().Year()+1, 1, 1, 0, 0, 0, 0, time.UTC)
	f.exec(`UPDATE workflow.definitions SET next_fire_at = $1`, newYear)
	f.reset()
	require.True(t, newYear.Equal(column[time.Time](f, `SELECT next_fire_at FROM workflow.definitions`)[0]))

	require.NoError(t, f.fireSchedules(t.Context(), time.Now().Add(2*wrongBy)))
	f.reset()
	require.NoError(t, f.fireSchedules(t.Context(), newYear.Add(TickInterval)))
	require.Len(t, column[string](f, `SELECT status FROM workflow.runs`), 2, "one run early, and one on time")
}

func TestResets_ReleaseRiversLeaseAndJobs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.trigger(f.create("on: webhook", postStep))
	f.exec(`UPDATE workflow.river_job SET created_at = $1, scheduled_at = $1`, time.Now().Add(wrongBy))
	f.exec(`INSERT INTO workflow.river_leader (elected_at, expires_at, leader_id) VALUES ($1, $1, 'dead')`,
		time.Now().Add(wrongBy))
	f.reset()
	require.Equal(t, []bool{true, true}, column[bool](f, `
SELECT scheduled_at <= now() FROM workflow.river_job UNION ALL SELECT expires_at <= now() FROM workflow.river_leader`))
}

func TestAdvance_RedatesAStepFromTheFuture(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.trigger(f.create("on: webhook", "{id: a, action: delay, duration: 1h}"))
	f.exec(`UPDATE workflow.runs SET step_started_at = $1`, time.Now().Add(wrongBy))
	require.WithinDuration(t, time.Now().Add(time.Hour), f.finish(id).WakeAt, 30*time.Minute)
}

func TestAdvance_ExpiresAnApprovalByTheConfirmedTime(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.trigger(f.create("on: webhook", "{id: a, action: request_approval, from: any, message: ok, timeout: 1h}"))
	r := f.finish(id)
	r.WakeAt = time.Now().Add(-time.Hour)
	f.exec(`UPDATE workflow.runs SET state = $1`, r.state)
	f.exec(`INSERT INTO public.apiary_clock VALUES (1, $1, $1)`, time.Now().Add(-wrongBy))
	require.Equal(t, api.StatusWaitingApproval, f.finish(id).status)
	f.exec(`UPDATE public.apiary_clock SET confirmed_at = now()`)
	require.Equal(t, errExpired.Code, f.finish(id).Failure.Code)
}
