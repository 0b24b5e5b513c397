package clientapi_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

// A window consists of its rows, their reactions and deletions, and relay-signed bounds.
func TestWindow_ReturnsRowsAuxEventsAndBounds(t *testing.T) {
	gw := gatewaytest.New(t)
	event := func(name string, kind nostr.Kind, at int64) *nostr.Event {
		return nostrtest.Event(t, name, nostrtest.Kind(kind), nostrtest.CreatedAt(at), nostrtest.Channel("lobby"))
	}
	first, second, third := event("alice", 9, 30), event("alice", 9, 20), event("alice", 9, 10)
	reaction, deletion := event("bob", nostr.KindReaction, 40), event("bob", nostr.KindDeletion, 41)
	gw.Search.WithLock(func() {
		gw.Search.OnQuery = func(req *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
			response := []*nostr.Event{first, second, third}[:min(3, req.GetFilters()[0].GetLimit())]
			switch kinds := req.GetFilters()[0].GetKinds(); {
			case len(kinds) == 4:
				response = []*nostr.Event{deletion, reaction}
			case len(kinds) == 2:
				response = []*nostr.Event{deletion}
			}
			resp := &searchv1.QueryResponse{Position: gatewaytest.Position(1)}
			for _, ev := range response {
				resp.Events = append(resp.Events, nostrtest.Raw(ev))
			}
			return send(resp)
		}
	})
	status, response := gw.Post("alice", "/query",
		`[{"#h":["lobby"],"kinds":[9],"top_level":true,"limit":2,"include_aux":true}]`)
	require.Equal(t, http.StatusOK, status, response)
	bounds := `39006 d=lobby:head h=lobby {"has_more":true,"next_cursor":{"created_at":20,"id":"` +
		second.ID.String() + `"}}`
	require.Equal(t, array([]*nostr.Event{first, second, deletion, reaction}, bounds), response)
	requests := gw.Search.Queries()
	require.Len(t, requests, 3)
	require.EqualValues(t, 3, requests[0].GetFilters()[0].GetLimit(), "an extra row determines has_more")
	require.True(t, requests[0].GetPaging()[0].GetTopLevel())
	require.Equal(t, []map[string][]string{
		{"e": {first.ID.String(), second.ID.String()}, "h": {"lobby"}},
		{"e": {deletion.ID.String(), reaction.ID.String()}, "h": {"lobby"}},
	}, tagConditions(requests[1:]))

	// Only rows that have a thread get a summary.
	gw.Search.OnDescribeThreads = func(req *searchv1.DescribeThreadsRequest) []*searchv1.Thread {
		require.Equal(t, [][]byte{first.ID[:], second.ID[:], third.ID[:]}, req.GetRoots())
		return []*searchv1.Thread{{
			Root: second.ID[:], Replies: 1, Descendants: 3, LastReplyAt: 70, Participants: [][]byte{first.PubKey[:]},
		}}
	}
	status, response = gw.Post("alice", "/query",
		`[{"#h":["lobby"],"kinds":[9],"top_level":true,"include_summaries":true}]`)
	require.Equal(t, http.StatusOK, status, response)
	summary := `39005 e=` + second.ID.String() + ` d=` + second.ID.String() + ` h=lobby ` +
		`{"reply_count":1,"descendant_count":3,"last_reply_at":70,"participants":["` + first.PubKey.String() + `"]}`
	bounds = `39006 d=lobby:head h=lobby {"has_more":false,"next_cursor":null}`
	require.Equal(t, array([]*nostr.Event{first, second, third}, summary, bounds), response)

	// The next page starts after the cursor, and an excessive limit is clamped.
	id := second.ID.String()
	status, response = gw.Post("alice", "/query",
		`[{"#h":["lobby"],"top_level":true,"limit":9000,"until":20,"before_id":"`+id+`"}]`)
	require.Equal(t, http.StatusOK, status, response)
	require.Contains(t, response, strconv.Quote(`39006 d=lobby:20:`+id+` h=lobby {"has_more":false,"next_cursor":null}`))
	last := gw.Search.Queries()[4]
	require.EqualValues(t, 201, last.GetFilters()[0].GetLimit())
	require.Equal(t, second.ID[:], last.GetPaging()[0].GetAfterId())

	// If search truncates the result, the page drops its last row and sets has_more.
	gw.Search.WithLock(func() { gw.Search.Truncated = true })
	status, response = gw.Post("alice", "/query", `[{"#h":["lobby"],"top_level":true,"limit":9}]`)
	require.Equal(t, http.StatusOK, status, response)
	bounds = `39006 d=lobby:head h=lobby {"has_more":true,"next_cursor":{"created_at":20,"id":"` + id + `"}}`
	require.Equal(t, array([]*nostr.Event{first, second}, bounds), response)

	// A key without access gets no bounds either.
	gw.Search.WithLock(func() {
		gw.Search.Allow = func([]byte) bool { return false }
	})
	status, response = gw.Post("alice", "/query", `[{"#h":["lobby"],"top_level":true}]`)
	require.NotEqual(t, http.StatusOK, status, response)
	require.Len(t, gw.Search.Queries(), 6)
}

func TestWindow_RejectsInvalidFilters(t *testing.T) {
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
}
