package search

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
)

func TestQuery_ChunksResponses(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	community := db.Community(t, "open")
	events := nostrtest.Filler(t, "alice", 100, nostrtest.Content(strings.Repeat("x", 2_500)))
	big := nostrtest.Event(t, "alice", nostrtest.Content(strings.Repeat("y", 400_000)),
		nostrtest.CreatedAt(nostrtest.Epoch+20))
	events = append(events, big)
	db.Insert(t, community, events...)

	responses, err := c.Query(t.Context(), queryFor(community, principal(), nostr.Filter{}))
	require.NoError(t, err)
	require.Greater(t, len(responses), 4)
	require.Less(t, len(responses), len(events)/4)
	seen := 0
	for i, resp := range responses {
		require.Equal(t, i == 0, resp.GetPosition() != nil, "only the first response has the position")
		if len(resp.GetEvents()) > 1 {
			require.LessOrEqual(t, proto.Size(resp), 32<<10, "response must fit grpc-go's pooled buffer")
		}
		seen += len(resp.GetEvents())
	}
	require.Equal(t, len(events), seen)
}

func TestQuery_ResponseSizeLimit(t *testing.T) {
	cfg := testConfig()
	cfg.MaxResponseSize = 100_000
	s, db := newService(t, cfg)
	c := serve(t, s)
	community := db.Community(t, "open")
	large := nostrtest.Filler(t, "alice", 10, nostrtest.Content(strings.Repeat("x", 30_000)))
	db.Insert(t, community, large...)
	slices.SortFunc(large, newestFirst)

	alice := nostr.Filter{Authors: []nostr.PubKey{nostrtest.PubKey("alice")}}
	require.Equal(t, rawJSON(large[:4]...), queryEvents(t, c, queryFor(community, principal(), alice)),
		"results must end with the event that crosses the size limit")
	for n, want := range map[int]bool{3: false, 4: true, 5: true} {
		alice.Limit = &n
		responses, err := c.Query(t.Context(), queryFor(community, principal(), alice))
		require.NoError(t, err)
		require.Equal(t, want, responses[0].GetTruncated(), "limit %d", n)
	}
	alice.Limit = nil
	require.Equal(t, rawJSON(large[:2]...),
		queryEvents(t, c, queryFor(community, principal(), alice, nostr.Filter{Kinds: []nostr.Kind{30}})),
		"filters must share the size limit")

	cfg.MaxResponseSize = 1
	s, err := New(cfg, Deps{DB: s.db})
	require.NoError(t, err)
	require.Equal(t, rawJSON(large[0]), queryEvents(t, serve(t, s), queryFor(community, principal(), alice)),
		"at least one event")
}

func newestFirst(a, b *nostr.Event) int {
	if fixture.Before(a, b) {
		return -1
	}
	return 1
}

func TestQuery_EventLimit(t *testing.T) {
	cfg := testConfig()
	cfg.MaxLimit = 5
	s, db := newService(t, cfg)
	c := serve(t, s)
	community := db.Community(t, "open")
	events := nostrtest.Filler(t, "alice", 8)
	db.Insert(t, community, events...)
	slices.SortFunc(events, newestFirst)
	for _, tt := range []struct {
		name  string
		limit *int
		want  int
	}{
		{"default", nil, 5},
		{"smaller", limitOf(2), 2},
		{"larger", limitOf(100), 5},
		{"none", limitOf(0), 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := queryEvents(t, c, queryFor(community, principal(), nostr.Filter{Limit: tt.limit}))
			require.Equal(t, rawJSON(events[:tt.want]...), got)
		})
	}
	t.Run("per filter", func(t *testing.T) {
		got := queryEvents(t, c, queryFor(community, principal(),
			nostr.Filter{Limit: limitOf(3)}, nostr.Filter{IDs: []nostr.ID{events[7].ID, events[0].ID}},
			nostr.Filter{Limit: limitOf(0)}))
		require.Equal(t, rawJSON(events[0], events[1], events[2], events[7]), got)
	})
}

// An event that matches several values of a tag condition counts once toward the limit.
func TestQuery_DeduplicatesTagMatches(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	community := db.Community(t, "open")
	both := nostrtest.Filler(t, "alice", 3, nostrtest.Tag("t", "a"), nostrtest.Tag("t", "b"),
		nostrtest.Tag("t", "a", "again"))
	db.Insert(t, community, both...)
	slices.SortFunc(both, newestFirst)
	f := nostr.Filter{Tags: []nostr.TagCondition{{Name: 't', Values: []string{"b", "a", "a", "c"}}}, Limit: limitOf(3)}
	require.Equal(t, rawJSON(both...), queryEvents(t, c, queryFor(community, principal(), f)))
	n, err := c.Count(t.Context(), countFor(community, principal(), f))
	require.NoError(t, err)
	require.Equal(t, uint64(3), n.GetCount())
	require.Empty(t, n.GetHll(), "NIP-45 has no offset for several values")
}

