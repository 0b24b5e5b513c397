package admin_test

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	period "github.com/apiary-relay/apiary/pkg/model/retention"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// retentionFixture has the channels "a" and "b". Events are years old unless they are marked recent.
type retentionFixture struct {
	*storetest.Fixture

	server *retention.Server
}

func newRetentionFixture(t *testing.T) retentionFixture {
	t.Helper()
	f := storetest.New(t)
	f.CreateChannel("a")
	f.CreateChannel("b")
	return retentionFixture{f, &retention.Server{DB: f.Events, Communities: f.Communities}}
}

func recent() nostrtest.Option { return nostrtest.CreatedAt(time.Now().Unix()) }

func (f retentionFixture) exec(sql string, args ...any) {
	f.T.Helper()
	_, err := f.Admin.Exec(f.T.Context(), sql, args...)
	require.NoError(f.T, err)
}

// set changes or previews the period of a channel, or of the community if channel is empty.
func (f retentionFixture) set(channel string, days int32, preview bool) (result api.Retention) {
	ctx := f.T.Context()
	change := api.RetentionChange{Host: "one.example", Channel: channel, Days: &days}
	var err error
	switch {
	case preview:
		result, err = f.server.Preview(ctx, httpapi.Caller{}, change)
	case channel != "":
		result, err = f.server.SetChannel(ctx, httpapi.Caller{}, change)
	default:
		_, err = f.UpdateSettings(f.Community, api.Settings{RetentionDays: new(int(days))})
		require.NoError(f.T, err)
		result, err = f.server.Get(ctx, httpapi.Caller{}, api.HostQuery{Host: change.Host})
	}
	require.NoError(f.T, err)
	return result
}

// pass lets time pass for the periods that have yet to start.
func (f retentionFixture) pass(d time.Duration) {
	for _, table := range []string{"communities", "channels"} {
		f.exec(`UPDATE ingest.`+table+` SET retention_starts_at = retention_starts_at - $1::interval`, d)
	}
}

func (f retentionFixture) makeDue() {
	f.pass(api.RetentionDelay)
	f.exec(`UPDATE ingest.communities SET retention_due_at = now() WHERE retention_due_at IS NOT NULL`)
}

func (f retentionFixture) sweep() retention.Deleted {
	f.makeDue()
	deleted, _, err := f.server.Sweep(f.T.Context())
	require.NoError(f.T, err)
	return deleted
}

// upload adds a file of 10 bytes that is 100 days old, and returns its URL.
func (f retentionFixture) upload(name string) string {
	hash := sha256.Sum256([]byte(name))
	f.exec(`SELECT media.lock_community($1)`, f.Community)
	f.exec(`INSERT INTO media.blobs VALUES ($1, $2, $3, 10, 10, '', '')`, f.Community, hash[:], name)
	f.exec(`INSERT INTO media.uploads VALUES ($1, $2, $2, 10, 1, now() - interval '100 days')`, f.Community, hash[:])
	return fmt.Sprintf("https://one.example/media/%x.png", hash)
}

func (f retentionFixture) deletedFiles() (names []string) {
	const sql = `SELECT array_agg(object_key) FROM media.waiting_objects`
	require.NoError(f.T, f.Admin.QueryRow(f.T.Context(), sql).Scan(&names))
	return names
}

