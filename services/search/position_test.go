package search

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fixture"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
)

// With concurrent writers, each filter returns exactly the events up to the query's position.
func TestQuery_PositionMatchesResults(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	pool := pgtest.New(t)
	var writers errgroup.Group
	filters := []*nostr.Filter{{Authors: []nostr.PubKey{nostrtest.PubKey("alice")}}, {}}
	for i, e := range nostrtest.Filler(t, "alice", 60) {
		writers.Go(func() error {
			return pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
				return fixture.Append(t.Context(), tx, community, e)
			})
		})
		position, _, results, err := s.query(t.Context(), access.Reader{Community: community, Now: testNow},
			filters[i%2:], nil)
		require.NoError(t, err)
		for _, events := range results {
			require.Len(t, events, int(position.Seq))
		}
	}
	require.NoError(t, writers.Wait())
}

func TestQuery_ReturnsPositionWithoutMatches(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	db.Insert(t, community, nostrtest.Filler(t, "alice", 2)...)
	for _, f := range []*nostr.Filter{{Kinds: []nostr.Kind{7}}, {Limit: limitOf(0)}, {Search: "absent"}} {
		position, _, _, err := s.query(t.Context(), access.Reader{Community: community, Now: testNow},
			[]*nostr.Filter{f}, nil)
		require.NoError(t, err)
		require.EqualValues(t, 2, position.Seq)
		require.NotZero(t, position.Epoch)
	}
}

func TestQuery_ReportsReadableChannels(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	alice := nostrtest.PubKey("alice")
	community := db.Community(t, "closed", alice)
	db.Channel(t, community, "lobby", "open")
	db.Channel(t, community, "team", "private", alice)
	db.Channel(t, community, "secret", "private")
	db.Insert(t, community, nostrtest.Filler(t, "alice", 2)...)
	for key, want := range map[nostr.PubKey][]string{alice: {"lobby", "team"}, nostrtest.PubKey("bob"): nil} {
		for _, after := range []*commonv1.Position{nil, {}} {
			for _, filters := range [][]nostr.Filter{nil, {{}}, {{Kinds: []nostr.Kind{7}}, {}}} {
				req := queryFor(community, principal(key), filters...)
				req.After = after
				req.Channels = []string{"lobby", "secret", "nowhere", "\x00", "team"}
				responses, err := c.Query(t.Context(), req)
				require.NoError(t, err)
				require.Equal(t, want, responses[0].GetReadableChannels())
				require.EqualValues(t, 2, responses[0].GetPosition().GetSeq())
			}
		}
	}
}

// The indexes cannot order events whose IDs share their first 30 bits, nor tell apart authors whose
// keys share their first 64.
func TestQuery_SettlesCollidingKeys(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	db.Channel(t, community, "lobby", "open")
	author := nostr.PubKey{31: 1}
	for _, n := range []byte{3, 1, 5, 2, 4} {
		db.Insert(t, community, &nostr.Event{
			ID: nostr.ID{31: n}, PubKey: author, Kind: nostr.KindChat, CreatedAt: 9,
			Tags: nostr.Tags{{"h", "lobby"}, {"t", "x"}},
		})
	}
	db.Insert(t, community, &nostr.Event{ID: nostr.ID{1}, PubKey: nostr.PubKey{31: 2}, Kind: 1, CreatedAt: 1})
	ids := func(f nostr.Filter, page plan.Page) (last []byte) {
		_, _, results, err := s.query(t.Context(), access.Reader{Community: community, Now: testNow},
			[]*nostr.Filter{&f}, []plan.Page{page})
		require.NoError(t, err)
		for _, e := range results[0] {
			last = append(last, e.ID[31])
		}
		return last
	}
	require.Len(t, ids(nostr.Filter{Authors: []nostr.PubKey{author}}, plan.Page{}), 5)
	for _, f := range []nostr.Filter{
		{},
		{Authors: []nostr.PubKey{author}},
		{Kinds: []nostr.Kind{nostr.KindChat}},
		{Tags: []nostr.TagCondition{{Name: 'h', Values: []string{"lobby"}}}},
		{Tags: []nostr.TagCondition{{Name: 't', Values: []string{"x"}}}},
	} {
		f.Limit = limitOf(2)
		f.Until = new(int64(9))
		require.Equal(t, []byte{1, 2}, ids(f, plan.Page{}))
		after := nostr.ID{31: 2}
		require.Equal(t, []byte{3, 4}, ids(f, plan.Page{After: after[:]}))
	}
}
