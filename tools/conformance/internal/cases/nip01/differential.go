package nip01

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/conformance/internal/client"
	"github.com/apiary-relay/apiary/tools/conformance/internal/model"
	"github.com/apiary-relay/apiary/tools/conformance/internal/suite"
)

// differentialCases compare the relay with package model, using random events and filters. Values
// are drawn from small pools so that events collide and filters often match.
var differentialCases = []suite.Case{
	{
		ID: "differential/stored", Required: true,
		Title: "random filters return the same events as the reference model, in order",
		Run: func(t *suite.T) {
			d := newDataset(t, 3)
			d.publishRandom(t, 150, datasetKinds)
			for range t.Options().RandomFilters {
				d.compare(t, d.filter(true))
			}
		},
	},
	{
		ID: "differential/several-filters", Required: true,
		Title: "multiple random filters return the union of their matches",
		Run: func(t *suite.T) {
			d := newDataset(t, 3)
			d.publishRandom(t, 100, datasetKinds)
			for range t.Options().RandomFilters {
				d.compareAny(t, []model.Filter{d.filter(false), d.filter(false), d.filter(false)})
			}
		},
	},
	{
		ID: "differential/deletions", Required: true, Needs: []int{9},
		Title: "random filters match the reference model after deletions (NIP-09)",
		Run: func(t *suite.T) {
			d := newDataset(t, 2)
			d.publishRandom(t, 100, datasetKinds)
			d.delete(t, 20)
			d.publishRandom(t, 30, datasetKinds)
			for range t.Options().RandomFilters {
				d.compare(t, d.filter(true))
			}
		},
	},
	{
		ID: "differential/live", Required: true,
		Title: "random filters match the same events live and stored",
		Run:   checkLiveMatchesStored,
	},
	{
		ID: "differential/count", Required: true, Needs: []int{45},
		Title: "COUNT matches the reference model for random filters (NIP-45)",
		Run: func(t *suite.T) {
			d := newDataset(t, 2)
			d.publishRandom(t, 100, datasetKinds)
			for range t.Options().RandomFilters {
				f := d.filter(false)
				want := len(d.store.Query(&f, 1000))
				got := d.users[0].Count(f)
				t.Check(got.Label == client.LabelCount && *got.Count.Count == int64(want),
					fmt.Sprintf("%d for %s (%s)", want, f, d), "%s", got)
			}
		},
	},
}

// datasetKinds covers every storage class. It has no comments, because a relay may require their targets.
var datasetKinds = []nostr.Kind{
	1, 1, 1, 7, 7, 1112, suite.KindReplaceable, 10_003, suite.KindAddressable, 30_024, suite.KindEphemeral,
}

// dataset is a set of random events and their authors. Generated filters always select by author,
// ID or marker tag, so they never match unrelated events on the relay.
type dataset struct {
	rand       *rand.Rand
	seed       uint64
	users      []*suite.User
	marker     string // value of the r tag on every event
	at         []int64
	store      model.Store
	published  []*nostr.Event // published events, excluding ephemeral ones
	counter    int
	maxResults int // maximum number of results that the relay returns per filter
}

func newDataset(t *suite.T, authors int) *dataset {
	d := &dataset{rand: t.Rand(), seed: t.Options().Seed, users: t.Users(authors), at: t.Timestamps(12)}
	d.marker = "dataset-" + d.users[0].Hex
	d.maxResults = 1000
	for _, limit := range []*int64{t.Relay().Limits().DefaultLimit, t.Relay().Limits().MaxLimit} {
		if limit != nil {
			d.maxResults = min(d.maxResults, int(*limit))
		}
	}
	return d
}

// String returns the flag that reproduces the dataset.
func (d *dataset) String() string { return fmt.Sprintf("--seed %d", d.seed) }

func pick[T any](d *dataset, from ...T) T { return from[d.rand.IntN(len(from))] }

// pickSome returns between 1 and maxLen random values.
func pickSome[T any](d *dataset, maxLen int, from ...T) []T {
	values := make([]T, 1+d.rand.IntN(maxLen))
	for i := range values {
		values[i] = pick(d, from...)
	}
	return values
}

func (d *dataset) chance(percent int) bool { return d.rand.IntN(100) < percent }

var words = []string{"red", "green", "blue", "", "a:b", "grün", "red green", "\"\\/", "0"}

// tags returns the marker tag and up to four random tags with zero to two values each.
func (d *dataset) tags() nostr.Tags {
	tags := nostr.Tags{{"r", d.marker}}
	for range d.rand.IntN(5) {
		name := pick(d, "t", "t", "e", "p", "d", "T", "long")
		switch {
		case d.chance(5):
			tags = append(tags, nostr.Tag{name})
		case d.chance(15):
			tags = append(tags, nostr.Tag{name, pick(d, words...), pick(d, words...)})
		default:
			tags = append(tags, nostr.Tag{name, d.value(name)})
		}
	}
	d.rand.Shuffle(len(tags), func(i, j int) { tags[i], tags[j] = tags[j], tags[i] })
	return tags
}

// value returns a random value for the named tag. e and p tags get existing IDs and keys.
func (d *dataset) value(name string) string {
	switch {
	case name == "p":
		return pick(d, d.users...).Hex
	case name == "e" && len(d.published) > 0:
		return pick(d, d.published[:min(len(d.published), 10)]...).ID.String()
	}
	return pick(d, words...)
}

// publishRandom publishes n random events.
func (d *dataset) publishRandom(t *suite.T, n int, kinds []nostr.Kind) {
	batches := make([][]*nostr.Event, len(d.users))
	for range n {
		d.counter++
		u := d.rand.IntN(len(d.users))
		// The counter makes every event unique.
		e := d.users[u].Event(pick(d, d.at...), pick(d, kinds...), fmt.Sprintf("event %d", d.counter), d.tags()...)
		batches[u] = append(batches[u], e)
		if !e.Kind.IsEphemeral() {
			d.published = append(d.published, e)
		}
	}
	for u, batch := range batches {
		d.publish(t, d.users[u], batch)
	}
}

