package clientapi_test

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func replies(more bool, events ...*nostr.Event) *searchv1.QueryThreadResponse {
	resp := &searchv1.QueryThreadResponse{More: more}
	for _, ev := range events {
		resp.Events = append(resp.Events, nostrtest.Raw(ev))
	}
	return resp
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

// stubAuxEvents makes search return reaction for the first aux query and deletion for the
// follow-up.
func stubAuxEvents(gw *gatewaytest.Harness, reaction, deletion *nostr.Event) {
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(req *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			resp := &searchv1.QueryResponse{Position: gatewaytest.Position(1), Events: [][]byte{nostrtest.Raw(deletion)}}
			if len(req.GetFilters()[0].GetKinds()) == 4 {
				resp.Events = [][]byte{nostrtest.Raw(reaction)}
			}
			return send(resp)
		}
	})
}

// tagConditions returns the tag values in the first filter of each request.
func tagConditions(requests []*searchv1.QueryRequest) (list []map[string][]string) {
	for _, req := range requests {
		tags := map[string][]string{}
		for _, c := range req.GetFilters()[0].GetTags() {
			for _, v := range c.GetValues() {
				tags[c.GetName()] = append(tags[c.GetName()], string(v))
			}
		}
		list = append(list, tags)
	}
	return list
}

func TestThread_ReturnsRepliesAndAuxEvents(t *testing.T) {
	gw := gatewaytest.New(t)
	id := strings.Repeat("ab", 32)
	first, second := nostrtest.Event(t, "alice"), nostrtest.Event(t, "bob")
	reaction, deletion := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindReaction)),
		nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindDeletion))
	stubAuxEvents(gw, reaction, deletion)
	var requests []*searchv1.QueryThreadRequest
	gw.Search.OnQueryThread = func(req *searchv1.QueryThreadRequest) *searchv1.QueryThreadResponse {
		requests = append(requests, req)
		return replies(true, first, second)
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
	key, root := nostrtest.PubKey("alice"), []byte(strings.Repeat("\xab", 32))
	slices.SortFunc(requests, func(x, y *searchv1.QueryThreadRequest) int { return int(x.GetDepth()) - int(y.GetDepth()) })
	require.Len(t, requests, 5)
	for i, want := range []*searchv1.QueryThreadRequest{
		{Depth: 1, Limit: 500, Channel: "lobby", Kinds: []uint32{9}, AfterCreatedAt: 7, AfterId: root},
		{Depth: 3, Limit: 100, AfterCreatedAt: math.MinInt64},
		{Depth: 4, Limit: 2, Channel: "lobby", AfterCreatedAt: math.MinInt64},
		{Depth: 5, Limit: 100, AfterCreatedAt: math.MinInt64},
		{Depth: 2147483647, Limit: 2, AfterCreatedAt: -1},
	} {
		want.Root, want.Community = root, gatewaytest.OpenCommunity
		want.Principal = &commonv1.Principal{Pubkeys: [][]byte{key[:]}}
		require.True(t, proto.Equal(want, requests[i]), requests[i])
	}
	ids := []string{first.ID.String(), second.ID.String(), id}
	require.ElementsMatch(t, []map[string][]string{
		{"e": ids, "h": {"lobby"}},
		{"e": {reaction.ID.String()}, "h": {"lobby"}},
		{"e": ids},
		{"e": {reaction.ID.String()}},
	}, tagConditions(gw.Search.Queries()))
}

