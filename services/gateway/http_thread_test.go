package gateway_test

import (
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func rawEvents(events ...*nostr.Event) (list [][]byte) {
	for _, ev := range events {
		list = append(list, nostrtest.Raw(ev))
	}
	return list
}

// pageOf returns a page of a channel that the caller can read.
func pageOf(more bool, rows ...*nostr.Event) *searchv1.ReadPageResponse {
	return &searchv1.ReadPageResponse{Rows: rawEvents(rows...), More: more, Admitted: true, Readable: true}
}

// array returns the expected response: the events, then the fake overlays as JSON strings.
func array(events []*nostr.Event, more ...string) string {
	var list []string
	for _, ev := range events {
		list = append(list, string(nostrtest.Raw(ev)))
	}
	for _, text := range more {
		list = append(list, strconv.Quote(text))
	}
	return "[" + strings.Join(list, ",") + "]"
}

// requireReplies checks one of alice's requests for the thread abab….
func requireReplies(t *testing.T, got *searchv1.ReadPageRequest, channel string, rows *searchv1.ReplyRows) {
	t.Helper()
	key := nostrtest.PubKey("alice")
	require.EqualValues(t, gatewaytest.OpenCommunity, got.GetCommunity())
	require.Equal(t, [][]byte{key[:]}, got.GetPrincipal().GetPubkeys())
	require.Equal(t, strings.Repeat("\xab", 32), string(got.GetRoot()))
	require.Equal(t, channel, got.GetChannel())
	require.True(t, proto.Equal(rows, got.GetReplies()), got)
}

func TestThread_ReturnsRepliesAndAuxEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		id := strings.Repeat("ab", 32)
		first, second := nostrtest.Event(t, "alice"), nostrtest.Event(t, "bob")
		reaction, deletion := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindReaction)),
			nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindDeletion))
		var requests []*searchv1.ReadPageRequest
		gw.Search.OnReadPage = func(req *searchv1.ReadPageRequest) *searchv1.ReadPageResponse {
			requests = append(requests, req)
			page := pageOf(true, first, second)
			if req.GetRelated() {
				page.Related = rawEvents(reaction, deletion)
			}
			return page
		}
		page, withAux := array([]*nostr.Event{first, second}), array([]*nostr.Event{first, second, reaction, deletion})
		for fields, want := range map[string]string{
			`"#h":["lobby"],"kinds":[9,9],"limit":9000,"depthLimit":1,"threadCursor":7,"threadCursorId":"` + id + `"`: page,

			`"depth_limit":3`:            page,
			`"depth_limit":3,"kinds":[]`: "[]",

			`"depth_limit":2147483647,"limit":2,"thread_cursor":-1`:       page,
			`"depth_limit":4,"#h":["lobby"],"include_aux":true,"limit":2`: withAux,
			`"depth_limit":5,"include_aux":true,"thread_window":false`:    withAux,
		} {
			status, response := gw.Post("alice", "/query", `[{"#e":["`+id+`"],`+fields+`}]`)
			require.Equal(t, http.StatusOK, status, response)
			require.Equal(t, want, response, fields)
		}
		root := []byte(strings.Repeat("\xab", 32))
		slices.SortFunc(requests, func(x, y *searchv1.ReadPageRequest) int {
			return int(x.GetReplies().GetDepth()) - int(y.GetReplies().GetDepth())
		})
		channels := []string{"lobby", "", "lobby", "", ""}
		require.Len(t, requests, 5)
		for i, want := range []*searchv1.ReplyRows{
			{Depth: 1, Limit: 500, Kinds: []uint32{9}, AfterCreatedAt: 7, AfterId: root},
			{Depth: 3, Limit: 100, AfterCreatedAt: math.MinInt64},
			{Depth: 4, Limit: 2, AfterCreatedAt: math.MinInt64},
			{Depth: 5, Limit: 100, AfterCreatedAt: math.MinInt64},
			{Depth: 2147483647, Limit: 2, AfterCreatedAt: -1},
		} {
			requireReplies(t, requests[i], channels[i], want)
		}
	})
}

