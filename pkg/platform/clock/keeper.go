package clock

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
)

// Interval is how often the confirmed time advances. It is well within the minute that
// public.confirmed_now() allows.
const Interval = 15 * time.Second

// shownMargin widens a period in which a clock was behind. It covers the time between two readings, and the
// skew that an event's created_at may have. It must be less than Tolerance.
const shownMargin = 20 * time.Minute

// sqlAdvance advances the confirmed time to $2 after $1, which the caller has read earlier. Replicas therefore
// do not add up each other's time. A stored time before $1 was set back by a restore, a failover or the
// operator, and the caller's measurement does not apply to it.
//
// If the wall clock is adopted, the time that it shows is no longer an error.
var sqlAdvance = stmt.Query2[time.Time, time.Duration, time.Time](`
WITH advanced AS (
    INSERT INTO public.apiary_clock AS c VALUES (1, now(), now())
    ON CONFLICT (id) DO UPDATE SET (confirmed_at, agreed_at) = (
        SELECT CASE WHEN adopts THEN now() ELSE measured END, CASE WHEN adopts THEN now() ELSE c.agreed_at END
        FROM (SELECT greatest(c.confirmed_at,
            CASE WHEN c.confirmed_at >= $1 THEN $1::timestamptz + $2::interval END)) AS m (measured)
        CROSS JOIN LATERAL (
            SELECT greatest(now() - measured, measured - now()) <= measured - c.agreed_at) AS q (adopts))
    RETURNING confirmed_at
), adopted AS (
    DELETE FROM public.apiary_clock_errors
    WHERE (SELECT confirmed_at FROM advanced) = now() AND now() BETWEEN first_shown AND last_shown
)
SELECT confirmed_at FROM advanced`, stmt.Scans("apiary_clock_errors"), stmt.WallClock("keeps the confirmed time"))

var sqlRecordError = stmt.Exec[period](`
INSERT INTO public.apiary_clock_errors AS e VALUES (@hours_behind, @first_shown, @last_shown)
ON CONFLICT (hours_behind) DO UPDATE
SET first_shown = least(e.first_shown, excluded.first_shown), last_shown = greatest(e.last_shown, excluded.last_shown)`)

var sqlConfirm = stmt.Query2[time.Time, time.Time, bool](`
WITH confirmed AS (
    INSERT INTO public.apiary_clock SELECT 1, now(), now() WHERE now() BETWEEN $1 AND $2
    ON CONFLICT (id) DO UPDATE SET confirmed_at = now(), agreed_at = now()
    RETURNING 1
), adopted AS (
    DELETE FROM public.apiary_clock_errors
    WHERE EXISTS (SELECT FROM confirmed) AND now() BETWEEN first_shown AND last_shown
)
SELECT EXISTS (SELECT FROM confirmed)`, stmt.Scans("apiary_clock_errors"), stmt.WallClock("keeps the confirmed time"))

var sqlRewind = stmt.Exec1[time.Time](`
INSERT INTO public.apiary_clock AS c VALUES (1, least($1, now()), least($1, now()))
ON CONFLICT (id) DO UPDATE SET confirmed_at = least(c.confirmed_at, $1), agreed_at = least(c.confirmed_at, $1)`)

// Confirm makes the database's wall clock the confirmed time, if it is between from and to, and reports
// whether it is. db must have ingest's role.
func Confirm(ctx context.Context, db stmt.DB, from, to time.Time) (confirmed bool, err error) {
	if err := sqlConfirm(from, to).Scan(ctx, db, &confirmed); err != nil {
		return false, fmt.Errorf("confirm the clock: %w", err)
	}
	return confirmed, nil
}

// Rewind sets the confirmed time back to t, unless it is earlier. A restore into a new database calls it,
// because only the archive says anything about the time there.
func Rewind(ctx context.Context, db stmt.DB, t time.Time) error {
	if _, err := sqlRewind(t).Exec(ctx, db); err != nil {
		return fmt.Errorf("set back the confirmed time: %w", err)
	}
	return nil
}

// Keeper advances the confirmed time. Each ingest replica has one. It is safe for concurrent use.
type Keeper struct {
	// DB has ingest's role.
	DB  stmt.DB
	Log *slog.Logger

	mu         sync.Mutex
	last       Reading
	measuredAt time.Time // by the monotonic clock, just after last was read; zero before the first reading
}

// Read returns the state of the clocks. It extrapolates a reading that is newer than Interval, and
// otherwise calls Advance.
func (k *Keeper) Read(ctx context.Context) (Reading, error) {
	k.mu.Lock()
	last := k.last
	elapsed := k.elapsed()
	k.mu.Unlock()
	if elapsed == 0 || elapsed >= Interval {
		return k.Advance(ctx)
	}
	return Reading{
		Wall: last.Wall.Add(elapsed), Stored: last.Stored.Add(elapsed), Confirmed: last.Confirmed.Add(elapsed),
	}, nil
}

// elapsed returns the time since the last reading, or 0 if there is none. The caller holds mu.
func (k *Keeper) elapsed() time.Duration {
	if k.measuredAt.IsZero() {
		return 0
	}
	return time.Since(k.measuredAt)
}

// Advance adds the time since the previous call to the confirmed time, and returns the new state.
func (k *Keeper) Advance(ctx context.Context) (Reading, error) {
	k.mu.Lock()
	previous := k.last
	elapsed := k.elapsed()
	k.mu.Unlock()
	reading, err := advance(ctx, k.DB, previous.Stored, elapsed, time.Now())
	if err != nil {
		return Reading{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.report(ctx, reading)
	k.last = reading
	k.measuredAt = time.Now()
	return reading, nil
}

// advance advances the confirmed time to elapsed after from. local is this machine's wall clock.
func advance(ctx context.Context, db stmt.DB, from time.Time, elapsed time.Duration, local time.Time) (Reading, error) {
	if _, err := sqlAdvance(from, elapsed).One(ctx, db); err != nil {
		return Reading{}, fmt.Errorf("advance the confirmed time: %w", err)
	}
	reading, err := Read(ctx, db)
	if err != nil {
		return Reading{}, err
	}
	// The database's clock dates rows, and this machine's clock decides which created_at an event may have.
	for _, shown := range []time.Time{reading.Wall, local} {
		behind := reading.Stored.Sub(shown)
		if behind <= Tolerance {
			continue
		}
		p := period{
			HoursBehind: int(behind/time.Hour) + 1, FirstShown: shown.Add(-shownMargin), LastShown: shown.Add(shownMargin),
		}
		if _, err := sqlRecordError(p).Exec(ctx, db); err != nil {
			return Reading{}, fmt.Errorf("record that a clock is behind: %w", err)
		}
	}
	return reading, nil
}

// report logs when the clocks begin or cease to differ. The caller holds mu.
func (k *Keeper) report(ctx context.Context, reading Reading) {
	differed := k.last.Offset().Abs() > Tolerance
	switch differs := reading.Offset().Abs() > Tolerance; {
	case differs && !differed:
		k.Log.LogAttrs(ctx, slog.LevelWarn, "the clock is not confirmed, so deletion is held back; run `apiary doctor`",
			slog.Time("clock", reading.Wall), slog.Time("confirmed", reading.Stored))
	case differed && !differs:
		k.Log.LogAttrs(ctx, telemetry.LevelNotice, "the clock is confirmed")
	}
}
