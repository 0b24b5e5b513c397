package nip01

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

var subscriptionCases = []suite.Case{
	{
		ID: "subscription/eose", Required: true,
		Title: "stored events end with one EOSE",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(5)
			sub := alice.Subscribe(suite.ByAuthor(alice))
			t.CheckUnordered("all stored events before EOSE", list, sub.Stored)
			sub.ExpectNothing("nothing after EOSE as long as nothing is published")
		},
	},
	{
		ID: "subscription/live", Required: true,
		Title: "a subscription receives events published on other connections after EOSE",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(suite.ByAuthor(alice))
			for _, e := range alice.Notes(t.Timestamps(5)) {
				alice.MustPublish(e)
				sub.Expect(e)
			}
			e := alice.Note("over another connection")
			alice.NewConn().MustPublish(e)
			sub.Expect(e)
		},
	},
	{
		ID: "subscription/own", Required: true,
		Title: "a subscription receives events published on its own connection",
		Run: func(t *suite.T) {
			alice := t.User()
			sub := alice.Subscribe(suite.ByAuthor(alice))
			e := alice.Note("mine")
			alice.MustPublish(e)
			sub.Expect(e)
		},
	},
	{
		ID: "subscription/only-matching", Required: true,
		Title: "a subscription receives only matching events",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			f := suite.ByTag("t", "wanted")
			f.Authors = []string{alice.Hex}
			f.Kinds = []nostr.Kind{nostr.KindText}
			sub := bob.Subscribe(f)
			wanted := alice.Note("wanted", nostr.Tag{"t", "other"}, nostr.Tag{"t", "wanted"})
			alice.MustPublish(alice.Note("no tag"), alice.Event(t.Now(), nostr.KindReaction, "+", nostr.Tag{"t", "wanted"}),
				alice.Note("another value", nostr.Tag{"t", "unwanted"}), alice.Note("second value", nostr.Tag{"t", "x", "wanted"}))
			bob.MustPublish(bob.Note("another author", nostr.Tag{"t", "wanted"}))
			alice.MustPublish(wanted)
			sub.Expect(wanted)
			sub.ExpectNothing("only the matching event")
		},
	},
	{
		ID: "subscription/any-filter", Required: true,
		Title: "a subscription receives events that match any of its filters",
		Run: func(t *suite.T) {
			want, got := publishToOverlappingFilters(t)
			t.CheckUnordered("the matching events", want, sortedUnique(got))
		},
	},
	{
		ID:    "subscription/any-filter-once",
		Title: "an event that matches several filters of a subscription is delivered once",
		Run: func(t *suite.T) {
			want, got := publishToOverlappingFilters(t)
			t.CheckUnordered("each event once", want, got)
		},
	},
	{
		ID: "subscription/several", Required: true,
		Title: "every subscription that matches gets the event",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			subs := []*suite.Sub{
				bob.Subscribe(suite.ByAuthor(alice)),
				bob.Subscribe(model.Filter{Kinds: []nostr.Kind{nostr.KindText}, Authors: []string{alice.Hex}}),
				t.User().Subscribe(suite.ByAuthor(alice)), bob.Subscribe(suite.ByTag("p", alice.Hex)),
			}
			e := alice.Note("for all", nostr.Tag{"p", alice.Hex})
			alice.MustPublish(e)
			for _, sub := range subs {
				sub.Expect(e)
			}
		},
	},
	{
		ID: "subscription/stays-open", Required: true,
		Title: "a subscription by ID stays open while some events are missing",
		Run: func(t *suite.T) {
			alice := t.User()
			stored := alice.Note("here")
			later := alice.Note("later")
			alice.MustPublish(stored)
			sub := alice.Subscribe(suite.ByID(stored, later))
			t.CheckOrdered("the one that is stored", []*nostr.Event{stored}, sub.Stored)
			alice.MustPublish(later)
			sub.Expect(later)
		},
	},
	{
		ID:    "subscription/complete-closes",
		Title: "a subscription by ID is closed once all events are returned",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("here")
			alice.MustPublish(e)
			sub := alice.Subscribe(suite.ByID(e))
			sub.ExpectClosed()
		},
	},
	{
		ID: "subscription/limit-ignores-live", Required: true,
		Title: "limit does not apply to live events",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.MustPublish(alice.Note("stored"))
			f := suite.ByAuthor(alice)
			f.Limit = new(1)
			sub := alice.Subscribe(f)
			list := alice.PublishNotes(4)
			sub.Expect(list...)
		},
	},
	{
		ID: "subscription/live-time-range", Required: true,
		Title: "since and until apply to live events",
		Run: func(t *suite.T) {
			alice := t.User()
			at := t.Timestamps(3)
			f := suite.ByAuthor(alice)
			f.Since = new(at[1])
			f.Until = new(at[1])
			sub := alice.Subscribe(f)
			list := alice.Notes(at)
			alice.MustPublish(list...)
			sub.Expect(list[1])
			sub.ExpectNothing("only the event inside the window")
		},
	},
	{
		ID: "subscription/close", Required: true,
		Title: "CLOSE ends a subscription",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			closed := bob.Subscribe(suite.ByAuthor(alice))
			control := bob.Subscribe(suite.ByAuthor(alice))
			closed.Close()
			// A response to a later REQ confirms that the CLOSE was processed.
			bob.Query(suite.ByAuthor(bob))
			e := alice.Note("after CLOSE")
			alice.MustPublish(e)
			control.Expect(e)
			closed.ExpectOnly("nothing for a closed subscription", client.LabelClosed)
		},
	},
	{
		ID: "subscription/close-unknown", Required: true,
		Title: "CLOSE for an unknown subscription is harmless",
		Run: func(t *suite.T) {
			alice := t.User()
			sub := alice.Subscribe(suite.ByAuthor(alice))
			alice.Send("CLOSE", "unknown")
			e := alice.Note("still here")
			alice.MustPublish(e)
			sub.Expect(e)
		},
	},
	{
		ID: "subscription/replace", Required: true,
		Title: "a REQ that reuses an ID replaces the subscription",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			carol := t.User()
			stored := bob.Note("stored")
			bob.MustPublish(stored)
			first := carol.SubscribeAs("same", suite.ByAuthor(alice))
			t.CheckOrdered("no events by alice", nil, first.Stored)
			second := carol.SubscribeAs("same", suite.ByAuthor(bob))
			t.CheckOrdered("stored events of the new filter", []*nostr.Event{stored}, second.Stored)
			control := carol.Subscribe(suite.ByAuthor(alice))
			old := alice.Note("the old filter")
			fresh := bob.Note("the new filter")
			alice.MustPublish(old)
			control.Expect(old)
			bob.MustPublish(fresh)
			second.Expect(fresh)
			second.ExpectNothing("nothing for the replaced filter")
		},
	},
	{
		ID: "subscription/ids-per-connection", Required: true,
		Title: "subscription IDs are scoped to their connection",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			carol := t.User()
			first := bob.SubscribeAs("same", suite.ByAuthor(alice))
			second := carol.SubscribeAs("same", suite.ByAuthor(alice))
			first.Close()
			bob.Query(suite.ByAuthor(bob))
			e := alice.Note("one of them is open")
			alice.MustPublish(e)
			second.Expect(e)
		},
	},
	{
		ID: "subscription/id-is-arbitrary", Required: true,
		Title: "a subscription ID may contain any characters and is echoed unchanged",
		Run: func(t *suite.T) {
			alice := t.User()
			alice.MustPublish(alice.Note("here"))
			for _, id := range []string{" ", `"quoted" \ and /`, "línea 😀", "\n\t", "0", "null", strings.Repeat("x", 64)} {
				sub := alice.SubscribeAs(id, suite.ByAuthor(alice))
				t.Check(len(sub.Stored) == 1, "the event for the id "+id, "%d events", len(sub.Stored))
				sub.Close()
			}
		},
	},
	{
		ID:    "subscription/id-empty",
		Title: "an empty subscription ID is rejected",
		Run: func(t *suite.T) {
			alice := t.User()
			f, err := alice.Exchange([]any{"REQ", "", suite.ByAuthor(alice)}, func(f *client.Frame) bool {
				return f.Label == client.LabelNotice || f.Label == client.LabelClosed || f.Label == client.LabelEOSE
			})
			t.Check(err == nil && f.Label != client.LabelEOSE, "CLOSED or NOTICE", "%s", suite.FrameOrError(f, err))
		},
	},
	{
		ID: "subscription/many", Required: true,
		Title: "a connection can have 20 open subscriptions",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			var subs []*suite.Sub
			for range 20 {
				subs = append(subs, bob.Subscribe(suite.ByAuthor(alice)))
			}
			e := alice.Note("for all")
			alice.MustPublish(e)
			for _, sub := range subs {
				sub.Expect(e)
			}
		},
	},
	{
		ID: "subscription/no-gap", Required: true,
		Title: "events published while a subscription opens are not lost",
		Run: func(t *suite.T) {
			want, got := subscribeWhilePublishing(t)
			for _, events := range got {
				t.CheckUnordered("every event", want, sortedUnique(events))
			}
		},
	},
	{
		ID:    "subscription/no-duplicates",
		Title: "events published while a subscription opens are not duplicated",
		Run: func(t *suite.T) {
			want, got := subscribeWhilePublishing(t)
			for _, events := range got {
				t.CheckUnordered("every event once", want, events)
			}
		},
	},
	{
		ID: "subscription/idle", Required: true,
		Title: "an idle subscription stays open",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			sub := bob.Subscribe(suite.ByAuthor(alice))
			t.Sleep(t.Options().IdlePeriod)
			e := alice.NewConn().Note("after a while")
			alice.NewConn().MustPublish(e)
			sub.Expect(e)
		},
	},
	{
		ID: "connection/many", Required: true,
		Title: "a client can have 20 open connections",
		Run: func(t *suite.T) {
			alice := t.User()
			var subs []*suite.Sub
			for range 20 {
				subs = append(subs, alice.NewConn().Subscribe(suite.ByAuthor(alice)))
			}
			e := alice.Note("for all")
			alice.MustPublish(e)
			for _, sub := range subs {
				sub.Expect(e)
			}
		},
	},
	{
		ID: "connection/reconnect", Required: true,
		Title: "a client can reconnect immediately",
		Run: func(t *suite.T) {
			alice := t.User()
			e := alice.Note("still here")
			alice.MustPublish(e)
			for range 5 {
				alice.Conn().Close()
				alice = alice.NewConn()
				t.CheckOrdered("the event", []*nostr.Event{e}, alice.Query(suite.ByAuthor(alice)))
			}
		},
	},
	{
		ID: "connection/ping", Required: true,
		Title: "a WebSocket ping gets a pong",
		Run: func(t *suite.T) {
			alice := t.User()
			ctx, cancel := t.WithTimeout()
			defer cancel()
			err := alice.Conn().Ping(ctx)
			t.Check(err == nil, "a pong", "%v", err)
		},
	},
}

