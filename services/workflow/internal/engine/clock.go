package engine

import (
	"context"
	"errors"
	"fmt"
	"time"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// A leader that has died would keep its lease, and only the leader fires schedules.
var resetLeader = clock.Due("workflow.river_leader", "expires_at", 0)

// sqlWakeJobs makes the jobs due at $2 that were inserted or attempted after $1. A job snoozes again if its run
// is still waiting, and River rescues a job that is no longer running.
var sqlWakeJobs = stmt.Exec2[time.Time, time.Time](`
UPDATE workflow.river_job SET scheduled_at = $2, created_at = least(created_at, $2),
    attempted_at = CASE WHEN attempted_at > $2 THEN $2 ELSE attempted_at END
WHERE greatest(created_at, attempted_at) > $1`, stmt.Scans("river_job"), stmt.WallClock("only moves a time back"))

type scheduleRow struct {
	Key        uuid.UUID
	Version    []byte
	NextFireAt time.Time
}

var sqlSchedulesAfter = stmt.Query1[time.Time, scheduleRow](`
SELECT key, version, next_fire_at FROM workflow.definitions
WHERE public.by_deadline(next_fire_at) AND next_fire_at > $1`,
	stmt.Uses("definitions_due"), stmt.WallClock("only moves a time back"), stmt.CrossesCommunities("definitions"))

// Resets returns what resumes jobs and schedules after a clock that was ahead has been corrected.
func (e *Engine) Resets() []clock.Reset {
	wakeJobs := clock.Statement(func(now time.Time) stmt.Command { return sqlWakeJobs(now.Add(clock.Margin), now) })
	return []clock.Reset{resetLeader, wakeJobs, e.resetSchedules}
}

// resetSchedules moves back each schedule that would skip an instant. It is a clock.Reset.
func (e *Engine) resetSchedules(ctx context.Context, db stmt.DB, now time.Time) (moved int, err error) {
	now = clock.Later(now, time.Now()) // Tick uses this machine's clock
	rows, err := sqlSchedulesAfter(now.Add(clock.Margin)).All(ctx, db)
	if err != nil {
		return 0, fmt.Errorf("list schedules: %w", err)
	}
	for _, row := range rows {
		d, readErr := e.definition(ctx, row.Key, row.Version)
		err = errors.Join(err, readErr)
		if readErr != nil || d.Schedule == nil || !row.NextFireAt.After(d.Schedule.Next(now.Add(clock.Margin))) {
			continue
		}
		// The wrong clock has probably fired this instant early. The extra second gives the run another ID.
		next := d.Schedule.Next(now).Add(time.Second)
		args := rescheduleArgs{Key: row.Key, Version: row.Version, NextFireAt: &row.NextFireAt, Next: next}
		tag, moveErr := sqlReschedule(args).Exec(ctx, db)
		moved += int(tag.RowsAffected())
		err = errors.Join(err, moveErr)
	}
	return moved, err
}

// redate moves back a step that started while a clock was ahead, and reports whether it did. The step's delay
// would otherwise be longer by that much, and its messages would be from the future.
func (e *Engine) redate(ctx context.Context, r *run) (bool, error) {
	if r.stepStartedAt == nil || time.Until(*r.stepStartedAt) <= clock.Margin {
		return false, nil
	}
	reading, err := clock.Read(ctx, e.db)
	if err != nil {
		return false, err
	}
	now := clock.Later(time.Now(), reading.Stored) // this machine's clock may be the wrong one
	ahead := r.stepStartedAt.Sub(now)
	if ahead <= clock.Margin {
		return false, nil
	}
	if !r.WakeAt.Before(*r.stepStartedAt) {
		r.WakeAt = r.WakeAt.Add(-ahead)
	}
	r.stepStartedAt = &now
	r.LastMessageAt = min(r.LastMessageAt, now.Unix())
	return true, nil
}
