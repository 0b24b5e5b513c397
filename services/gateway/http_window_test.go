package gateway_test

import (
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// A window consists of its rows, their reactions and deletions, and relay-signed bounds.
func TestWindow_ReturnsRowsAuxEventsAndBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		event := func(name string, kind nostr.Kind, at int64) *nostr.Event {
			return nostrtest.Event(t, name, nostrtest.Kind(kind), nostrtest.CreatedAt(at), nostrtest.Channel("lobby"))
		}
		first, second, third := event("alice", 9, 30), event("alice", 9, 20), event("alice", 9, 10)
		reaction, deletion := event("bob", nostr.KindReaction, 40), event("bob", nostr.KindDeletion, 41)
		var requests []*searchv1.ReadPageRequest
		page := pageOf(true, first, second)
		page.Related = rawEvents(deletion, reaction)
		gw.Search.OnReadPage = func(req *searchv1.ReadPageRequest) *searchv1.ReadPageResponse {
			requests = append(requests, req)
			return page
		}
		status, response := gw.Post("alice", "/query",
			`[{"#h":["lobby"],"kinds":[9],"top_level":true,"limit":2,"include_aux":true}]`)
		require.Equal(t, http.StatusOK, status, response)
		bounds := `39006 d=lobby:head h=lobby {"has_more":true,"next_cursor":{"created_at":20,"id":"` +
			second.ID.String() + `"}}`
		require.Equal(t, array([]*nostr.Event{first, second, deletion, reaction}, bounds), response)
		require.EqualValues(t, 2, requests[0].GetWindow().GetFilter().GetLimit())
		require.True(t, requests[0].GetRelated())

		// Only rows that have a thread get a summary.
		page = pageOf(false, first, second, third)
		page.Threads = []*searchv1.Thread{{
			Root: second.ID[:], Replies: 1, Descendants: 3, LastReplyAt: 70, Participants: [][]byte{first.PubKey[:]},
		}}
		status, response = gw.Post("alice", "/query",
			`[{"#h":["lobby"],"kinds":[9],"top_level":true,"include_summaries":true}]`)
		require.Equal(t, http.StatusOK, status, response)
		summary := `39005 e=` + second.ID.String() + ` d=` + second.ID.String() + ` h=lobby ` +
			`{"reply_count":1,"descendant_count":3,"last_reply_at":70,"participants":["` + first.PubKey.String() + `"]}`
		bounds = `39006 d=lobby:head h=lobby {"has_more":false,"next_cursor":null}`
		require.Equal(t, array([]*nostr.Event{first, second, third}, summary, bounds), response)
		require.True(t, requests[1].GetSummaries())

		// The next page starts after the cursor, and an excessive limit is clamped.
		id := second.ID.String()
		status, response = gw.Post("alice", "/query",
			`[{"#h":["lobby"],"top_level":true,"limit":9000,"until":20,"before_id":"`+id+`"}]`)
		require.Equal(t, http.StatusOK, status, response)
		require.Contains(t, response, strconv.Quote(`39006 d=lobby:20:`+id+` h=lobby {"has_more":false,"next_cursor":null}`))
		require.EqualValues(t, 200, requests[2].GetWindow().GetFilter().GetLimit())
		require.Equal(t, second.ID[:], requests[2].GetWindow().GetAfterId())

		// A hidden channel gets no bounds either.
		page = &searchv1.ReadPageResponse{Admitted: true}
		_, response = gw.Post("alice", "/query", wholeWindow)
		require.Equal(t, "[]", response)
	})
}

const wholeWindow = `[{"#h":["lobby"],"top_level":true,"include_aux":true,"include_summaries":true}]`

