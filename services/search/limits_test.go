package search

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

func TestRequests_AreLimitedInSize(t *testing.T) {
	s, db := newService(t, testConfig())
	c := serve(t, s)
	ctx := t.Context()
	id := db.Community(t, "open")
	community := int64(id)
	key := nostrtest.PubKey("alice")
	lobbies := func(n int) []string { return slices.Repeat([]string{"lobby"}, n) }
	check := func(checks ...*searchv1.ChannelCheck) (any, error) {
		return parseChannelChecks(checks, []nostr.PubKey{key})
	}
	for refusal, tt := range map[string]struct {
		most int
		call func(n int) (any, error)
	}{
		"channels, maximum": {maxChannels, func(n int) (any, error) {
			return c.Query(ctx, &searchv1.QueryRequest{Community: community, Channels: lobbies(n)})
		}},
		"communities, maximum": {maxHeads, func(n int) (any, error) {
			return s.ReadHeads(ctx, &searchv1.ReadHeadsRequest{Communities: make([]int64, n)})
		}},
		"channel checks, maximum": {maxAccessKeys, func(n int) (any, error) {
			return check(make([]*searchv1.ChannelCheck, n)...)
		}},
		"not in the request": {0, func(n int) (any, error) { return check(&searchv1.ChannelCheck{Key: uint32(n)}) }},
		"can name at most": {api.MaxMarks, func(n int) (any, error) {
			return s.CountUnread(ctx, &searchv1.CountUnreadRequest{Community: community, Reader: key[:], Channels: lobbies(n)})
		}},
		"prefix must have": {64 - minIDPrefix, func(omitted int) (any, error) {
			prefix := strings.Repeat("a", 64-omitted)
			return s.CompleteID(ctx, &searchv1.CompleteIDRequest{Community: community, Reader: key[:], Prefix: prefix})
		}},
		"depth must be": {nostr.MaxGraphDepth, func(n int) (any, error) {
			return c.QueryGraph(ctx, &searchv1.QueryGraphRequest{
				Community: community, Seed: key[:], Depth: uint32(n), Edge: "pp", Direction: "out", Limit: 1,
			})
		}},
		"the filter has more than": {maxValues - 1, func(n int) (any, error) { // #h is one more value
			return c.ReadPage(ctx, windowOf(id, key, "lobby", nostr.Filter{Limit: new(1), Kinds: make([]nostr.Kind, n)}))
		}},
		"kinds, maximum": {maxValues, func(n int) (any, error) {
			return parseReplyRows(&searchv1.ReplyRows{Limit: 1, Kinds: make([]uint32, n)}, api.Timeline{})
		}},
	} {
		t.Run(refusal, func(t *testing.T) {
			_, err := tt.call(tt.most)
			require.NoError(t, err)
			_, err = tt.call(tt.most + 1)
			require.ErrorContains(t, err, refusal)
		})
	}
}

func TestResults_AreLimitedInSize(t *testing.T) {
	s, db := newService(t, testConfig())
	community := db.Community(t, "open")
	events := nostrtest.Filler(t, "alice", 5, nostrtest.Tag("t", "bees"))
	last := nostrtest.Event(t, "bob")
	db.Insert(t, community, events...)
	db.Insert(t, community, last)
	tagged := nostr.Filter{Tags: []nostr.TagCondition{{Name: 't', Values: []string{"bees"}}}}

	t.Run("count with a sketch", func(t *testing.T) {
		s.cfg.MaxCount = 5
		resp, err := s.Count(t.Context(), countFor(community, principal(), tagged))
		require.NoError(t, err)
		require.NotEmpty(t, resp.GetHll())
		s.cfg.MaxCount = 4
		_, err = s.Count(t.Context(), countFor(community, principal(), tagged))
		require.ErrorContains(t, err, "narrower constraints")
	})
	t.Run("sync", func(t *testing.T) {
		resp, err := s.ListIDs(t.Context(), &searchv1.ListIDsRequest{
			Community: int64(community), Filters: []*commonv1.Filter{{Limit: new(uint32(2))}},
		})
		require.NoError(t, err)
		require.Len(t, resp.GetCreatedAt(), 2)
	})
	// The position must stay with the filter that is full, although the other one has a later match.
	for name, shrink := range map[string]func(){
		"resume by rows":  func() { s.cfg.MaxLimit = 2 },
		"resume by bytes": func() { s.cfg.MaxResponseSize = 2 * int64(len(nostrtest.Raw(events[0]))+1) },
	} {
		t.Run(name, func(t *testing.T) {
			s.cfg = testConfig()
			shrink()
			filters := []*nostr.Filter{&tagged, {Authors: []nostr.PubKey{last.PubKey}}}
			var after commitlog.Position
			var got []string
			for _, more := range []bool{true, true, false} {
				page, err := s.resume(t.Context(), access.Reader{Community: community, Now: testNow}, filters, after)
				require.NoError(t, err)
				require.Equal(t, more, page.More)
				for _, raw := range page.Events {
					got = append(got, string(raw))
				}
				after = commitlog.PositionOf(page.Proto())
			}
			require.Equal(t, slices.Concat(rawJSON(events...), rawJSON(last)), got)
		})
	}
}

