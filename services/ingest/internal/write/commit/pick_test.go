package commit

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

func TestPick_FormsIndependentBatch(t *testing.T) {
	note := nostr.Event{Kind: 1}
	profile := nostr.Event{Kind: 0}
	deletion := nostr.Event{Kind: 5}
	vanish := nostr.Event{Kind: 62}
	wrap := nostr.Event{Kind: 1059}
	in := func(kind nostr.Kind, h string) nostr.Event {
		return nostr.Event{Kind: kind, Tags: nostr.Tags{{"h", h}}}
	}
	same := nostr.Event{Kind: 1, ID: nostr.ID{9}}
	to := func(id nostr.ID) nostr.Event { return nostr.Event{Kind: 7, Tags: nostr.Tags{{"e", id.String()}}} }
	for _, c := range []struct {
		name    string
		limits  Limits
		waiting []*item
		batch   []int
	}{
		{
			"independent events share a batch", defaultLimits,
			[]*item{makeItem(0, 1, 1, note), makeItem(1, 1, 1, note), makeItem(2, 2, 2, note)},
			[]int{0, 1, 2},
		},
		{
			"event limit",
			Limits{Events: 2, Bytes: 1 << 20},
			[]*item{makeItem(0, 1, 1, note), makeItem(1, 1, 1, note), makeItem(2, 2, 2, note)},
			[]int{0, 1},
		},
		{
			"byte limit",
			Limits{Events: 9, Bytes: 1000},
			[]*item{makeItem(0, 1, 1, note), makeItem(1, 1, 1, note), makeItem(2, 2, 2, note)},
			[]int{0, 1},
		},
		{
			"first event always fits",
			Limits{Events: 9, Bytes: 1},
			[]*item{makeItem(0, 1, 1, in(9, "a")), makeItem(1, 1, 1, note)},
			[]int{0},
		},
		{"erasure limit", Limits{Events: 9, Bytes: 1 << 20, Erasures: 2}, []*item{
			makeItem(0, 1, 1, profile), makeItem(1, 2, 2, note), makeItem(2, 3, 3, profile), makeItem(3, 4, 4, profile),
			makeItem(4, 5, 5, note),
		}, []int{0, 1, 2, 4}},
		{
			"gift wrap waits for deletion", defaultLimits,
			[]*item{makeItem(0, 1, 1, deletion), makeItem(1, 2, 2, wrap), makeItem(2, 3, 3, note)},
			[]int{0, 2},
		},
		{
			"deletion waits for gift wraps", defaultLimits,
			[]*item{makeItem(0, 1, 1, wrap), makeItem(1, 2, 2, wrap), makeItem(2, 3, 3, deletion)},
			[]int{0, 1},
		},
		{
			"event waits for its target", defaultLimits, []*item{
				makeItem(0, 1, 1, same), makeItem(1, 2, 2, to(same.ID)), makeItem(2, 2, 2, note),
				makeItem(3, 3, 3, to(nostr.ID{8})),
			}, []int{0, 3},
		},
		{
			"duplicate ID", defaultLimits,
			[]*item{makeItem(0, 1, 1, same), makeItem(1, 2, 1, same), makeItem(2, 3, 3, note)},
			[]int{0, 2},
		},
		{"duplicate address defers the client's later events", defaultLimits, []*item{
			makeItem(0, 1, 1, profile), makeItem(1, 1, 1, profile), makeItem(2, 1, 1, note), makeItem(3, 2, 2, profile),
		}, []int{0, 3}},
		{
			"deletion defers the client's later events", defaultLimits,
			[]*item{makeItem(0, 1, 1, deletion), makeItem(1, 1, 1, note), makeItem(2, 2, 2, note)},
			[]int{0, 2},
		},
		{
			"a deletion waits for its author's events", defaultLimits,
			[]*item{makeItem(0, 1, 1, note), makeItem(1, 1, 1, deletion), makeItem(2, 2, 2, note)},
			[]int{0, 2},
		},
		{
			"deletion waits for its author's events from another client", defaultLimits,
			[]*item{makeItem(0, 1, 7, note), makeItem(1, 2, 7, deletion), makeItem(2, 2, 2, note)},
			[]int{0},
		},
		{
			"author's events wait for deletion", defaultLimits,
			[]*item{makeItem(0, 1, 7, deletion), makeItem(1, 2, 7, note), makeItem(2, 3, 3, note)},
			[]int{0, 2},
		},
		{
			"vanish request excludes its community", defaultLimits,
			[]*item{makeItem(0, 1, 1, vanish), makeItem(1, 2, 2, note), inOtherCommunity(makeItem(2, 3, 3, note))},
			[]int{0, 2},
		},
		{
			"vanish request waits for its community", defaultLimits, []*item{
				inOtherCommunity(makeItem(0, 1, 1, vanish)), makeItem(1, 2, 2, note), makeItem(2, 1, 1, vanish),
				makeItem(3, 3, 3, note),
			}, []int{0, 1, 3},
		},
		{
			"community command excludes its community", largeLimits, []*item{
				makeItem(0, 1, 1, in(9030, "")), makeItem(1, 2, 2, note), inOtherCommunity(makeItem(2, 1, 1, note)),
				inOtherCommunity(makeItem(3, 3, 3, in(9030, ""))),
			}, []int{0, 2},
		},
		{
			"community command waits for its community", largeLimits, []*item{
				makeItem(0, 2, 2, in(9, "a")), makeItem(1, 1, 1, in(9030, "")), makeItem(2, 1, 1, note), makeItem(3, 3, 3, note),
			}, []int{0, 3},
		},
		{"channel command excludes its channel", largeLimits, []*item{
			makeItem(0, 1, 1, in(9000, "a")), makeItem(1, 1, 1, in(9, "b")), makeItem(2, 2, 2, in(9, "a")),
			makeItem(3, 3, 3, in(9, "b")), makeItem(4, 4, 4, in(9000, "b")), makeItem(5, 5, 5, in(9000, "c")),
		}, []int{0, 3, 5}},
		{"one conversation command per community", largeLimits, []*item{
			makeItem(0, 1, 1, in(9, "a")), makeItem(1, 2, 2, nostr.Event{Kind: 41010}),
			makeItem(2, 3, 3, nostr.Event{Kind: 41010}), makeItem(3, 2, 2, note),
			makeItem(4, 4, 4, in(9000, "a")), makeItem(5, 5, 5, in(9000, "b")),
			inOtherCommunity(makeItem(6, 6, 6, nostr.Event{Kind: 41010})), makeItem(7, 7, 7, note),
		}, []int{0, 1, 5, 6, 7}},
		{
			"follow-up events count toward the byte limit", defaultLimits, []*item{
				makeItem(0, 1, 1, in(9000, "a")), makeItem(1, 2, 2, in(9000, "b")), makeItem(2, 3, 3, in(9000, "c")),
				makeItem(3, 4, 4, in(9000, "d")),
			}, []int{0, 1},
		},
		{"oversized command blocks only its client and channel", defaultLimits, []*item{
			makeItem(0, 1, 1, in(9000, "a")), makeItem(1, 2, 2, in(9000, "b")), makeItem(2, 3, 3, in(9000, "c")),
			makeItem(3, 3, 3, note), makeItem(4, 4, 4, in(9, "c")), makeItem(5, 4, 4, note), makeItem(6, 5, 5, in(9, "d")),
		}, []int{0, 1, 6}},
		{"oversized command blocks only its community", Limits{Events: 9, Bytes: 1000}, []*item{
			makeItem(0, 1, 1, note), inOtherCommunity(makeItem(1, 2, 2, in(9030, ""))),
			inOtherCommunity(makeItem(2, 3, 3, note)),
			makeItem(3, 4, 4, note),
		}, []int{0, 3}},
		{"channel creation blocks its client and channel", defaultLimits, []*item{
			makeItem(0, 1, 1, in(9007, "a")), makeItem(1, 1, 1, in(9, "b")), makeItem(2, 2, 2, in(9, "a")),
			makeItem(3, 3, 3, in(9007, "a")), makeItem(4, 4, 4, in(9, "b")),
		}, []int{0, 4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var waiting []Item
			var rest []int
			for _, it := range c.waiting {
				waiting = append(waiting, it)
				if !slices.Contains(c.batch, it.n) {
					rest = append(rest, it.n)
				}
			}
			batch, deferred := pick(waiting, c.limits)
			require.Equal(t, c.batch, numbers(batch))
			require.Equal(t, append([]int{}, rest...), numbers(deferred))
		})
	}
}