func TestThreadWindow_ReturnsNewestRepliesAndBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		root := strings.Repeat("ab", 32)
		newer, older := nostrtest.Event(t, "alice", nostrtest.CreatedAt(8)), nostrtest.Event(t, "bob", nostrtest.CreatedAt(7))
		reaction, deletion := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindReaction)),
			nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindDeletion))
		var requests []*searchv1.ReadPageRequest
		gw.Search.OnReadPage = func(req *searchv1.ReadPageRequest) *searchv1.ReadPageResponse {
			requests = append(requests, req)
			page := pageOf(false, newer, older)
			if req.GetRows() == nil {
				page = pageOf(false)
			} else if req.GetReplies().GetLimit() == 1 {
				page = pageOf(true, newer)
			}
			if req.GetRelated() {
				page.Related = rawEvents(reaction, deletion)
			}
			return page
		}
		window := func(fields string) (response, binding string) {
			t.Helper()
			status, response := gw.Post("alice", "/query", `[{"thread_window":true,"#h":["lobby"],"#e":["`+root+`"]`+fields+`}]`)
			require.Equal(t, http.StatusOK, status, response)
			_, binding, found := strings.Cut(response, "39007 d=")
			require.True(t, found, response)
			binding, _, _ = strings.Cut(binding, " ")
			require.Regexp(t, "^tw:1:[0-9a-f]{64}$", binding)
			return response, binding
		}
		bounds := func(binding, content string) string {
			return "39007 d=" + binding + " h=lobby e=" + root + " " + content
		}
		response, firstBinding := window(`,"kinds":[9],"include_aux":true`)
		require.Equal(t, array([]*nostr.Event{newer, older, reaction, deletion},
			bounds(firstBinding, `{"version":1,"direction":"older","has_more":false,"next_cursor":null}`)), response)
		response, binding := window(`,"limit":1,"depth_limit":2`)
		require.Equal(t, array([]*nostr.Event{newer}, bounds(binding,
			`{"version":1,"direction":"older","has_more":true,"next_cursor":{"created_at":8,"id":"`+newer.ID.String()+`"}}`)),
			response)
		require.NotEqual(t, firstBinding, binding)
		window(`,"until":8,"before_id":"` + newer.ID.String() + `"`)
		response, binding = window(`,"kinds":[]`)
		require.Equal(t, array(nil, bounds(binding, `{"version":1,"direction":"older","has_more":false,"next_cursor":null}`)),
			response)

		require.Len(t, requests, 4)
		for i, want := range []*searchv1.ReplyRows{
			{Depth: 100, Limit: 50, Kinds: []uint32{9}},
			{Depth: 2, Limit: 1},
			{Depth: 100, Limit: 50, AfterCreatedAt: 8, AfterId: newer.ID[:]},
		} {
			want.NewestFirst = true
			requireReplies(t, requests[i], "lobby", want)
		}
	})
}

func TestThreadWindow_RejectsInvalidFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		id := strings.Repeat("ab", 32)
		const (
			requires    = "thread_window requires exactly one #h channel and one #e event id"
			unsupported = "thread_window can only be combined with kinds, limit, depth_limit, include_aux, until and before_id"
			half        = "thread_window cursor requires both until and before_id, or neither"
			cursor      = "thread_window: before_id must be a 64-hex event id and until at least 0"
		)
		window := func(fields string) string {
			return `{"thread_window":true,"#h":["a"],"#e":["` + id + `"]` + fields + `}`
		}
		for filter, message := range map[string]string{
			`{"thread_window":true,"#e":["` + id + `"]}`:                         requires,
			`{"thread_window":true,"#h":["a"]}`:                                  requires,
			`{"thread_window":true,"#h":["a"],"#e":["x"]}`:                       requires,
			`{"thread_window":true,"#h":["a","a"],"#e":["` + id + `"]}`:          requires,
			`{"thread_window":true,"#h":["a"],"#e":["` + id + `","` + id + `"]}`: requires,
			`{"thread_window":1,"#h":["a"],"#e":["` + id + `"]}`:                 "thread_window has the wrong type",

			window(`,"limit":0`):                           "thread_window: limit must be 1 to 200",
			window(`,"limit":201`):                         "thread_window: limit must be 1 to 200",
			window(`,"depth_limit":0`):                     "thread_window: depth_limit must be 1 to 100",
			window(`,"depth_limit":101`):                   "thread_window: depth_limit must be 1 to 100",
			window(`,"until":1`):                           half,
			window(`,"before_id":"` + id + `"`):            half,
			window(`,"until":1,"before_id":"x"`):           cursor,
			window(`,"until":-1,"before_id":"` + id + `"`): cursor,
			window(`,"since":1`):                           unsupported,
			window(`,"authors":["` + id + `"]`):            unsupported,
			window(`,"ids":["` + id + `"]`):                unsupported,
			window(`,"#p":["` + id + `"]`):                 unsupported,
			window(`,"top_level":true`):                    unsupported,
			window(`,"include_summaries":true`):            unsupported,
			window(`,"thread_cursor":1`):                   unsupported,
			window(`,"page":1`):                            unsupported,
			window(`,"feed_types":[]`):                     unsupported,
			window(`,"search":"x"`):                        unsupported,
			window(`,"include_aux":"yes"`):                 "include_aux has the wrong type",
			window(`,"kinds":[1059]`): "restricted: p-gated events require " +
				"#p matching your pubkey",
			window(``) + strings.Repeat(","+window(``), 4): "at most four thread windows per query",
		} {
			status, response := gw.Post("alice", "/query", "["+filter+"]")
			require.GreaterOrEqual(t, status, http.StatusBadRequest, filter)
			require.Contains(t, response, message, filter)
		}
		require.Empty(t, gw.Search.Queries())
	})
}
