package events_test

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/directory"
	"github.com/apiary-relay/apiary/services/ingest/internal/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/outbox"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

// due is when the reminders of these tests are due.
var due = time.Unix(time.Now().Add(time.Hour).Unix(), 0)

// reminder signs a reminder of alice's.
func newReminder(f *storetest.Fixture, d string, at time.Time, opts ...nostrtest.Option) *policy.Candidate {
	f.T.Helper()
	return f.Command(f.Community, "alice", nostr.KindReminder, append([]nostrtest.Option{
		nostrtest.Tag("d", d), nostrtest.Tag("not_before", strconv.FormatInt(at.Unix(), 10)),
	}, opts...)...)
}

// remind passes on what is due at a time, and returns it.
func remind(f *storetest.Fixture, at time.Time) (list []*commonv1.Envelope) {
	f.T.Helper()
	var rows []*outbox.Row
	f.OnPublish(func(row *outbox.Row) { rows = append(rows, row) })
	passed, _, err := f.Events.Remind(f.T.Context(), at, 100)
	require.NoError(f.T, err)
	for _, row := range rows {
		for _, l := range storetest.Envelopes(f.T, row) {
			list = append(list, l...)
		}
	}
	require.Len(f.T, list, passed)
	return list
}

func scheduledReminders(f *storetest.Fixture) int {
	return f.Count(`SELECT count(*) FROM ingest.reminders`)
}

// A reminder is passed on once more when it is due, by one replica, as it was signed.
func TestRemind_PublishesOnce(t *testing.T) {
	f := storetest.New(t)
	r := newReminder(f, "tea", due)
	f.MustAccept(r)
	f.PutMember(f.Community, "bob", policy.RoleMember) // the community has another version since
	require.Equal(t, policy.Duplicate, f.Submit(r))
	require.Empty(t, remind(f, due.Add(-time.Second)))

	before := f.OutboxRows()
	var passed atomic.Int64
	var replicas sync.WaitGroup
	for range 3 {
		other := f.Replica()
		replicas.Go(func() {
			n, _, err := other.Events.Remind(t.Context(), due, 100)
			if err != nil {
				t.Error(err)
			}
			passed.Add(int64(n))
		})
	}
	replicas.Wait()
	require.EqualValues(t, 1, passed.Load())
	require.Equal(t, before+1, f.OutboxRows(), "nobody published it, so it waits in the outbox")
	require.Zero(t, scheduledReminders(f))
	require.Empty(t, remind(f, due.Add(time.Hour)))

	var last *outbox.Row
	_, err := outbox.NewStore(f.Events.Pool).Sweep(t.Context(), 0, 0, 100, func(rows []*outbox.Row) outbox.Published {
		last = rows[len(rows)-1]
		return outbox.Published{}
	})
	require.NoError(t, err)
	for _, list := range storetest.Envelopes(t, last) {
		require.Len(t, list, 1)
		require.Equal(t, r.Raw, list[0].GetRaw())
		h := list[0].GetHeader()
		require.Equal(t, r.Event.ID[:], h.GetId())
		require.Equal(t, due.Unix(), h.GetDueAt())
		require.Equal(t, f.ACLVersion(f.Community), h.GetCommunityAclVersion())
		require.NotZero(t, h.GetCommitXid())
	}
	f.RequireStored(r)
}

// A replica that has a reminder in hand and dies leaves it to the others.
func TestRemind_SurvivesReplicaCrash(t *testing.T) {
	f := storetest.New(t)
	f.MustAccept(newReminder(f, "tea", due), newReminder(f, "cake", due))
	tx, err := f.Admin.Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), `SELECT FROM ingest.reminders ORDER BY id LIMIT 1 FOR UPDATE`)
	require.NoError(t, err)
	require.Len(t, remind(f, due), 1, "the others are not waited for")
	require.NoError(t, tx.Conn().Close(t.Context()))
	_ = tx.Rollback(t.Context())
	require.Eventually(t, func() bool { return len(remind(f, due)) == 1 }, 10*time.Second, time.Millisecond,
		"until the server has noticed")
}

