// Package clock keeps a wrong wall clock from destroying data (ADR 170).
//
// Whatever deletes or removes by age uses the confirmed time: [Now] in Go, and public.confirmed_now()
// in SQL. The database stores that time, and a [Keeper] advances it only as fast as a monotonic clock.
// If the wall clock differs, the confirmed time adopts it once the difference has lasted for as long
// as it is large, or when the operator confirms it. For example, after a night without power, deletion
// is one night late for one night. A clock that is 400 days ahead would have to stay so for 400 days.
//
// Access is different. A credential or a lease expires by the wall clock, because that fails closed.
//
// A clock that was ahead also leaves deadlines far in the future. A [Resetter] moves them back.
package clock

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Tolerance is the largest difference between the wall clock and the confirmed time that is not
// reported. The alert ApiaryClockUnconfirmed repeats it.
const Tolerance = time.Hour

// Time is the confirmed time, or a cutoff that is derived from it. A statement that deletes by age takes
// a Time instead of a time.Time, so that a caller cannot pass the wall clock.
type Time struct {
	at      time.Time
	periods []period
}

// period is a row of public.apiary_clock_errors.
type period struct {
	HoursBehind           int
	FirstShown, LastShown time.Time
}

// Assume returns t as if it were confirmed. Only tests may call it.
func Assume(t time.Time) Time { return Time{at: t} }

// Add returns t+d.
func (t Time) Add(d time.Duration) Time { return Time{at: t.at.Add(d), periods: t.periods} }

// AddDays returns the time n days of 24 hours after t. Unlike Add, it is not limited to 292 years.
func (t Time) AddDays(n int) Time { return Time{at: t.at.UTC().AddDate(0, 0, n), periods: t.periods} }

// Time returns t as a time.Time.
func (t Time) Time() time.Time { return t.at }

// Unix returns t in Unix seconds.
func (t Time) Unix() int64 { return t.at.Unix() }

// After reports whether t is after the time at which a row with the given timestamp was written. It allows
// for a clock that was behind then, as public.is_backdated does in SQL.
func (t Time) After(stamp time.Time) bool {
	return t.at.After(stamp) && !slices.ContainsFunc(t.periods, func(p period) bool {
		shown := !stamp.Before(p.FirstShown) && !stamp.After(p.LastShown)
		return shown && !t.at.After(stamp.Add(time.Duration(p.HoursBehind)*time.Hour))
	})
}

// TimestamptzValue passes t to Postgres as a timestamptz.
func (t Time) TimestamptzValue() (pgtype.Timestamptz, error) {
	return pgtype.Timestamptz{Time: t.at, Valid: true}, nil
}

// Int64Value passes t to Postgres as a bigint, in Unix seconds.
func (t Time) Int64Value() (pgtype.Int8, error) {
	return pgtype.Int8{Int64: t.Unix(), Valid: true}, nil
}

// Reading is the state of the database's clocks at one instant.
type Reading struct {
	// Wall is the database's wall clock.
	Wall time.Time
	// Stored is the confirmed time as a Keeper last stored it. It is after Wall if the wall clock is behind.
	Stored time.Time
	// Confirmed is the time by which to delete. It is never after Wall.
	Confirmed Time
}

// Offset returns how far the wall clock is ahead of the confirmed time. It is negative if the wall clock
// is behind.
func (r Reading) Offset() time.Duration { return r.Wall.Sub(r.Stored) }

// Latest returns the later of the wall clock and the confirmed time.
func (r Reading) Latest() time.Time { return Later(r.Wall, r.Stored) }

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

type readingRow struct {
	Wall, Stored, Confirmed time.Time
	Periods                 []period
}

var sqlRead = stmt.Query0[readingRow](`
SELECT now() AS wall, coalesce((SELECT confirmed_at FROM public.apiary_clock WHERE id = 1), now()) AS stored,
    public.confirmed_now() AS confirmed,
    ARRAY(SELECT (hours_behind, first_shown, last_shown) FROM public.apiary_clock_errors) AS periods`,
	stmt.Scans("apiary_clock_errors"))

// Read returns the state of the database's clocks. Every service's role may call it.
func Read(ctx context.Context, db stmt.DB) (Reading, error) {
	row, err := sqlRead().One(ctx, db)
	if err != nil {
		return Reading{}, fmt.Errorf("read the database's clock: %w", err)
	}
	return Reading{Wall: row.Wall, Stored: row.Stored, Confirmed: Time{at: row.Confirmed, periods: row.Periods}}, nil
}

// Now returns the time by which to delete.
func Now(ctx context.Context, db stmt.DB) (Time, error) {
	reading, err := Read(ctx, db)
	return reading.Confirmed, err
}

// LogSweep logs that a sweep has deleted count items, such as "expired events", unless count is 0. Use
// telemetry.LevelNotice for what a person could miss, and slog.LevelInfo for the relay's bookkeeping.
func LogSweep(ctx context.Context, log *slog.Logger, level slog.Level, what string, count int) {
	if count > 0 {
		log.LogAttrs(ctx, level, "swept old data", slog.String("what", what), slog.Int("count", count))
	}
}