// publish sends events and adds them to the model. The relay may reject only those that the model
// does not serve, such as replaced or deleted events.
func (d *dataset) publish(t *suite.T, u *suite.User, events []*nostr.Event) {
	rejected := u.PublishAll(events...)
	d.store.Add(events...)
	visible := d.store.Visible()
	for i, v := range rejected {
		t.Check(!slices.Contains(visible, events[i]), "OK true for a random event ("+d.String()+")", "%s for %s", v,
			events[i].AppendJSON(nil))
	}
}

// delete publishes n deletion requests. Regular events are deleted by ID and others by address.
func (d *dataset) delete(t *suite.T, n int) {
	for range n {
		target := pick(d, d.published...)
		for !slices.Contains(d.store.Visible(), target) {
			target = pick(d, d.published...) // relays disagree on serving a request whose target is gone
		}
		u := d.users[slices.IndexFunc(d.users, func(u *suite.User) bool { return u.Pub == target.PubKey })]
		ref := nostr.Tag{"e", target.ID.String()}
		if !target.Kind.IsRegular() {
			// Relays disagree on whether deleting by ID restores the previous version.
			ref = nostr.Tag{"a", model.Address(target)}
		}
		d.counter++
		e := u.Event(pick(d, d.at...), nostr.KindDeletion, fmt.Sprintf("event %d", d.counter), ref, nostr.Tag{"r", d.marker})
		d.publish(t, u, []*nostr.Event{e})
	}
}

// filter returns a random filter over the dataset.
func (d *dataset) filter(limited bool) model.Filter {
	var f model.Filter
	if d.chance(60) {
		for _, u := range pickSome(d, 2, d.users...) {
			f.Authors = append(f.Authors, u.Hex)
		}
	}
	if d.chance(15) {
		for _, e := range pickSome(d, 4, d.published...) {
			f.IDs = append(f.IDs, e.ID.String())
		}
	}
	if d.chance(50) {
		f.Kinds = pickSome(d, 3, datasetKinds...)
	}
	f.Tags = map[string][]string{}
	for range d.rand.IntN(3) {
		name := pick(d, "t", "e", "p", "d", "T")
		f.Tags[name] = nil
		for range 1 + d.rand.IntN(3) {
			f.Tags[name] = append(f.Tags[name], d.value(name))
		}
	}
	if f.Authors == nil && f.IDs == nil {
		f.Tags["r"] = []string{d.marker}
	}
	if d.chance(25) {
		f.Since = new(pick(d, d.at...))
	}
	if d.chance(25) {
		f.Until = new(pick(d, d.at...))
	}
	if limited && d.chance(40) {
		f.Limit = new(d.rand.IntN(30))
	}
	return f
}

// compare requires the results for f to match the model exactly.
func (d *dataset) compare(t *suite.T, f model.Filter) {
	want := d.store.Query(&f, d.maxResults)
	t.CheckOrdered(fmt.Sprintf("for %s (%s)", f, d), want, d.users[0].Query(f))
}

// compareAny is like compare for multiple filters. It ignores order and duplicates, which NIP-01
// leaves unspecified.
func (d *dataset) compareAny(t *suite.T, filters []model.Filter) {
	var want []*nostr.Event
	for _, e := range d.store.Visible() {
		if model.MatchAny(filters, e) {
			want = append(want, e)
		}
	}
	got := sortedUnique(d.users[0].Query(asAny(filters)...))
	t.CheckOrdered(fmt.Sprintf("for %v (%s)", filters, d), want, got)
}

// checkLiveMatchesStored subscribes, publishes regular events, and compares the live events with
// both the model and a later query.
func checkLiveMatchesStored(t *suite.T) {
	d := newDataset(t, 2)
	d.publishRandom(t, 10, []nostr.Kind{1, 7}) // give the filters some IDs to refer to
	reader := t.User()
	lists := make([][]model.Filter, 16)
	subs := make([]*suite.Sub, len(lists))
	for i := range lists {
		lists[i] = []model.Filter{d.filter(false), d.filter(false)}[:1+i%2]
		subs[i] = reader.Subscribe(asAny(lists[i])...)
	}
	before := d.store.Visible()
	d.publishRandom(t, 100, []nostr.Kind{1, 1, 7, 1112})
	for i, list := range lists {
		var want []*nostr.Event
		for _, e := range d.store.Visible() {
			if model.MatchAny(list, e) && !slices.Contains(before, e) {
				want = append(want, e)
			}
		}
		live := sortedUnique(subs[i].Collect(len(want)))
		t.CheckUnordered(fmt.Sprintf("live for %v (%s)", list, d), want, live)
		stored := slices.DeleteFunc(sortedUnique(reader.Query(asAny(list)...)), func(e *nostr.Event) bool {
			return slices.ContainsFunc(before, func(b *nostr.Event) bool { return b.ID == e.ID })
		})
		t.CheckOrdered(fmt.Sprintf("stored results for %v equal the live events (%s)", list, d),
			suite.NewestFirst(live...), stored)
	}
}

func asAny(filters []model.Filter) []any {
	list := make([]any, len(filters))
	for i := range filters {
		list[i] = filters[i]
	}
	return list
}

// sortedUnique sorts events newest first and removes duplicates.
func sortedUnique(events []*nostr.Event) []*nostr.Event {
	return slices.CompactFunc(suite.NewestFirst(events...), func(a, b *nostr.Event) bool { return a.ID == b.ID })
}