func TestThreadWindow_ReturnsNewestRepliesAndBounds(t *testing.T) {
	gw := gatewaytest.New(t)
	root := strings.Repeat("ab", 32)
	newer, older := nostrtest.Event(t, "alice", nostrtest.CreatedAt(8)), nostrtest.Event(t, "bob", nostrtest.CreatedAt(7))
	reaction, deletion := nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindReaction)),
		nostrtest.Event(t, "bob", nostrtest.Kind(nostr.KindDeletion))
	stubAuxEvents(gw, reaction, deletion)
	var requests []*searchv1.QueryThreadRequest
	gw.Search.OnQueryThread = func(req *searchv1.QueryThreadRequest) *searchv1.QueryThreadResponse {
		requests = append(requests, req)
		if req.GetLimit() == 1 {
			return replies(true, newer)
		}
		return replies(false, newer, older)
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
	require.Equal(t, []map[string][]string{
		{"e": {newer.ID.String(), older.ID.String(), root}, "h": {"lobby"}}, {"e": {reaction.ID.String()}, "h": {"lobby"}},
	}, tagConditions(gw.Search.Queries()))
	response, binding := window(`,"limit":1,"depth_limit":2`)
	require.Equal(t, array([]*nostr.Event{newer}, bounds(binding,
		`{"version":1,"direction":"older","has_more":true,"next_cursor":{"created_at":8,"id":"`+newer.ID.String()+`"}}`)),
		response)
	require.NotEqual(t, firstBinding, binding)
	window(`,"until":8,"before_id":"` + newer.ID.String() + `"`)
	response, binding = window(`,"kinds":[]`)
	require.Equal(t, array(nil, bounds(binding, `{"version":1,"direction":"older","has_more":false,"next_cursor":null}`)),
		response)

	key := nostrtest.PubKey("alice")
	require.Len(t, requests, 3)
	for i, want := range []*searchv1.QueryThreadRequest{
		{Depth: 100, Limit: 50, Kinds: []uint32{9}},
		{Depth: 2, Limit: 1},
		{Depth: 100, Limit: 50, AfterCreatedAt: 8, AfterId: newer.ID[:]},
	} {
		want.Root, want.Channel, want.NewestFirst = []byte(strings.Repeat("\xab", 32)), "lobby", true
		want.Community, want.Principal = gatewaytest.OpenCommunity, &commonv1.Principal{Pubkeys: [][]byte{key[:]}}
		require.True(t, proto.Equal(want, requests[i]), requests[i])
	}
}

func TestThreadWindow_RejectsInvalidFilters(t *testing.T) {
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
}

func TestWindow_RetriesOnceWhenACLChanges(t *testing.T) {
	gw := gatewaytest.New(t)
	reply := nostrtest.Event(t, "bob", nostrtest.CreatedAt(8))
	reads := 0
	gw.Search.OnQueryThread = func(*searchv1.QueryThreadRequest) *searchv1.QueryThreadResponse {
		reads++
		return replies(false, reply)
	}
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(_ *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			reads++
			return send(&searchv1.QueryResponse{Position: gatewaytest.Position(1), Events: [][]byte{nostrtest.Raw(reply)}})
		}
	})
	versions := func(list ...uint64) {
		reads = 0
		gw.Search.WithLock(func() {
			gw.Search.ChannelVersion = func() uint64 {
				v := list[0]
				list = list[1:]
				return v
			}
		})
	}
	for scope, fields := range map[string]string{
		"thread":  `"thread_window":true,"#e":["` + strings.Repeat("ab", 32) + `"]`,
		"channel": `"top_level":true`,
	} {
		body := fmt.Sprintf(`[{"#h":["lobby"],%s}]`, fields)
		versions(3, 3)
		_, once := gw.Post("alice", "/query", body)
		require.Equal(t, 1, reads)
		versions(3, 4, 4, 4)
		status, response := gw.Post("alice", "/query", body)
		require.Equal(t, http.StatusOK, status, response)
		require.Equal(t, once, response, "results of the first attempt must be discarded")
		require.Equal(t, 2, reads)
		versions(3, 4, 4, 5)
		status, response = gw.Post("alice", "/query", body)
		require.Equal(t, http.StatusServiceUnavailable, status)
		require.JSONEq(t,
			`{"code":"unavailable","error":"`+scope+` authorization changed; retry query"}`, response)
		require.Equal(t, 2, reads)
	}
}
