package nip01

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

var orderCases = []suite.Case{
	{
		ID: "order/newest-first", Required: true,
		Title: "stored events are returned newest first",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.Notes(t.Timestamps(20))
			// Shuffle so that arrival order differs from created_at order.
			t.Rand().Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
			alice.MustPublish(list...)
			t.CheckOrdered("newest first", suite.NewestFirst(list...), alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "order/ties-by-id", Required: true,
		Title: "events with equal timestamps are ordered by lowest ID",
		Run: func(t *suite.T) {
			alice := t.User()
			list := tiedNotes(alice, t.Timestamps(3), 8)
			alice.MustPublish(list...)
			t.CheckOrdered("newest first, then the lowest id", suite.NewestFirst(list...), alice.Query(suite.ByAuthor(alice)))
		},
	},
	{
		ID: "order/limit", Required: true,
		Title: "limit returns the newest events",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(20)
			for _, limit := range []int{1, 2, 7, 19, 20, 21} {
				f := suite.ByAuthor(alice)
				f.Limit = new(limit)
				t.CheckOrdered("the newest events", suite.NewestFirst(list...)[:min(limit, 20)], alice.Query(f))
			}
		},
	},
	{
		ID: "order/limit-in-ties", Required: true,
		Title: "limit prefers the lowest IDs among equal timestamps",
		Run: func(t *suite.T) {
			alice := t.User()
			list := tiedNotes(alice, t.Timestamps(2), 8)
			alice.MustPublish(list...)
			for limit := 1; limit <= 16; limit += 3 {
				f := suite.ByAuthor(alice)
				f.Limit = new(limit)
				t.CheckOrdered("the first events in result order", suite.NewestFirst(list...)[:limit], alice.Query(f))
			}
		},
	},
	{
		ID: "order/limit-by-tag", Required: true,
		Title: "limit returns the newest events for a tag filter",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			topic := nostr.Tag{"t", "topic-" + alice.Hex}
			at := t.Timestamps(10)
			byAlice := alice.Notes(at, topic)
			byBob := bob.Notes(at, topic)
			alice.MustPublish(byAlice...)
			bob.MustPublish(byBob...)
			f := suite.ByTag("t", topic.Value())
			f.Limit = new(7)
			t.CheckOrdered("the newest events", suite.NewestFirst(slices.Concat(byAlice, byBob)...)[:7], alice.Query(f))
		},
	},
	{
		ID:    "order/limit-per-filter",
		Title: "limit applies to each filter separately",
		Run: func(t *suite.T) {
			alice := t.User()
			bob := t.User()
			byAlice := alice.Notes(t.Timestamps(6))
			byBob := bob.Notes(t.Timestamps(6))
			alice.MustPublish(byAlice...)
			bob.MustPublish(byBob...)
			two := suite.ByAuthor(alice)
			three := suite.ByAuthor(bob)
			two.Limit = new(2)
			three.Limit = new(3)
			want := slices.Concat(suite.NewestFirst(byAlice...)[:2], suite.NewestFirst(byBob...)[:3])
			t.CheckUnordered("the newest of each filter", want, alice.Query(two, three))
		},
	},
	{
		ID: "order/limit-zero", Required: true,
		Title: "limit 0 returns only live events",
		Run: func(t *suite.T) {
			alice := t.User()
			before := alice.Note("before")
			after := alice.Note("after")
			control := alice.Subscribe(suite.ByAuthor(alice))
			alice.MustPublish(before)
			control.Expect(before)
			f := suite.ByAuthor(alice)
			f.Limit = new(0)
			sub := alice.Subscribe(f)
			t.CheckOrdered("nothing stored", nil, sub.Stored)
			alice.MustPublish(after)
			sub.Expect(after)
		},
	},
	{
		ID: "order/since-inclusive", Required: true,
		Title: "since is inclusive",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(3)
			f := suite.ByAuthor(alice)
			f.Since = new(list[1].CreatedAt)
			t.CheckOrdered("the events at or after since", suite.NewestFirst(list[1:]...), alice.Query(f))
		},
	},
	{
		ID: "order/until-inclusive", Required: true,
		Title: "until is inclusive",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(3)
			f := suite.ByAuthor(alice)
			f.Until = new(list[1].CreatedAt)
			t.CheckOrdered("the events at or before until", suite.NewestFirst(list[:2]...), alice.Query(f))
		},
	},
	{
		ID: "order/since-and-until", Required: true,
		Title: "since and until form an inclusive range",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(5)
			f := suite.ByAuthor(alice)
			f.Since = new(list[1].CreatedAt)
			f.Until = new(list[3].CreatedAt)
			t.CheckOrdered("the events in the range", suite.NewestFirst(list[1:4]...), alice.Query(f))
			f.Since = new(list[2].CreatedAt)
			f.Until = new(list[2].CreatedAt)
			t.CheckOrdered("the event at that timestamp", list[2:3], alice.Query(f))
		},
	},
	{
		ID: "order/since-after-until", Required: true,
		Title: "a filter with since after until matches nothing",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(3)
			f := suite.ByAuthor(alice)
			f.Since = new(list[2].CreatedAt)
			f.Until = new(list[0].CreatedAt)
			sub, end := alice.Request(f)
			checkClosedOrEmpty(t, sub, end)
		},
	},
	{
		ID: "order/paging", Required: true,
		Title: "paging with until and limit returns every event despite equal timestamps",
		Run: func(t *suite.T) {
			alice := t.User()
			list := tiedNotes(alice, t.Timestamps(4), 6)
			alice.MustPublish(list...)
			// Paging can only advance if a page holds more events than share one timestamp.
			checkPaging(t, alice, list, 9)
		},
	},
	{
		ID: "order/paging-pages-of-two", Required: true,
		Title: "paging works with a page size of two",
		Run: func(t *suite.T) {
			alice := t.User()
			list := alice.PublishNotes(11)
			checkPaging(t, alice, list, 2)
		},
	},
}

// tiedNotes signs n notes for each timestamp.
func tiedNotes(u *suite.User, at []int64, n int) []*nostr.Event {
	var list []*nostr.Event
	for i := range n {
		list = append(list, u.Notes(at, nostr.Tag{"t", string(rune('a' + i))})...)
	}
	return list
}

// checkPaging pages through u's events, setting until to the last timestamp of the previous page.
// It requires all events to be returned in order.
func checkPaging(t *suite.T, u *suite.User, all []*nostr.Event, size int) {
	var read []*nostr.Event
	f := suite.ByAuthor(u)
	f.Limit = new(size)
	for {
		got := u.Query(f)
		t.CheckOrdered("newest first", suite.NewestFirst(got...), got)
		t.Check(len(got) <= size, "no more than the limit", "%d events for a limit of %d", len(got), size)
		before := len(read)
		for _, e := range got {
			if slices.ContainsFunc(read, func(r *nostr.Event) bool { return r.ID == e.ID }) {
				continue // overlap with the previous page
			}
			if len(read) > 0 {
				last := read[len(read)-1]
				t.Check(model.Order(last, e) < 0, "each page continues where the previous one ended", "%s after %s", e.ID, last.ID)
			}
			read = append(read, e)
		}
		if len(read) == before {
			break
		}
		f.Until = new(read[len(read)-1].CreatedAt)
	}
	t.CheckOrdered("all pages together", suite.NewestFirst(all...), read)
}