func TestRequests_AreValidated(t *testing.T) {
	c := newCorpus(t)
	ctx := t.Context()
	key := nostrtest.PubKey("alice")
	community := int64(c.id)
	for refusal, call := range map[string]func() (any, error){
		"a 32-byte reader": func() (any, error) {
			return c.s.CountUnread(ctx, &searchv1.CountUnreadRequest{Reader: key[:]})
		},
		"must be a channel ID": func() (any, error) {
			return c.s.CountUnread(ctx,
				&searchv1.CountUnreadRequest{Community: community, Reader: key[:], Channels: []string{"no channel!"}})
		},
		"need one filter": func() (any, error) {
			return c.s.ListIDs(ctx, &searchv1.ListIDsRequest{Community: community, Filters: []*commonv1.Filter{{}, {}}})
		},
		"query is required": func() (any, error) { return c.s.SearchText(ctx, c.request("")) },
		"cursor": func() (any, error) {
			position := base64.RawURLEncoding.EncodeToString(append(key[:], 0))
			return api.FindUsers.Call(ctx, as(c.s, c.id, key), api.Paging{Cursor: position})
		},
	} {
		t.Run(refusal, func(t *testing.T) {
			_, err := call()
			require.Equal(t, fault.Invalid, fault.ReasonOf(err))
			require.ErrorContains(t, err, refusal)
		})
	}
}

func TestReads_StopAtTheirBudgets(t *testing.T) {
	c := newCorpus(t)
	c.add(t.Context(), t, chatAt(testNow-1, "bees"), chatAt(testNow-2, "bees"), chatAt(testNow-3, "bees"))
	reader := access.Reader{Community: c.id, Keys: users[:1], Now: testNow}

	t.Run("bytes of hits", func(t *testing.T) {
		size := int64(len(chatAt(testNow, "bees").AppendJSON(nil)))
		hits, _, err := c.s.rankedHits(t.Context(), reader, &nostr.Filter{Search: "bees"}, plan.Page{}, size+1)
		require.NoError(t, err)
		require.Len(t, hits, 2)
	})
	t.Run("bytes of a graph", func(t *testing.T) {
		c.s.cfg.MaxResponseSize = 1
		fetch := c.s.graphFetch(t.Context(), reader)
		for _, want := range []int{1, 0} {
			events, truncated, err := fetch(&nostr.Filter{})
			require.NoError(t, err)
			require.True(t, truncated)
			require.Len(t, events, want)
		}
	})
	c.s.store.Budget = 0
	t.Run("sync", func(t *testing.T) {
		_, err := c.s.ListIDs(t.Context(), &searchv1.ListIDsRequest{Community: int64(c.id), Filters: []*commonv1.Filter{{}}})
		require.Equal(t, fault.Blocked, fault.ReasonOf(err))
		require.ErrorContains(t, err, "too many events to sync")
	})
	t.Run("query", func(t *testing.T) {
		tagged := nostr.Filter{Tags: []nostr.TagCondition{{Name: 't', Values: []string{"bees"}}}}
		p, _ := plan.Rows(&tagged, reader, 10, 1<<20)
		p.NoteOverrun(testNow)
		_, results, err := c.s.store.Query(t.Context(), reader, nil, []plan.Plan{p}, func(*plan.Plan, time.Duration, int) {})
		require.ErrorContains(t, err, "too many events to examine")
		require.Nil(t, results)
	})
}

func TestModerationLists_AreLimitedInSize(t *testing.T) {
	c := newCorpus(t)
	alice := nostrtest.PubKey("alice")
	c.db.Promote(t, c.id, "owner", alice)
	t.Run("reports", func(t *testing.T) {
		for _, reporter := range []string{"bob", "carol", "dave"} { // each has a limit of their own
			c.db.Insert(t, c.id, nostrtest.Event(t, reporter, nostrtest.Kind(nostr.KindReport),
				nostrtest.Tag("p", alice.String(), "spam"), nostrtest.Content(strings.Repeat("x", maxReportBytes/3))))
		}
		reports, err := api.ListReports.Call(t.Context(), as(c.s, c.id, alice), reportQuery(3, ""))
		require.NoError(t, err)
		require.Equal(t, 2, len(reports)) //nolint:testifylint // Len would print megabytes
	})
	t.Run("bans", func(t *testing.T) {
		c.db.Exec(t, `
INSERT INTO ingest.banned_events (community_id, id, reason, decided_by)
SELECT $1, sha256(n::text::bytea), repeat('x', $2), $3 FROM generate_series(1, 5) AS n`,
			int64(c.id), 1<<20-2*len(nostr.ID{}), alice[:])
		entries, err := c.s.store.Moderation(t.Context(), c.id, alice, store.BannedEvents)
		require.NoError(t, err)
		require.Equal(t, 4, len(entries)) //nolint:testifylint // as above
	})
}
