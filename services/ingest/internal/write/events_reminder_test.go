package write_test

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// due is the due time used by the reminder tests.
var due = time.Unix(time.Now().Add(time.Hour).Unix(), 0)

// newReminder returns a reminder by alice.
func newReminder(f *storetest.Fixture, d string, at time.Time, opts ...nostrtest.Option) *policy.ValidatedEvent {
	f.T.Helper()
	return f.Command(f.Community, "alice", nostr.KindReminder, append([]nostrtest.Option{
		nostrtest.Tag("d", d), nostrtest.Tag("not_before", strconv.FormatInt(at.Unix(), 10)),
	}, opts...)...)
}

// remind runs Remind at the given time and returns the published envelopes.
func remind(f *storetest.Fixture, at time.Time) (list []*commonv1.Envelope) {
	f.T.Helper()
	f.OnPublish(func(p events.Published) { list = append(list, storetest.Envelopes(p)...) })
	published, _, err := f.Events.Remind(f.T.Context(), at, 100)
	require.NoError(f.T, err)
	require.Len(f.T, list, published)
	return list
}

func scheduledReminders(f *storetest.Fixture) int {
	return f.Count(`SELECT count(*) FROM ingest.reminders`)
}

func TestRemind_PublishesOnce(t *testing.T) {
	f := storetest.New(t)
	r := newReminder(f, "tea", due)
	f.MustAccept(r)
	f.PutMember(f.Community, "bob", policy.RoleMember) // bumps the ACL version
	require.Equal(t, policy.Duplicate, f.Submit(r))
	require.Empty(t, remind(f, due.Add(-time.Second)))

	before := f.LogLength()
	var sent []*commonv1.Envelope
	f.OnPublish(func(p events.Published) { sent = storetest.Envelopes(p) })
	var published atomic.Int64
	var replicas sync.WaitGroup
	for range 3 {
		other := f.Replica()
		replicas.Go(func() {
			n, _, err := other.Events.Remind(t.Context(), due, 100)
			if err != nil {
				t.Error(err)
			}
			published.Add(int64(n))
		})
	}
	replicas.Wait()
	require.EqualValues(t, 1, published.Load())
	require.Equal(t, before+1, f.LogLength())
	require.Zero(t, scheduledReminders(f))
	require.Empty(t, remind(f, due.Add(time.Hour)))

	require.Len(t, sent, 1)
	require.Equal(t, r.Raw, sent[0].GetRaw())
	h := sent[0].GetHeader()
	require.Equal(t, due.Unix(), h.GetDueAt())
	require.Equal(t, f.ACLVersion(f.Community), h.GetCommunityAclVersion())
	require.Equal(t, 1, f.Count(`
SELECT count(*) FROM commitlog.entries WHERE type = 'reminder' AND seq = $1 AND id = $2 AND due_at = $3`,
		h.GetSeq(), r.Event.ID[:], due.Unix()))
	f.RequireStored(r)
}

func TestRemind_PublishesAgainAfterAClockThatWasAhead(t *testing.T) {
	f := storetest.New(t)
	later := due.AddDate(0, 0, 30)
	f.MustAccept(newReminder(f, "tea", later))
	require.Len(t, remind(f, due.AddDate(0, 0, 400)), 1)

	_, err := events.RearmReminders(t.Context(), f.Admin, due)
	require.NoError(t, err)
	require.Empty(t, remind(f, due))
	require.Len(t, remind(f, later), 1)

	_, err = events.RearmReminders(t.Context(), f.Admin, later)
	require.NoError(t, err)
	require.Zero(t, scheduledReminders(f), "a reminder that was on time is not repeated")
}

func TestRemind_SurvivesReplicaCrash(t *testing.T) {
	f := storetest.New(t)
	f.MustAccept(newReminder(f, "tea", due), newReminder(f, "cake", due))
	tx, err := f.Admin.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `UPDATE commitlog.heads SET seq = seq + 2; DELETE FROM ingest.reminders`)
	require.NoError(t, err)
	require.NoError(t, tx.Conn().Close(t.Context()))
	_ = tx.Rollback(t.Context())
	require.Len(t, remind(f, due), 2)
}