func TestPick_KeepsInvariantsForRandomQueues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limits := Limits{
			Events: rapid.IntRange(1, 12).Draw(t, "events"),
			Bytes:  rapid.OneOf(rapid.IntRange(1, 4000), rapid.Just(1<<20)).Draw(t, "bytes"),
		}
		kinds := []nostr.Kind{0, 1, 5, 7, 9, 62, 9000, 9007, 9030, 30023, 41010}
		var waiting []Item
		for n := range rapid.IntRange(1, 60).Draw(t, "n") {
			ev := nostr.Event{Kind: rapid.SampledFrom(kinds).Draw(t, "kind")}
			switch ev.Kind {
			case 9, 9000, 9007:
				ev.Tags = nostr.Tags{{"h", rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "h")}}
			case 7:
				if n > 0 {
					ev.Tags = nostr.Tags{{"e", waiting[rapid.IntRange(0, n-1).Draw(t, "target")].ValidatedEvent().Event.ID.String()}}
				}
			case 30023:
				ev.Tags = nostr.Tags{{"d", rapid.SampledFrom([]string{"", "x"}).Draw(t, "d")}}
			default:
			}
			if rapid.IntRange(0, 9).Draw(t, "repeat") == 0 && n > 0 {
				ev.ID = waiting[0].ValidatedEvent().Event.ID
			}
			waiting = append(waiting, makeItem(n, byte(rapid.IntRange(1, 4).Draw(t, "client")),
				byte(rapid.IntRange(1, 4).Draw(t, "author")), ev))
		}
		total, last := len(waiting), map[policy.Client]int{}
		for round := 0; len(waiting) > 0; round++ {
			batch, rest := pick(waiting, limits)
			require.NotEmpty(t, batch)
			require.LessOrEqual(t, len(batch), limits.Events)
			require.Equal(t, len(waiting), len(batch)+len(rest))
			require.True(t, slices.IsSorted(numbers(rest)))
			for i, it := range batch {
				ve := it.ValidatedEvent()
				n := it.(*item).n
				if before, ok := last[ve.Client()]; ok {
					require.Less(t, before, n, "a client's events must stay in order")
				}
				last[ve.Client()] = n
				for _, other := range batch[:i] {
					o := other.ValidatedEvent()
					require.NotEqual(t, o.Event.ID, ve.Event.ID)
					require.NotContains(t, ve.Targets(), o.Event.ID)
					require.False(t, (changesChannel(o) && ve.InheritsChannel()) || (changesChannel(ve) && o.InheritsChannel()))
					require.False(t, o.Event.PubKey == ve.Event.PubKey && (o.Deletion != nil || ve.Deletion != nil))
					require.False(t, o.AffectsCommunity() || ve.AffectsCommunity())
					requireNoScopeConflict(t, o, ve)
					requireNoScopeConflict(t, ve, o)
					require.False(t, o.Client() == ve.Client() && (o.Deletion != nil || o.Command != nil))
					if at, ok := addressOf(ve); ok {
						oat, ook := addressOf(o)
						require.False(t, ook && at == oat)
					}
				}
			}
			total -= len(batch)
			waiting = rest
		}
		require.Zero(t, total)
	})
}