// Merging two sketches gives the sketch of all events. Hidden events do not contribute.
func TestCount_SketchesMerge(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	target := nostrtest.Event(t, "alice")
	reaction := func(author string, more ...nostrtest.Option) *nostr.Event {
		return nostrtest.Event(t, author,
			append(more, nostrtest.Kind(nostr.KindReaction), nostrtest.Tag("e", target.ID.String()))...)
	}
	one, other, both := db.Community(t, "open"), db.Community(t, "open"), db.Community(t, "open")
	first := []*nostr.Event{reaction("alice"), reaction("bob"), reaction("bob", nostrtest.Content("again"))}
	second := []*nostr.Event{reaction("carol"), reaction("bob")}
	db.Insert(t, one, first...)
	db.Insert(t, other, second...)
	db.Insert(t, both, append(first, second[0])...)
	db.Channel(t, both, "secret", "private")
	db.Insert(t, both, reaction("dave", nostrtest.Channel("secret")))
	sketch := func(in tenant.ID, count uint64) []byte {
		resp, err := c.Count(t.Context(), countFor(in, principal(), nostr.Filter{
			Kinds: []nostr.Kind{nostr.KindReaction},
			Tags:  []nostr.TagCondition{{Name: 'e', Values: []string{target.ID.String()}}},
		}))
		require.NoError(t, err)
		require.Equal(t, count, resp.GetCount())
		require.Len(t, resp.GetHll(), 256)
		return resp.GetHll()
	}
	merged, more := sketch(one, 3), sketch(other, 2)
	for i := range merged {
		merged[i] = max(merged[i], more[i])
	}
	require.Equal(t, merged, sketch(both, 4))
}

// Hidden and nonexistent data must produce identical responses.
func TestQuery_HiddenEqualsMissing(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	alice, bob := nostrtest.PubKey("alice"), nostrtest.PubKey("bob")
	community := db.Community(t, "open")
	closed := db.Community(t, "closed", alice)
	for _, in := range []struct{ h, visibility string }{{"secret", "private"}, {"empty", "open"}} {
		db.Channel(t, community, in.h, in.visibility, alice)
		db.Channel(t, closed, in.h, in.visibility, alice)
	}
	message := nostrtest.Event(t, "alice", nostrtest.Kind(nostr.KindChat), nostrtest.Channel("secret"))
	wrap := nostrtest.Event(t, "carol", nostrtest.Kind(nostr.KindGiftWrap), nostrtest.Tag("p", alice.String()))
	db.Insert(t, community, message, wrap)
	note := nostrtest.Event(t, "alice")
	db.Insert(t, closed, note)

	in := func(h string) nostr.Filter {
		return nostr.Filter{Tags: []nostr.TagCondition{{Name: 'h', Values: []string{h}}}}
	}
	require.Equal(t, rawJSON(message), queryEvents(t, c, queryFor(community, principal(alice), in("secret"))))
	require.Equal(t, rawJSON(note), queryEvents(t, c, queryFor(closed, principal(alice), nostr.Filter{})))
	require.ElementsMatch(t, rawJSON(message, wrap),
		queryEvents(t, c, queryFor(community, principal(alice), nostr.Filter{})))

	for name, req := range map[string]*searchv1.QueryRequest{
		"hidden channel":      queryFor(community, principal(bob), in("secret")),
		"missing channel":     queryFor(community, principal(bob), in("nowhere")),
		"invalid channel ID":  queryFor(community, principal(bob), in("no\x00where")),
		"empty channel":       queryFor(community, principal(bob), in("empty")),
		"hidden event by id":  queryFor(community, principal(bob), nostr.Filter{IDs: []nostr.ID{message.ID, wrap.ID}}),
		"missing event by id": queryFor(community, principal(bob), nostr.Filter{IDs: []nostr.ID{{1}, {2}}}),
		"other user's wrap":   queryFor(community, principal(bob), nostr.Filter{Kinds: []nostr.Kind{nostr.KindGiftWrap}}),
		"anonymous":           queryFor(community, principal(), in("secret")),
		"closed community":    queryFor(closed, principal(bob), nostr.Filter{}),
		"missing community":   queryFor(closed+1000, principal(bob), nostr.Filter{}),
		"foreign event":       queryFor(closed, principal(alice), nostr.Filter{IDs: []nostr.ID{message.ID}}),
		"anonymous, closed":   queryFor(closed, principal(), nostr.Filter{}),
		"since after until":   queryFor(community, principal(alice), nostr.Filter{Since: at(2), Until: at(1)}),
		"foreign channel":     queryFor(closed, principal(alice), in("secret")),
	} {
		t.Run(name, func(t *testing.T) {
			responses, err := c.Query(t.Context(), req)
			require.NoError(t, err)
			require.Len(t, responses, 1)
			responses[0].Position = nil // never reaches a client
			stranger := name == "closed community" || name == "missing community" || name == "anonymous, closed"
			require.Empty(t, cmp.Diff(&searchv1.QueryResponse{Admitted: !stranger}, responses[0], protocmp.Transform()))
			n, err := c.Count(t.Context(), &searchv1.CountRequest{
				Community: req.GetCommunity(), Principal: req.GetPrincipal(), Filters: req.GetFilters(),
			})
			require.NoError(t, err)
			require.Zero(t, n.GetCount())
		})
	}
}