func TestRemind_SkipsCanceledReminders(t *testing.T) {
	alice := nostrtest.PubKey("alice").String()
	after := func(r *policy.ValidatedEvent) nostrtest.Option { return nostrtest.CreatedAt(r.Event.CreatedAt + 1) }
	for name, c := range map[string]struct {
		then func(f *storetest.Fixture, r *policy.ValidatedEvent)
		left int // reminders still scheduled
		opts []nostrtest.Option
	}{
		"done": {then: func(f *storetest.Fixture, r *policy.ValidatedEvent) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindReminder, nostrtest.Tag("d", "tea"), after(r)))
		}},
		"snoozed": {left: 1, then: func(f *storetest.Fixture, r *policy.ValidatedEvent) {
			f.MustAccept(newReminder(f, "tea", due.Add(2*time.Hour), after(r)))
		}},
		"deleted by address": {then: func(f *storetest.Fixture, r *policy.ValidatedEvent) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindDeletion,
				nostrtest.Tag("a", "30300:"+alice+":tea"), after(r)))
		}},
		"deleted by ID": {then: func(f *storetest.Fixture, r *policy.ValidatedEvent) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindDeletion, nostrtest.Tag("e", r.Event.ID.String()), after(r)))
		}},
		"removed by a moderator": {then: func(f *storetest.Fixture, r *policy.ValidatedEvent) {
			f.MustSend("alice", nostr.KindReport, "", storetest.E(r))
			f.Moderate(moderation.BanEvent(r.Event.ID))
		}},
		"author vanished": {then: func(f *storetest.Fixture, r *policy.ValidatedEvent) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS"), after(r)))
		}},
		"vanish sweep pending": {then: func(f *storetest.Fixture, _ *policy.ValidatedEvent) {
			_, err := f.Admin.Exec(f.T.Context(), `INSERT INTO ingest.vanished (community_id, pubkey, until, request_id)
SELECT community_id, pubkey, created_at, id FROM ingest.events`)
			require.NoError(f.T, err)
		}},
		"expired": {opts: []nostrtest.Option{nostrtest.Tag("expiration", strconv.FormatInt(due.Unix()+1, 10))}},
		"event row missing": {then: func(f *storetest.Fixture, _ *policy.ValidatedEvent) {
			_, err := f.Admin.Exec(f.T.Context(), `DELETE FROM ingest.events`)
			require.NoError(f.T, err)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := storetest.New(t)
			r := newReminder(f, "tea", due, c.opts...)
			f.MustAccept(r)
			if c.then != nil {
				c.then(f, r)
			}
			require.Empty(t, remind(f, due.Add(time.Hour)))
			require.Equal(t, c.left, scheduledReminders(f))
			require.Len(t, remind(f, due.Add(3*time.Hour)), c.left)
			require.Zero(t, scheduledReminders(f))
		})
	}
}

func TestCommit_SchedulesOnlyFutureReminders(t *testing.T) {
	f := storetest.New(t)
	f.MustAccept(newReminder(f, "tea", time.Now().Add(-time.Minute)), newReminder(f, "x", time.Unix(0, 0)))
	require.Zero(t, scheduledReminders(f))
	r := newReminder(f, "cake", due)
	there := *r
	there.Community = f.NewCommunity("two.example", api.AccessOpen)
	f.MustAccept(r, &there)
	require.Len(t, remind(f, due), 2)
}

func TestRemind_RespectsMessageSize(t *testing.T) {
	f := storetest.New(t)
	large := nostrtest.Content(strings.Repeat("x", 150<<10))
	for i := range 5 {
		f.MustAccept(newReminder(f, strconv.Itoa(i), due, large))
	}
	f.MustAccept(newReminder(f, "huge", due.Add(-time.Second), nostrtest.Content(strings.Repeat("x", 450<<10))))
	messages := 0
	f.OnPublish(func(row events.Published) {
		messages++
		require.LessOrEqual(t, proto.Size(row[f.Community]), 460<<10)
	})
	total := 0
	for range 5 {
		published, found, err := f.Events.Remind(t.Context(), due, 4)
		require.NoError(t, err)
		require.LessOrEqual(t, published, found)
		total += published
	}
	require.Equal(t, 6, total)
	require.Equal(t, 4, messages)

	require.Zero(t, scheduledReminders(f))
}