// A reminder that was replaced, deleted or has expired does not come, nor does that of who is gone.
func TestRemind_SkipsCanceledReminders(t *testing.T) {
	alice := nostrtest.PubKey("alice").String()
	after := func(r *policy.Candidate) nostrtest.Option { return nostrtest.CreatedAt(r.Event.CreatedAt + 1) }
	for name, c := range map[string]struct {
		then func(f *storetest.Fixture, r *policy.Candidate)
		left int // reminders that are still awaited
		opts []nostrtest.Option
	}{
		"done": {then: func(f *storetest.Fixture, r *policy.Candidate) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindReminder, nostrtest.Tag("d", "tea"), after(r)))
		}},
		"snoozed": {left: 1, then: func(f *storetest.Fixture, r *policy.Candidate) {
			f.MustAccept(newReminder(f, "tea", due.Add(2*time.Hour), after(r)))
		}},
		"deleted by its address": {then: func(f *storetest.Fixture, r *policy.Candidate) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindDeletion,
				nostrtest.Tag("a", "30300:"+alice+":tea"), after(r)))
		}},
		"deleted by its id": {then: func(f *storetest.Fixture, r *policy.Candidate) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindDeletion, nostrtest.Tag("e", r.Event.ID.String()), after(r)))
		}},
		"removed by a moderator": {then: func(f *storetest.Fixture, r *policy.Candidate) {
			f.Moderate(moderation.BanEvent(r.Event.ID))
		}},
		"of a key that has vanished": {then: func(f *storetest.Fixture, r *policy.Candidate) {
			f.MustAccept(f.Command(f.Community, "alice", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS"), after(r)))
		}},
		"of a key that is vanishing": {then: func(f *storetest.Fixture, _ *policy.Candidate) {
			_, err := f.Admin.Exec(f.T.Context(), `INSERT INTO ingest.vanished (community_id, pubkey, until, request_id)
SELECT community_id, pubkey, created_at, id FROM ingest.events`)
			require.NoError(f.T, err)
		}},
		"expired": {opts: []nostrtest.Option{nostrtest.Tag("expiration", strconv.FormatInt(due.Unix()+1, 10))}},
		"gone without a trace": {then: func(f *storetest.Fixture, _ *policy.Candidate) {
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

// What is due when it is accepted has come with that. Another community's is another.
func TestCommit_SchedulesOnlyFutureReminders(t *testing.T) {
	f := storetest.New(t)
	f.MustAccept(newReminder(f, "tea", time.Now().Add(-time.Minute)), newReminder(f, "x", time.Unix(0, 0)))
	require.Zero(t, scheduledReminders(f))
	r := newReminder(f, "cake", due)
	there := *r
	there.Community = f.NewCommunity("two.example", directory.AccessOpen)
	f.MustAccept(r, &there)
	require.Len(t, remind(f, due), 2)
}

// However many are due, no message is larger than may be published.
func TestRemind_RespectsMessageSize(t *testing.T) {
	f := storetest.New(t)
	large := nostrtest.Content(strings.Repeat("x", 150<<10))
	for i := range 5 {
		f.MustAccept(newReminder(f, strconv.Itoa(i), due, large))
	}
	f.MustAccept(newReminder(f, "huge", due.Add(-time.Second), nostrtest.Content(strings.Repeat("x", 450<<10))))
	messages := 0
	f.OnPublish(func(row *outbox.Row) {
		messages++
		require.LessOrEqual(t, row.Size(), 460<<10)
	})
	total := 0
	for range 5 {
		passed, found, err := f.Events.Remind(t.Context(), due, 4)
		require.NoError(t, err)
		require.LessOrEqual(t, passed, found)
		total += passed
	}
	require.Equal(t, 6, total)
	require.Equal(t, 4, messages)

	f.MustAccept(newReminder(f, "small", due), newReminder(f, "grown", due, large))
	f.LimitMessages(100 << 10)
	passed, _, err := f.Events.Remind(t.Context(), due, 10)
	require.NoError(t, err)
	if passed == 0 { // the large one was first
		passed, _, err = f.Events.Remind(t.Context(), due, 10)
		require.NoError(t, err)
	}
	_, _, err = f.Events.Remind(t.Context(), due, 10)
	require.NoError(t, err)
	require.Equal(t, 1, passed, "what the bus does not take any more is left to who asks for it")
	require.Zero(t, scheduledReminders(f))
}
