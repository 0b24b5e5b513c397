package clock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

const (
	// Margin is how much later than expected a stored time can be before a Reset changes it. It covers the
	// difference between synchronized clocks, and what is written while the Reset runs.
	Margin = resetTimeout + time.Minute
	// resetTimeout limits one run of all resets.
	resetTimeout = time.Minute
	// minCorrection is the smallest step back that counts as a correction.
	minCorrection = time.Minute
	// resetInterval is how often the resets run without a correction. A restore, a move, or a clock that was
	// wrong only between two readings can also leave deadlines behind.
	resetInterval = time.Hour
)

// Reset moves back the stored times that a clock which was ahead has written, and returns the number of rows
// that it changed. now is never before the confirmed time, so a clock that is behind shortens nothing.
type Reset func(ctx context.Context, db stmt.DB, now time.Time) (int, error)

// Statement returns a Reset that runs a statement whose parameter is now.
func Statement(command func(now time.Time) stmt.Command) Reset {
	return func(ctx context.Context, db stmt.DB, now time.Time) (int, error) {
		tag, err := command(now).Exec(ctx, db)
		return int(tag.RowsAffected()), err
	}
}

// Due returns a Reset for a column that says when work is due, at most limit from now. Work that is due any
// later becomes due now. table includes the schema. Call Due only to initialize a package-level variable.
func Due(table, column string, limit time.Duration) Reset { return moveBack(table, column, limit, 0) }

// Limit is like Due, but sets the column to limit from now. Use it for an expiry or a grace period, and with
// a limit of 0 for the time at which something happened.
func Limit(table, column string, limit time.Duration) Reset {
	return moveBack(table, column, limit, limit)
}

func moveBack(table, column string, limit, to time.Duration) Reset {
	_, name, _ := strings.Cut(table, ".")
	// nullif leaves a deliberate 'infinity' alone.
	update := stmt.Exec2[time.Time, time.Time](
		fmt.Sprintf(`UPDATE %s SET %s = $2 WHERE nullif(%[2]s, 'infinity') > $1`, table, column),
		stmt.Scans(name), stmt.WallClock("only moves a time back"))
	return Statement(func(now time.Time) stmt.Command { return update(now.Add(limit+Margin), now.Add(to)) })
}

// Resetter runs a service's resets at startup, hourly, and when the database's clock or this machine's clock
// has been set back. Periodic work then resumes by itself.
type Resetter struct {
	DB     stmt.DB
	Log    *slog.Logger
	Resets []Reset
	// OnCorrection, if set, is called after the resets if a clock has been set back.
	OnCorrection func(context.Context) error

	latest    time.Time // by the database, at readAt
	readAt    time.Time
	resetAt   time.Time
	corrected bool // stays set until the resets have succeeded
}

// Job returns the job that every replica of the service must run.
func (r *Resetter) Job() lifecycle.Job {
	return lifecycle.Job{
		Name: "deadlines", Local: true, Interval: Interval, Timeout: resetTimeout, Step: lifecycle.Once(r.check),
	}
}

func (r *Resetter) check(ctx context.Context) error {
	start := time.Now()
	reading, err := Read(ctx, r.DB)
	if err != nil {
		return err
	}
	if !r.readAt.IsZero() {
		// Round(0) drops the monotonic reading, which leaves this machine's wall clock.
		shown := min(reading.Latest().Sub(r.latest), start.Round(0).Sub(r.readAt))
		r.corrected = r.corrected || shown < start.Sub(r.readAt)-minCorrection
	}
	r.latest = reading.Latest()
	r.readAt = time.Now()
	if !r.corrected && !r.resetAt.IsZero() && time.Since(r.resetAt) < resetInterval {
		return nil
	}
	if err := r.reset(ctx, reading.Latest()); err != nil {
		return fmt.Errorf("reset deadlines: %w", err)
	}
	r.corrected = false
	r.resetAt = time.Now()
	return nil
}

// reset continues after a failure, because a community that is moving can block a table.
func (r *Resetter) reset(ctx context.Context, now time.Time) (err error) {
	total := 0
	for _, reset := range r.Resets {
		rows, resetErr := reset(ctx, r.DB, now)
		total += rows
		err = errors.Join(err, resetErr)
	}
	if total > 0 {
		r.Log.LogAttrs(ctx, telemetry.LevelNotice, "reset deadlines that a wrong clock had set", slog.Int("rows", total))
	}
	if err == nil && r.corrected && r.OnCorrection != nil {
		return r.OnCorrection(ctx)
	}
	return err
}
