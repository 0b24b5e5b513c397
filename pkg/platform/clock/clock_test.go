package clock

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
)

const day = 24 * time.Hour

// fixture cannot move the wall clock, so it moves the stored times the other way.
type fixture struct {
	*testing.T
	db *pgxpool.Pool
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	t.Parallel()
	f := fixture{t, pgtest.NewAs(t, "apiary_ingest")}
	f.restart()
	return f
}

// jump makes the wall clock ahead by d more than before.
func (f fixture) jump(d time.Duration) {
	f.Helper()
	_, err := f.db.Exec(f.Context(),
		`UPDATE public.apiary_clock SET confirmed_at = confirmed_at - $1::interval, agreed_at = agreed_at - $1::interval`, d)
	require.NoError(f, err)
}

func (f fixture) restart() {
	f.Helper()
	_, err := (&Keeper{DB: f.db, Log: slog.New(slog.DiscardHandler)}).Advance(f.Context())
	require.NoError(f, err)
}

// run lets d pass on the wall clock and on the monotonic clocks of the given number of replicas.
func (f fixture) run(d time.Duration, replicas int) {
	f.Helper()
	f.jump(d)
	from := f.read().Stored
	for range replicas {
		_, err := advance(f.Context(), f.db, from, d, time.Now())
		require.NoError(f, err)
	}
}

func (f fixture) read() Reading {
	f.Helper()
	reading, err := Read(f.Context(), f.db)
	require.NoError(f, err)
	return reading
}

// lag returns how far deletion is behind the wall clock, to the hour.
func (f fixture) lag() time.Duration {
	reading := f.read()
	return reading.Wall.Sub(reading.Confirmed.Time()).Round(time.Hour)
}

func TestNow_IgnoresAJumpAhead(t *testing.T) {
	f := newFixture(t)
	f.jump(400 * day)
	require.Equal(t, 400*day, f.lag(), "before ingest has started")
	for range 3 {
		f.restart()
	}
	require.Equal(t, 400*day, f.lag(), "restarts confirm nothing")
	f.run(10*day, 3)
	require.Equal(t, 400*day, f.lag(), "replicas do not add up their time")
	f.jump(-400 * day)
	require.Zero(t, f.lag())
}

func TestNow_CatchesUpAfterAsLongAsTheStop(t *testing.T) {
	f := newFixture(t)
	f.jump(30 * day)
	f.run(29*day, 1)
	require.Equal(t, 30*day, f.lag())
	f.run(2*day, 1)
	require.Zero(t, f.lag())
	f.jump(day)
	f.restart()
	require.Equal(t, day, f.lag(), "the wait for one stop does not count for the next")
}

func TestConfirm_RequiresTheRightDate(t *testing.T) {
	f := newFixture(t)
	f.jump(30 * day)
	confirmed, err := Confirm(t.Context(), f.db, time.Now().Add(-30*day), time.Now().Add(-29*day))
	require.NoError(t, err)
	require.False(t, confirmed)
	require.Equal(t, 30*day, f.lag())
	confirmed, err = Confirm(t.Context(), f.db, time.Now().Add(-day), time.Now().Add(day))
	require.NoError(t, err)
	require.True(t, confirmed)
	require.Zero(t, f.lag())
}

func TestRewind_OutlastsARunningKeeper(t *testing.T) {
	f := newFixture(t)
	keeper := &Keeper{DB: f.db, Log: slog.New(slog.DiscardHandler)}
	_, err := keeper.Advance(t.Context())
	require.NoError(t, err)
	require.NoError(t, Rewind(t.Context(), f.db, time.Now().Add(-400*day)))
	_, err = keeper.Advance(t.Context())
	require.NoError(t, err)
	require.Equal(t, 400*day, f.lag())
}

func TestAfter_AllowsForAClockThatWasBehind(t *testing.T) {
	f := newFixture(t)
	f.jump(-400 * day)
	f.restart()
	require.Zero(t, f.lag(), "deletion never runs ahead of the wall clock")
	written := time.Now()
	isOld := func(stamp time.Time, after time.Duration) bool {
		cutoff := f.read().Confirmed.Add(after)
		var backdated bool
		require.NoError(t, f.db.QueryRow(t.Context(), `SELECT public.is_backdated($1, $2)`, stamp, cutoff).Scan(&backdated))
		require.Equal(t, !backdated, cutoff.After(stamp), "SQL and Go agree")
		return !backdated
	}
	require.False(t, isOld(written, 399*day))
	require.True(t, isOld(written, 401*day))
	require.True(t, isOld(written.Add(-day), 399*day), "a row from another time")

	_, err := Confirm(t.Context(), f.db, time.Now().Add(-day), time.Now().Add(day))
	require.NoError(t, err)
	require.True(t, isOld(written, day), "the clock was right after all")
}

var resetBackup = Limit("ingest.backup_state", "snapshot_at", 0)

func TestResetter_RunsAtStartupAndAfterACorrection(t *testing.T) {
	f := newFixture(t)
	corrections := 0
	r := &Resetter{
		DB: f.db, Log: slog.New(slog.DiscardHandler), Resets: []Reset{resetBackup},
		OnCorrection: func(context.Context) error {
			corrections++
			return nil
		},
	}
	isReset := func() (reset bool) {
		_, err := f.db.Exec(t.Context(), `UPDATE ingest.backup_state SET snapshot_at = now() + interval '300 days'`)
		require.NoError(t, err)
		require.NoError(t, r.check(t.Context()))
		require.NoError(t, f.db.QueryRow(t.Context(), `SELECT snapshot_at <= now() FROM ingest.backup_state`).Scan(&reset))
		return reset
	}
	require.True(t, isReset(), "at startup")
	require.False(t, isReset(), "not at every interval")
	r.latest = r.latest.Add(400 * day)
	require.True(t, isReset(), "after a correction")
	require.Equal(t, 1, corrections)

	f.jump(-400 * day)
	r.resetAt = time.Time{}
	require.False(t, isReset(), "a clock that is behind shortens nothing")
}
