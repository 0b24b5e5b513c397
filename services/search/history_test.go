package search

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// segment is the length of a segment of the full-text index, in seconds.
const segment = 1 << 22

// The people of oldCommunity.
var member, bot, guest, host = users[0], users[1], users[2], users[3]

var (
	oldChannels = []string{"lobby", "bots", "quiet", "visit"}
	oldKinds    = []nostr.Kind{nostr.KindChat, nostr.KindReaction, nostr.KindText, nostr.KindForumPost}
)

// oldCommunity returns 40 segments of events. Each choice is about four times as common as the next in its
// list, so that large conditions have few events in common. Every tenth event is next to a segment's boundary.
func oldCommunity(events int) *model {
	m := &model{closed: true, members: users, guests: []nostr.PubKey{guest}, channels: map[string]channel{
		"lobby": {open: true},
		"bots":  {members: []nostr.PubKey{bot}},
		"quiet": {open: true},
		"visit": {members: []nostr.PubKey{guest, host}},
	}}
	random := rand.New(rand.NewPCG(1, 2))
	skewed := func(n int) (i int) {
		for i < n-1 && random.IntN(4) == 0 {
			i++
		}
		return i
	}
	for i := range events {
		e := &nostr.Event{CreatedAt: testNow - random.Int64N(40*segment), Kind: oldKinds[skewed(len(oldKinds))]}
		if i%10 == 0 {
			e.CreatedAt = e.CreatedAt/segment*segment + random.Int64N(3) - 1
		}
		e.PubKey = []nostr.PubKey{member, host, bot, guest}[skewed(4)]
		h := oldChannels[skewed(len(oldChannels))]
		if h == "bots" {
			e.PubKey = bot
		}
		if e.Kind != nostr.KindText {
			e.Tags = nostr.Tags{{"h", h}}
		}
		e.Tags = append(e.Tags, nostr.Tag{"p", users[skewed(len(users))].String()}, nostr.Tag{"t", vocabulary[skewed(6)]})
		e.Content = fmt.Sprint(vocabulary[skewed(6)], " ", vocabulary[skewed(6)], " ", vocabulary[skewed(6)], " ", i)
		e.ID = e.ComputeID()
		m.events = append(m.events, e)
	}
	return m
}

// storeIndexed stores the model and indexes its text.
func (m *model) storeIndexed(t *testing.T, s *Service, db *fixture.DB) (r access.Reader) {
	t.Helper()
	m.store(t, db, &r)
	docs := slices.DeleteFunc(slices.Clone(m.events), func(e *nostr.Event) bool { return !fulltext.IsIndexed(e.Kind) })
	require.NoError(t, s.store.Index(t.Context(), r.Community, "", docs...))
	r.Now = testNow
	return r
}

// sometimes returns a few of the values, or nil.
func sometimes[T comparable](t *rapid.T, label string, values []T) []T {
	if rapid.Bool().Draw(t, "any "+label) {
		return nil
	}
	return rapid.SliceOfNDistinct(rapid.SampledFrom(values), 1, 2, rapid.ID).Draw(t, label)
}

func drawOldFilter(t *rapid.T) *nostr.Filter {
	f := &nostr.Filter{Kinds: sometimes(t, "kinds", oldKinds), Authors: sometimes(t, "authors", users)}
	for _, c := range []nostr.TagCondition{
		{Name: 'h', Values: oldChannels},
		{Name: 'p', Values: []string{member.String(), bot.String()}},
		{Name: 't', Values: vocabulary[:3]},
	} {
		if values := sometimes(t, string(c.Name), c.Values); values != nil && rapid.Bool().Draw(t, "keep") {
			f.Tags = addCondition(f.Tags, c.Name, values)
		}
	}
	boundary := func(label string, first, last int64) *int64 {
		if rapid.IntRange(0, 3).Draw(t, "has "+label) > 0 {
			return nil
		}
		return new((testNow/segment-rapid.Int64Range(first, last).Draw(t, label))*segment +
			rapid.Int64Range(-1, 1).Draw(t, "seconds"))
	}
	f.Since = boundary("since", 15, 39)
	f.Until = boundary("until", 0, 15)
	return f
}

// sinceOf returns the time in an error from store.Incomplete.
func sinceOf(t require.TestingT, err error) (since int64) {
	require.True(t, store.IsIncomplete(err), "%v", err)
	_, text, _ := strings.Cut(err.Error(), "only events since ")
	_, scanErr := fmt.Sscan(text, &since)
	require.NoError(t, scanErr, err.Error())
	return since
}