func TestSweep_DeletesHistoryAndKeepsState(t *testing.T) {
	f := newRetentionFixture(t)
	daysAgo := func(n int) nostrtest.Option { return nostrtest.CreatedAt(time.Now().AddDate(0, 0, -n).Unix()) }
	target := f.ValidatedEvent("alice")
	f.MustAccept(target)
	kept := []*policy.ValidatedEvent{
		f.ValidatedEvent("alice", nostrtest.Kind(nostr.KindMetadata), nostrtest.Content("{}")),
		f.ValidatedEvent("alice", nostrtest.Kind(nostr.KindGitRepository), nostrtest.Tag("d", "repo")),
		f.ValidatedEvent("alice", nostrtest.Kind(nostr.KindGitIssue)),
		f.ValidatedEvent("owner", nostrtest.Kind(nostr.KindCanvas), nostrtest.Channel("a")),
		f.ValidatedEvent("alice", storetest.Deletion(storetest.E(target))...),
		f.ValidatedEventIn(f.NewCommunity("two.example", "open"), "alice", nostrtest.Content("another community")),
		f.Chat("owner", "a", "young", daysAgo(29)),
		f.Chat("owner", "b", "exempt"),
	}
	f.MustAccept(kept...)
	before := f.Count(`SELECT count(*) FROM ingest.events`)
	old := []*policy.ValidatedEvent{f.Chat("owner", "a", "old", daysAgo(31))}
	for i := range retention.ReadPage + 1 { // all in the same second
		old = append(old, f.ValidatedEvent("bob", nostrtest.Tag("t", fmt.Sprint("topic", i))))
	}
	f.Commit(old...)
	require.Zero(t, f.sweep(), "off by default")

	f.set("b", period.Forever, false)
	require.EqualValues(t, len(old), f.set("", 30, true).Expired.Events)
	require.Zero(t, f.sweep(), "a dry run saves nothing")

	require.Equal(t, map[string]int32{"b": 0}, f.set("", 30, false).Channels)
	_, found, err := f.server.Sweep(t.Context())
	require.NoError(t, err)
	require.False(t, found, "the first sweep is delayed")
	require.EqualValues(t, len(old), f.sweep().Events)
	for _, c := range kept {
		require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, c.Event.ID[:]), c.Event.Kind)
	}
	require.Equal(t, before, f.Count(`SELECT count(*) FROM ingest.events`))
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.event_tags WHERE kind = 1`))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.tombstones`))
	require.Equal(t, len(old)+1, f.Count(`SELECT count(*) FROM search.deletions`), "old and target leave the index")
	records := f.AuditRecords()
	require.Equal(t, map[string]string{"events": "1002", "files": "0"}, records[len(records)-1].GetDetails())

	require.Empty(t, f.set("b", period.Default, false).Channels)
	require.EqualValues(t, 1, f.sweep().Events)
}

func TestSweep_DeletesOnlyUnreferencedFiles(t *testing.T) {
	f := newRetentionFixture(t)
	f.upload("unused")
	shared := f.upload("shared")
	f.exec(`UPDATE ingest.channels SET picture = $1`, f.upload("picture"))
	f.MustAccept(
		f.Chat("owner", "a", f.upload("attached")+" "+shared), f.Chat("owner", "b", shared, recent()),
		f.ValidatedEvent("alice", nostrtest.Kind(nostr.KindMetadata),
			nostrtest.Content(`{"picture":"`+f.upload("avatar")+`"}`)))

	require.EqualValues(t, 10, f.set("a", 30, true).Expired.FileBytes)
	f.set("a", 30, false)
	require.Equal(t, retention.Deleted{Events: 1, Files: 1}, f.sweep())
	f.set("", 101, false)
	require.Zero(t, f.sweep())
	f.set("", 99, false)
	f.sweep()
	require.ElementsMatch(t, []string{"attached", "unused"}, f.deletedFiles())
}

func TestSweep_HonorsChangesAfterSurvey(t *testing.T) {
	f := newRetentionFixture(t)
	url := f.upload("attached again")
	f.upload("uploaded again")
	f.MustAccept(f.Chat("owner", "a", "old"))
	sweepAround := func(change func()) retention.Deleted {
		f.set("", 30, false)
		f.makeDue()
		w, err := f.server.Begin(t.Context())
		require.NoError(t, err)
		require.Equal(t, 2, w.ExpiredFiles())
		change()
		require.NoError(t, w.Run(t.Context()))
		return w.Deleted
	}
	require.Zero(t, sweepAround(func() { f.set("", period.Forever, false) }))
	require.Equal(t, retention.Deleted{Events: 1}, sweepAround(func() {
		f.MustAccept(f.Chat("owner", "a", url, recent()))
		f.exec(`UPDATE media.uploads SET signed_at = $1 WHERE sha256 = sha256('uploaded again')`, time.Now().Unix())
	}))
}

func TestLag_GrowsUntilSweepFinishes(t *testing.T) {
	f := newRetentionFixture(t)
	lag := func() time.Duration {
		d, err := f.server.Lag(t.Context())
		require.NoError(t, err)
		return d
	}
	require.Zero(t, lag())
	f.set("", 30, false)
	require.Zero(t, lag())
	for range 2 { // each attempt crashes
		f.makeDue()
		_, err := f.server.Begin(t.Context())
		require.NoError(t, err)
		f.exec(`UPDATE ingest.communities SET retention_started_at = retention_started_at - interval '1 hour'`)
	}
	require.GreaterOrEqual(t, lag(), 2*time.Hour)
	f.sweep()
	require.Zero(t, lag())
}