// publishToOverlappingFilters publishes one event that matches one filter of a subscription and
// another that matches both. It returns the published and the delivered events.
func publishToOverlappingFilters(t *suite.T) (want, got []*nostr.Event) {
	alice := t.User()
	bob := t.User()
	sub := bob.Subscribe(model.Filter{Kinds: []nostr.Kind{nostr.KindReaction}, Authors: []string{alice.Hex}},
		suite.ByAuthor(alice))
	want = []*nostr.Event{alice.Note("one filter"), alice.Event(t.Now(), nostr.KindReaction, "both")}
	alice.MustPublish(want...)
	return want, sub.Collect(len(want))
}

// subscribeWhilePublishing opens subscriptions during a stream of publishes. It returns the
// published events and the events that each subscription received.
func subscribeWhilePublishing(t *suite.T) (want []*nostr.Event, got [][]*nostr.Event) {
	alice := t.User()
	bob := t.User()
	want = alice.Notes(t.Timestamps(60))
	published := make(chan error, 1)
	go func() {
		for _, e := range want {
			if v, err := alice.Conn().Publish(t.Context(), e); err != nil || !v.OK {
				published <- fmt.Errorf("%s: %w", v, err)
				return
			}
		}
		published <- nil
	}()
	var subs []*suite.Sub
	for range 10 {
		subs = append(subs, bob.Subscribe(suite.ByAuthor(alice)))
	}
	err := <-published
	t.Check(err == nil, "events are accepted", "%v", err)
	for _, sub := range subs {
		live := sub.Collect(len(want) - len(sub.Stored))
		got = append(got, slices.Concat(sub.Stored, live))
	}
	return want, got
}