// readAll pages through f, and continues each incomplete page as its error says.
func readAll(ctx context.Context, t *rapid.T, s *Service, r access.Reader, f nostr.Filter, size int) []nostr.ID {
	f.Limit = &size
	var page plan.Page
	got := []nostr.ID{}
	for {
		_, _, results, err := s.query(ctx, r, []*nostr.Filter{&f}, []plan.Page{page})
		events := slices.Concat(results...)
		for _, e := range events {
			got = append(got, e.ID)
		}
		switch {
		case err != nil:
			since := sinceOf(t, err)
			require.True(t, f.Until == nil || since <= *f.Until, "no progress")
			f.Until = new(since - 1)
			page.After = nil
		case len(events) < size:
			return got
		default:
			f.Until = &events[size-1].CreatedAt
			page.After = events[size-1].ID[:]
		}
	}
}

// searchAll pages through the hits of f. It also returns where each page that used up its budget has stopped.
func searchAll(
	ctx context.Context, t require.TestingT, s *Service, r access.Reader, f nostr.Filter, recent bool,
) (got []nostr.ID, stops []int64) {
	got = []nostr.ID{}
	req := &searchv1.SearchTextRequest{
		Community: int64(r.Community), Principal: principal(r.Keys...), Filter: nostrpb.FilterToProto(&f), Recent: recent,
	}
	for more := true; more; more = req.GetCursor() != "" {
		resp, err := s.SearchText(ctx, req)
		require.NoError(t, err)
		for _, hit := range resp.GetHits() {
			e, err := wire.DecodeEvent(hit.GetEvent(), wire.Limits{})
			require.NoError(t, err)
			if !resp.GetAnyWord() {
				got = append(got, e.ID)
			}
		}
		if since := resp.GetSearchedSince(); since != 0 {
			stops = append(stops, since)
		}
		req.Cursor = resp.GetNextCursor()
	}
	return got, stops
}

// checkSearch compares all pages of a search, in both orders and by NIP-50, with the events that should match.
func checkSearch(ctx context.Context, t *rapid.T, s *Service, r access.Reader, f nostr.Filter, want []nostr.ID) {
	f.Limit = new(min(len(want)/rapid.IntRange(1, 4).Draw(t, "pages")+1, maxHits))
	got, _ := searchAll(ctx, t, s, r, f, true)
	require.Equal(t, want, got, "newest first")
	got, _ = searchAll(ctx, t, s, r, f, false)
	require.ElementsMatch(t, want, got, "by relevance")

	got = []nostr.ID{}
	f.Limit = new(len(want)/3 + 1)
	for page := (plan.Page{}); ; page.Offset += *f.Limit {
		_, ranked, _, err := s.query(ctx, r, []*nostr.Filter{&f}, []plan.Page{page})
		events := slices.Concat(ranked...)
		for _, e := range events {
			got = append(got, e.ID)
		}
		if err != nil {
			f.Until = new(sinceOf(t, err) - 1)
			page.Offset = -*f.Limit
		} else if len(events) < *f.Limit {
			break
		}
	}
	require.ElementsMatch(t, want, got, "by offset")
}

// Page by page, filters and searches return what the model does. That holds whether a budget stops them or not.
func TestHistory_AgreesWithModel(t *testing.T) {
	t.Parallel()
	generous, db := newService(t, testConfig())
	tight, err := New(testConfig(), Deps{DB: generous.db, Now: generous.now})
	require.NoError(t, err)
	tight.store.Budget = 600
	tight.textBudget = plan.Step{Cost: firstStepCost, Segments: 9}
	m := oldCommunity(2500)
	r := m.storeIndexed(t, generous, db)
	rapid.Check(t, func(rt *rapid.T) {
		s := rapid.SampledFrom([]*Service{generous, tight}).Draw(rt, "service")
		r.Keys = []nostr.PubKey{rapid.SampledFrom([]nostr.PubKey{guest, member, bot}).Draw(rt, "reader")}
		f := drawOldFilter(rt)
		want := m.expected(f, r, len(m.events))
		size := min(len(want)/rapid.IntRange(1, 6).Draw(rt, "pages")+1, s.cfg.MaxLimit)
		require.Equal(rt, want, readAll(t.Context(), rt, s, r, *f, size))
		if n, err := s.count(t.Context(), r, []*nostr.Filter{f}); s == generous || !store.IsIncomplete(err) {
			require.NoError(rt, err)
			require.Len(rt, want, n)
		}

		query, groups := drawQuery(rt)
		matching := *m
		matching.events = slices.DeleteFunc(slices.Clone(m.events), func(e *nostr.Event) bool {
			return !fulltext.IsIndexed(e.Kind) || !matchesQuery(e, groups)
		})
		want = matching.expected(f, r, len(m.events))
		f.Search = query
		checkSearch(t.Context(), rt, s, r, *f, want)
	})
}