func at(sec int64) *int64 { return &sec }

func TestCount_RejectsResultOverLimit(t *testing.T) {
	cfg := testConfig()
	cfg.MaxCount = 5
	s, db := newService(t, cfg)
	c := serve(t, s)
	community := db.Community(t, "open")
	db.Insert(t, community, nostrtest.Filler(t, "alice", 5)...)
	all, alice := nostr.Filter{}, nostr.Filter{Authors: []nostr.PubKey{nostrtest.PubKey("alice")}}
	count := func(filters ...nostr.Filter) (uint64, error) {
		resp, err := c.Count(t.Context(), countFor(community, principal(), filters...))
		return resp.GetCount(), err
	}
	for _, filters := range [][]nostr.Filter{{all}, {all, alice}} {
		n, err := count(filters...)
		require.NoError(t, err)
		require.Equal(t, uint64(5), n)
	}
	db.Insert(t, community, nostrtest.Event(t, "bob"))
	for _, filters := range [][]nostr.Filter{{all}, {alice, all}} {
		_, err := count(filters...)
		require.Equal(t, fault.Restricted, fault.ReasonOf(err))
		require.Regexp(t, `^count filter requires narrower constraints \(maximum \d+ events\)$`, fault.Message(err))
	}
	n, err := count(alice)
	require.NoError(t, err)
	require.Equal(t, uint64(5), n)
}

func TestQuery_RejectsInvalidRequests(t *testing.T) {
	s, _ := newService(t, testConfig())
	c := serve(t, s)
	ok := &commonv1.Filter{}
	values := make([]uint32, maxValues+1)
	for name, req := range map[string]*searchv1.QueryRequest{
		"no community":     {Filters: []*commonv1.Filter{ok}},
		"too many filters": {Community: 1, Filters: slices.Repeat([]*commonv1.Filter{ok}, maxFilters+1)},
		"short key": {
			Community: 1, Filters: []*commonv1.Filter{ok}, Principal: &commonv1.Principal{Pubkeys: [][]byte{{1}}},
		},
		"too many keys": {Community: 1, Filters: []*commonv1.Filter{ok}, Principal: principal(
			make([]nostr.PubKey, maxPrincipalKeys+1)...)},
		"short id":        {Community: 1, Filters: []*commonv1.Filter{{Ids: [][]byte{{1}}}}},
		"too many values": {Community: 1, Filters: []*commonv1.Filter{{Kinds: values}}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := c.Query(t.Context(), req)
			require.Equal(t, fault.Invalid, fault.ReasonOf(err))
			_, err = c.Count(t.Context(), &searchv1.CountRequest{
				Community: req.GetCommunity(), Principal: req.GetPrincipal(), Filters: req.GetFilters(),
			})
			require.Equal(t, fault.Invalid, fault.ReasonOf(err))
		})
	}
}

func TestQuery_RejectsInvalidPaging(t *testing.T) {
	s, _ := newService(t, testConfig())
	c := serve(t, s)
	ok, until, id := &commonv1.Filter{}, &commonv1.Filter{Until: new(int64(testNow))}, make([]byte, 32)
	for name, req := range map[string]*searchv1.QueryRequest{
		"extra paging entry":   {Filters: []*commonv1.Filter{ok}, Paging: []*searchv1.Paging{{}, {}}},
		"missing paging entry": {Filters: []*commonv1.Filter{ok, ok}, Paging: []*searchv1.Paging{{}}},
		"short cursor ID":      {Filters: []*commonv1.Filter{until}, Paging: []*searchv1.Paging{{AfterId: id[1:]}}},
		"cursor without until": {Filters: []*commonv1.Filter{ok}, Paging: []*searchv1.Paging{{AfterId: id}}},
		"cursor with search": {
			Filters: []*commonv1.Filter{{Search: "bees", Until: until.Until}}, Paging: []*searchv1.Paging{{AfterId: id}},
		},
		"offset too large": {Filters: []*commonv1.Filter{ok}, Paging: []*searchv1.Paging{{Offset: maxPagedEvents + 1}}},
		"offset plus limit too large": {
			Filters: []*commonv1.Filter{{Limit: new(uint32(2))}}, Paging: []*searchv1.Paging{{Offset: maxPagedEvents - 1}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			req.Community = 1
			_, err := c.Query(t.Context(), req)
			require.Equal(t, fault.Invalid, fault.ReasonOf(err))
		})
	}
}