// countSearchCalls counts the access checks and page reads that follow alice's first request.
func countSearchCalls(t *testing.T, gw *gatewaytest.Harness, page *searchv1.ReadPageResponse) *atomic.Int32 {
	t.Helper()
	status, _ := gw.Post("alice", "/count", `[{}]`)
	require.Equal(t, http.StatusOK, status)
	calls := &atomic.Int32{}
	gw.Search.WithLock(func() { gw.Search.BeforeCheck = func() { calls.Add(1) } })
	gw.Search.OnReadPage = func(*searchv1.ReadPageRequest) *searchv1.ReadPageResponse {
		calls.Add(1)
		return page
	}
	return calls
}

// The other two RPCs go to ingest, which records the request's token and signs the bounds.
func TestWindow_CallsSearchOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		calls := countSearchCalls(t, gw, pageOf(false))
		status, response := gw.Post("alice", "/query", wholeWindow)
		require.Equal(t, http.StatusOK, status, response)
		require.EqualValues(t, 1, calls.Load())
		require.Empty(t, gw.Search.Queries())
	})
}

func TestWindow_ReportsABanThatFollowedTheLastCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		calls := countSearchCalls(t, gw, &searchv1.ReadPageResponse{})
		gw.Search.WithLock(func() { gw.Search.Allow = func([]byte) bool { return false } })
		for _, want := range []int32{2, 1} { // the second request is refused before it reads
			status, response := gw.Post("alice", "/query", wholeWindow)
			require.Equal(t, http.StatusForbidden, status)
			require.Contains(t, response, `"banned"`)
			require.Equal(t, want, calls.Swap(0))
		}
	})
}

func TestWindow_RejectsInvalidFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		id := strings.Repeat("ab", 32)
		const halfCursor = "top_level cursor requires both until and before_id, or neither"
		for _, tt := range []struct{ fields, message string }{
			{`"top_level":true`, "top_level requires exactly one #h channel"},
			{`"top_level":true,"#h":["a","b"]`, "top_level requires exactly one #h channel"},
			{`"top_level":true,"#h":["a"],"until":1`, halfCursor},
			{`"top_level":true,"#h":["a"],"before_id":"$id"`, halfCursor},
			{`"top_level":true,"#h":["a"],"until":1,"before_id":"x"`, "top_level: before_id must be a 64-hex event id"},
			{`"top_level":true,"#h":["a"],"page":1`, "top_level cannot be combined with search or page"},
			{`"top_level":true,"#h":["a"],"search":"x"`, "top_level cannot be combined with search or page"},
			{`"top_level":1,"#h":["a"]`, "invalid filters: top_level has the wrong type"},
			{`"top_level":true,"#h":["no good"]`, "a value of #h is not a channel id"},
			{`"top_level":true,"#h":["a"],"kinds":[1059]`, "p-gated events require #p matching your pubkey"},
			{`"depth_limit":1`, "depth_limit requires exactly one #e"},
			{`"depth_limit":1,"#e":["$id","$id"]`, "depth_limit requires exactly one #e"},
			{`"depth_limit":1,"#e":["x"]`, "depth_limit requires an event id in #e"},
			{`"depth_limit":1,"#e":["$id"],"until":1`, "depth_limit can only be combined with kinds, limit and one #h"},
			{`"depth_limit":1,"#e":["$id"],"thread_cursor_id":"$id"`, "thread_cursor_id requires thread_cursor"},
			{`"depthLimit":1,"#e":["$id"],"threadCursor":1,"threadCursorId":"x"`, "thread_cursor_id must be a 64-hex event id"},
			{`"depth_limit":-1,"#e":["$id"]`, "invalid filters: depth_limit has the wrong type"},
			{`"depth_limit":1,"depthLimit":1,"#e":["$id"]`, "invalid filters: filter has a duplicate key"},
		} {
			body := "[{" + strings.ReplaceAll(tt.fields, "$id", id) + "}]"
			status, response := gw.Post("alice", "/query", body)
			require.GreaterOrEqual(t, status, http.StatusBadRequest, body)
			require.Contains(t, response, tt.message, body)
		}
		require.Empty(t, gw.Search.Queries())
	})
}
