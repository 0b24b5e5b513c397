package write_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
)

func TestRemind_BacklogDelaysNoOtherCommunity(t *testing.T) {
	f := storetest.New(t)
	for i := range 3 {
		f.MustAccept(newReminder(f, strconv.Itoa(i), due.Add(-time.Minute)))
	}
	r := newReminder(f, "tea", due)
	r.Community = f.NewCommunity("two.example", api.AccessOpen)
	f.MustAccept(r)
	_, _, err := f.Events.Remind(t.Context(), due, 2)
	require.NoError(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.reminders WHERE community_id = $1`, r.Community))
}

func TestSweepExpired_FailureStopsNoOtherCommunity(t *testing.T) {
	f := storetest.New(t)
	other := f.NewCommunity("two.example", api.AccessOpen)
	at := func(seconds int64) nostrtest.Option {
		return storetest.Expiration(time.Unix(nostrtest.Epoch+seconds, 0))
	}
	f.MustAccept(f.ValidatedEvent("alice", at(1)), f.ValidatedEvent("bob", at(2)),
		f.ValidatedEventIn(other, "alice", at(3)))
	_, err := f.Admin.Exec(t.Context(), `UPDATE ingest.events SET body = 'damaged' WHERE community_id = $1`, f.Community)
	require.NoError(t, err)
	_, err = f.Events.SweepExpired(t.Context(), clock.Assume(time.Unix(nostrtest.Epoch+3, 0)), 2)
	require.Error(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE community_id = $1`, other))
}

func TestSweepVanished_FailureStopsNoOtherCommunity(t *testing.T) {
	f := storetest.New(t)
	other := f.NewCommunity("two.example", api.AccessOpen)
	f.MustAccept(f.ValidatedEvent("alice"), f.ValidatedEventIn(other, "alice"))
	_, err := f.Admin.Exec(t.Context(), `
INSERT INTO ingest.vanished (community_id, pubkey, until, request_id)
SELECT community_id, pubkey, created_at, id FROM ingest.events ORDER BY community_id`)
	require.NoError(t, err)
	_, err = f.Admin.Exec(t.Context(), `UPDATE ingest.events SET body = 'damaged' WHERE community_id = $1`, f.Community)
	require.NoError(t, err)
	_, err = f.Events.SweepVanished(t.Context(), 2)
	require.Error(t, err)
	require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE community_id = $1`, other))
}
