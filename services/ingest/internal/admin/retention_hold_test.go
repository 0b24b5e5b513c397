package admin_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/moderation"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/retention"
	"github.com/apiary-relay/apiary/services/ingest/internal/storetest"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func newHoldFixture(t *testing.T) *storetest.Fixture {
	t.Helper()
	f := storetest.New(t).WithKey()
	f.CreateChannel("hall")
	return f
}

func held(f *storetest.Fixture) int { return f.Count(`SELECT count(*) FROM ingest.held_events`) }

func postAndDelete(f *storetest.Fixture, text string) *policy.ValidatedEvent {
	message := f.Chat("bob", "hall", text)
	f.MustAccept(message, f.ValidatedEvent("bob", storetest.Deletion(storetest.E(message))...))
	return message
}

func TestVanish_CanBeForbidden(t *testing.T) {
	for _, setting := range []string{"forbid_vanishing", "legal_hold"} {
		t.Run(setting, func(t *testing.T) {
			f := newHoldFixture(t)
			f.MustAccept(f.Chat("bob", "hall", "on the record"))
			vanish := f.Command(f.Community, "bob", nostr.KindVanish, nostrtest.Tag("relay", "ALL_RELAYS"))
			f.Set(`{"` + setting + `":true}`)
			require.Contains(t, f.Submit(vanish).Message, "does not allow")
			require.Equal(t, 1, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 9`))

			f.Set(`{"` + setting + `":false}`)
			f.MustAccept(vanish)
			require.Zero(t, f.Count(`SELECT count(*) FROM ingest.events WHERE kind = 9`))
		})
	}
}

func newServer(f *storetest.Fixture) *retention.Holds {
	return &retention.Holds{DB: f.Events, Communities: f.Communities, OnExport: func(context.Context, int) {}}
}

// export returns the content of bob's exported events. A deleted one starts with a minus sign.
func export(f *storetest.Fixture, deleted bool) (texts []string) {
	query := api.HoldQuery{HostQuery: api.HostQuery{Host: "one.example"}, Deleted: deleted}
	for {
		page, err := newServer(f).Export(f.T.Context(), f.Caller("operator"), query)
		require.NoError(f.T, err)
		if len(page.Records) == 0 {
			return texts
		}
		query.After = page.Next
		for _, record := range page.Records {
			ev, err := wire.DecodeEvent(record.Event, wire.DefaultLimits())
			require.NoError(f.T, err)
			require.NoError(f.T, ev.Verify())
			switch {
			case ev.PubKey != nostrtest.PubKey("bob"), ev.Content == "":
			case record.DeletedAt != nil:
				texts = append(texts, "-"+ev.Content)
			default:
				texts = append(texts, ev.Content)
			}
		}
	}
}

func TestHold_KeepsDeletedAndEditedTextForAnAuditedExport(t *testing.T) {
	f := newHoldFixture(t)
	postAndDelete(f, "before the hold")
	f.Set(`{"legal_hold":true}`)
	postAndDelete(f, "by its author")
	banned := f.Chat("bob", "hall", "by a moderator")
	edited := f.Chat("bob", "hall", "original")
	article := func(text string, at int64) *policy.ValidatedEvent {
		return f.ValidatedEvent("bob", nostrtest.Kind(30023), nostrtest.Tag("d", "a"), nostrtest.Content(text),
			nostrtest.CreatedAt(nostrtest.Epoch+at))
	}
	f.MustAccept(banned, edited, f.Chat("bob", "hall", "edit", nostrtest.Kind(nostr.KindMessageEdit), storetest.E(edited)),
		article("draft", 0), article("final", 1))
	f.Moderate(moderation.BanEvent(banned.Event.ID))
	require.Equal(t, 1, f.Count(`SELECT count(*) FROM workflow.live_events WHERE kind = 9`), "readers see the deletions")

	require.Equal(t, []string{"-by its author", "-by a moderator", "original", "edit", "-draft", "final"},
		export(f, false))
	require.Equal(t, []string{"-by its author", "-by a moderator", "-draft"}, export(f, true))
	records := f.AuditRecords()
	require.Equal(t, "hold.exported", records[len(records)-1].GetAction())
	require.Equal(t, storetest.Key("operator"), records[len(records)-1].GetActor())
}

func TestHold_KeepsTheMessagesOfADeletedChannel(t *testing.T) {
	f := newHoldFixture(t)
	f.MustAccept(f.Chat("bob", "hall", "evidence"))
	f.Set(`{"legal_hold":true}`)
	f.MustAccept(f.Command(f.Community, "owner", nostr.KindDeleteChannel, nostrtest.Channel("hall")))
	_, err := f.Channels.SweepDeleted(t.Context(), clock.Assume(time.Now().Add(time.Hour)), 100)
	require.NoError(t, err)
	require.Equal(t, []string{"-evidence"}, export(f, true))
}

func TestHold_OutlastsItsEndByTheGracePeriod(t *testing.T) {
	f := newHoldFixture(t)
	release := func(after time.Duration) {
		_, err := newServer(f).Release(t.Context(), clock.Assume(time.Now().Add(after-retention.HoldGrace)), 100)
		require.NoError(t, err)
	}
	f.Set(`{"legal_hold":true}`)
	postAndDelete(f, "text")
	release(2 * retention.HoldGrace)
	require.Equal(t, 1, held(f))
	f.Set(`{"legal_hold":false}`)
	release(retention.HoldGrace - time.Hour)
	require.Equal(t, 1, held(f))
	release(retention.HoldGrace + time.Hour)
	require.Zero(t, held(f))
}

func TestHold_PausesRetention(t *testing.T) {
	f := newHoldFixture(t)
	f.Set(`{"legal_hold":true,"retention_days":1}`)
	f.Exec(`UPDATE ingest.communities SET retention_due_at = now(), retention_starts_at = NULL WHERE id = $1`)
	sweep := func() bool {
		_, found, err := (&retention.Server{DB: f.Events, Communities: f.Communities}).Sweep(t.Context())
		require.NoError(t, err)
		return found
	}
	require.False(t, sweep())
	f.Set(`{"legal_hold":false}`)
	require.True(t, sweep())
}

func TestHold_PreventsDeletingTheCommunity(t *testing.T) {
	f := newHoldFixture(t)
	f.Set(`{"legal_hold":true}`)
	f.Exec(`UPDATE ingest.communities SET archived_at = now() WHERE id = $1`)
	remove := func() error {
		_, err := f.Communities.DeleteCommunity(t.Context(), communities.Ref{Host: "one.example"}, nostrtest.PubKey("owner"),
			"00000000-0000-4000-8000-000000000001")
		return err
	}
	require.ErrorIs(t, remove(), communities.ErrHeld)
	f.Set(`{"legal_hold":false}`)
	require.NoError(t, remove())
}