// confirmAgo makes it look as if the database's clock had jumped ahead by the given interval.
func (f retentionFixture) confirmAgo(interval string) {
	f.exec(`INSERT INTO public.apiary_clock VALUES (1, now() - $1::interval, now() - $1::interval)`, interval)
	f.exec(`UPDATE ingest.communities SET retention_due_at = public.confirmed_now(), retention_starts_at = NULL`)
}

func TestSweep_GoesByTheConfirmedTime(t *testing.T) {
	f := newRetentionFixture(t)
	f.MustAccept(f.Chat("owner", "a", "due by the wall clock", nostrtest.CreatedAt(time.Now().AddDate(0, 0, -40).Unix())))
	f.set("", 30, false)
	f.confirmAgo("31 days")
	deleted, found, err := f.server.Sweep(t.Context())
	require.NoError(t, err)
	require.True(t, found)
	require.Zero(t, deleted)

	_, err = f.server.ConfirmClock(t.Context(), httpapi.Caller{}, api.ClockConfirmation{Date: "2001-01-01"})
	require.ErrorContains(t, err, "which is not on 2001-01-01")
	today := api.ClockConfirmation{Date: time.Now().Format(time.DateOnly)}
	_, err = f.server.ConfirmClock(t.Context(), httpapi.Caller{}, today)
	require.NoError(t, err)
	deleted, _, err = f.server.Sweep(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, deleted.Events)
}

func TestSweep_KeepsWhatWasSentWhileTheClockWasBehind(t *testing.T) {
	f := newRetentionFixture(t)
	shown := time.Now().AddDate(0, 0, -400)
	kept := f.Chat("owner", "a", "sent today", nostrtest.CreatedAt(shown.Unix()))
	f.MustAccept(kept, f.Chat("owner", "a", "old", nostrtest.CreatedAt(shown.AddDate(0, 0, 1).Unix())))
	f.exec(`INSERT INTO public.apiary_clock_errors VALUES (400 * 24, $1, $2)`, shown.Add(-time.Hour), shown.Add(time.Hour))
	f.set("", 30, false)
	require.EqualValues(t, 1, f.sweep().Events)
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE id = $1`, kept.Event.ID[:]))
}

func TestSweep_KeepsThePreviousPeriodAtFirst(t *testing.T) {
	for name, shorten := range map[string]func(retentionFixture){
		"the community's": func(f retentionFixture) { f.set("", 30, false) },
		"in two steps": func(f retentionFixture) {
			f.set("", 10, false)
			f.set("", 30, false)
		},
		"a channel's": func(f retentionFixture) { f.set("a", 30, false) },
		"a channel's, to the community's pending one": func(f retentionFixture) {
			f.set("", 30, false)
			f.set("a", 30, false)
		},
		"a channel's, to the default": func(f retentionFixture) {
			f.set("a", 90, false)
			f.set("", 30, false)
			f.sweep()
			f.set("a", period.Default, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRetentionFixture(t)
			f.set("", 90, false)
			f.sweep()
			shorten(f)
			for _, age := range []int{60, 120} {
				f.MustAccept(f.Chat("owner", "a", "old", nostrtest.CreatedAt(time.Now().AddDate(0, 0, -age).Unix())))
			}
			f.pass(api.RetentionDelay - time.Hour)
			f.exec(`UPDATE ingest.communities SET retention_due_at = now()`)
			deleted, _, err := f.server.Sweep(t.Context())
			require.NoError(t, err)
			require.EqualValues(t, 1, deleted.Events)
			require.EqualValues(t, 1, f.sweep().Events)
		})
	}
}

func TestSweep_RepeatsUntilAFirstPeriodStarts(t *testing.T) {
	f := newRetentionFixture(t)
	f.MustAccept(f.Chat("owner", "a", "old"))
	f.set("", 30, false)
	f.exec(`UPDATE ingest.communities SET retention_due_at = now()`)
	deleted, _, err := f.server.Sweep(t.Context())
	require.NoError(t, err)
	require.Zero(t, deleted)
	require.Positive(t, f.sweep().Events)
}