// requireNoScopeConflict checks that b does not use the scope that a changes.
func requireNoScopeConflict(t *rapid.T, a, b *policy.ValidatedEvent) {
	if key, ok := a.Scope(); ok {
		require.NotContains(t, topics(b), key)
	}
}

func TestPick_CommandBacklogDoesNotDelayOtherCommunities(t *testing.T) {
	limits := Limits{Events: 1024, Bytes: 917504, Erasures: 10000}
	const n = 2048
	for _, kind := range []nostr.Kind{nostr.KindPutUser, nostr.KindRelayAddMember} {
		for _, clients := range []int{16, 256} {
			var waiting []Item
			for i := range n {
				ev := nostr.Event{Kind: kind}
				if kind == nostr.KindPutUser {
					ev.Tags = nostr.Tags{{"h", strconv.Itoa(i)}}
				}
				waiting = append(waiting, makeItem(i, byte(i%clients), byte(i%clients), ev))
			}
			waiting = append(waiting, inOtherCommunity(makeItem(n, 1, 1, nostr.Event{Kind: 1})))
			batch, rest := pick(waiting, limits)
			require.Contains(t, numbers(batch), n)
			transactions := 1
			for ; len(rest) > 0; transactions++ {
				first := rest[0].(*item).n
				batch, rest = pick(rest, limits)
				require.Contains(t, numbers(batch), first, "the oldest event must be picked")
			}
			require.LessOrEqual(t, transactions, n)
		}
	}
}

func BenchmarkPick(b *testing.B) {
	var waiting []Item
	for n := range 1024 {
		waiting = append(waiting, makeItem(n, byte(n), byte(n),
			nostr.Event{Kind: 9, Tags: nostr.Tags{{"h", strconv.Itoa(n % 50)}}}))
	}
	for b.Loop() {
		pick(waiting, Limits{Events: 1024, Bytes: 1 << 20})
	}
}

func TestPick_OrdersAnonymousClientsByConnection(t *testing.T) {
	var waiting []Item
	for n, connection := range []uint64{1, 1, 2} {
		it := makeItem(n, 0, byte(n), nostr.Event{Kind: 1})
		it.event.Connection = connection
		waiting = append(waiting, it)
	}
	waiting[0].ValidatedEvent().Deletion = &policy.Deletion{}
	batch, _ := pick(waiting, defaultLimits)
	require.Equal(t, []int{0, 2}, numbers(batch))
}

func TestGather_TakesNoItemWhileIsolatedOnesFillTheQueue(t *testing.T) {
	q := NewQueue(1, nil, nil)
	q.isolated[1] = []Item{nil}
	q.in <- nil
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 64 { // a select chooses at random among the cases that are ready
		q.gather(ctx)
	}
	require.Len(t, q.in, 1)
}