// The events of other channels do not use up the budget of a guest, or of a member who cannot read them.
func TestQuery_StartsFromTheReadersChannels(t *testing.T) {
	t.Parallel()
	s, db := newService(t, testConfig())
	s.store.Budget = 600
	m := oldCommunity(2500)
	r := m.storeIndexed(t, s, db)
	for reader, f := range map[nostr.PubKey]nostr.Filter{
		guest:  {Kinds: []nostr.Kind{nostr.KindChat, nostr.KindText}, Limit: new(100)},
		member: {Authors: []nostr.PubKey{bot}, Kinds: []nostr.Kind{nostr.KindChat}, Limit: new(10)},
	} {
		r.Keys = []nostr.PubKey{reader}
		_, _, results, err := s.query(t.Context(), r, []*nostr.Filter{&f}, nil)
		require.NoError(t, err)
		require.Len(t, results[0], len(m.expected(&f, r, *f.Limit)))
	}
}

// A filter that uses up its budget sends what it has found, and then fails (P3).
func TestQuery_ReportsAnIncompleteResult(t *testing.T) {
	t.Parallel()
	s, db := newService(t, testConfig())
	s.store.Budget = 600
	requireIncompleteResult(t, s, db)
}

// The whole budget can take too long if the events are not cached.
func TestQuery_ShortensASlowWalk(t *testing.T) {
	t.Parallel()
	s, db := newService(t, testConfig())
	s.store.WalkTimeout = 0
	requireIncompleteResult(t, s, db)
}

func requireIncompleteResult(t *testing.T, s *Service, db *fixture.DB) {
	t.Helper()
	community := db.Community(t, "open")
	var events []*nostr.Event
	for i := range int64(4400) {
		e := chatAt(testNow-i*1000, "")
		e.Tags = nostr.Tags{{"t", vocabulary[i%2]}, {"g", vocabulary[1-i%2]}}
		if i%4399 == 0 {
			e.Tags = nostr.Tags{{"t", "bees"}, {"g", "bees"}}
		}
		e.ID = e.ComputeID()
		events = append(events, e)
	}
	db.Insert(t, community, events...)
	req := queryFor(community, principal(), nostr.Filter{Limit: new(10), Tags: []nostr.TagCondition{
		{Name: 't', Values: []string{"bees"}}, {Name: 'g', Values: []string{"bees"}},
	}}, nostr.Filter{IDs: []nostr.ID{events[4398].ID}}) // the continuation returns this old event
	c := serve(t, s)
	for _, req.WantCompleteness = range []bool{false, true} {
		responses, err := c.Query(t.Context(), req)
		require.Less(t, sinceOf(t, err), int64(testNow))
		require.Len(t, responses, 1)
		require.Equal(t, [][]byte{nostrtest.Raw(events[0])}, responses[0].GetEvents())
	}
}

// Where a search stops does not depend on the words of the messages that its reader cannot read (P5).
func TestSearchText_StopsRegardlessOfHiddenText(t *testing.T) {
	t.Parallel()
	s, db := newService(t, testConfig())
	s.textBudget.Cost = firstStepCost
	stops := func(hiddenText string) []int64 {
		m := oldCommunity(2500)
		for _, e := range m.events {
			e.Content = "bees wax"
			if e.Tags[0][1] == "bots" {
				e.Content = hiddenText
			}
		}
		r := m.storeIndexed(t, s, db)
		r.Keys = []nostr.PubKey{member}
		hits, stops := searchAll(t.Context(), t, s, r, nostr.Filter{Search: `"wax bees"`}, false)
		require.Empty(t, hits)
		return stops
	}
	want := stops("honey")
	require.NotEmpty(t, want)
	require.Equal(t, want, stops("wax bees"))
}

// While a bot's messages are being erased, a page of its channel has the other messages up to its budget.
func TestReadPage_StopsAtItsBudget(t *testing.T) {
	t.Parallel()
	s, db := newService(t, testConfig())
	s.store.Budget = 100
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	var events []*nostr.Event
	for i := range int64(200) {
		e := chatAt(testNow-i*10_000, "")
		e.Tags = nostr.Tags{{"h", "lobby"}}
		e.PubKey = bot
		if i%199 == 0 {
			e.PubKey = member
		}
		e.ID = e.ComputeID()
		events = append(events, e)
	}
	db.Insert(t, community, events...)
	db.Vanish(t, community, bot, testNow)
	rows := &searchv1.TimelineRows{}
	req := &searchv1.ReadPageRequest{
		Community: int64(community), Principal: principal(member), Channel: "lobby",
		Rows: &searchv1.ReadPageRequest_Timeline{Timeline: rows},
	}
	page, err := s.ReadPage(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, [][]byte{nostrtest.Raw(events[0])}, page.GetRows())
	require.True(t, page.GetHasOlder())
	rows.Before = events[0].ID[:]
	_, err = s.ReadPage(t.Context(), req)
	require.True(t, store.IsIncomplete(err), "%v", err)
}
