package gateway_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestQuery_PassesPagingToSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(req *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				name := []byte{'"', byte('0' + req.GetFilters()[0].GetKinds()[0]), '"'}
				return send(&searchv1.QueryResponse{Position: gatewaytest.Position(1), Events: [][]byte{name}})
			}
		})
		id := strings.Repeat("ab", 32)
		status, response := gw.Post("alice", "/query", `[
			{"kinds":[1],"until":7,"before_id":"`+id+`","limit":20},
			{"kinds":[2]}, {"page":3,"kinds":[3],"limit":20}, {"kinds":[4],"page":2}, {"kinds":[5],"limit":9000,"page":2}]`)
		require.Equal(t, http.StatusOK, status, response)
		require.Equal(t, `["2","1","3","4","5"]`, response, "plain filters come first")
		requests := gw.Search.Queries()
		require.Len(t, requests, 5)
		require.Empty(t, requests[0].GetPaging())
		for i, want := range []*searchv1.Paging{
			{AfterId: []byte(strings.Repeat("\xab", 32))}, {Offset: 40}, {Offset: 500}, {Offset: 1000},
		} {
			require.Len(t, requests[i+1].GetFilters(), 1)
			require.Len(t, requests[i+1].GetPaging(), 1)
			require.True(t, proto.Equal(want, requests[i+1].GetPaging()[0]), requests[i+1].GetPaging()[0])
		}

		status, response = gw.Post("alice", "/query",
			`[{"kinds":[6],"search":"be","searchMode":"prefix","searchPage":2,"limit":10},{"kinds":[7],"search":"bees"}]`)
		require.Equal(t, http.StatusOK, status, response)
		require.Equal(t, `["7","6"]`, response)
		requests = gw.Search.Queries()[5:]
		require.EqualValues(t, 100, requests[0].GetFilters()[0].GetLimit(), "default limit of a search")
		require.True(t, proto.Equal(&searchv1.Paging{Prefix: true, Offset: 10}, requests[1].GetPaging()[0]),
			requests[1].GetPaging()[0])

		for body, message := range map[string]string{
			`[{"before_id":"` + id + `"}]`:                            "before_id requires until to be set",
			`[{"until":1,"before_id":"` + id[1:] + `"}]`:              "before_id must be a 64-char hex event id",
			`[{"until":1,"before_id":"` + strings.ToUpper(id) + `"}]`: "before_id must be a 64-char hex event id",
			`[{"until":1,"before_id":"` + id + `","page":1}]`:         "before_id cannot be combined with search or page",
			`[{"until":1,"before_id":"` + id + `","search":"x"}]`:     "before_id cannot be combined with search or page",
			`[{"search":"x","search_mode":"exact"}]`:                  "must be prefix or fulltext, and requires search",
			`[{"searchMode":"prefix"}]`:                               "must be prefix or fulltext, and requires search",
			`[{"search_page":0,"search":"x"}]`:                        "page must be at least 1",
			`[{"searchPage":1,"page":1}]`:                             "filter has a duplicate key",
			"[" + strings.Repeat(`{"page":1},`, 5) + `{"page":1}]`:    "more than 5 use extension fields",
			`[{"page":0}]`:                     "page must be at least 1",
			`[{"page":11}]`:                    "page times limit is more than 5000; use until and before_id instead",
			`[{"page":9000000000,"limit":0}]`:  "page times limit is more than 5000; use until and before_id instead",
			`[{"page":"1"}]`:                   "invalid filters: page has the wrong type",
			`[{"top_level":true,"page":[]}]`:   "invalid filters: page has the wrong type",
			`[{"page":1.5}]`:                   "invalid filters: page has the wrong type",
			`[{"page":1,"page":2}]`:            "invalid filters: filter has a duplicate key",
			`[{"page":1,"limit":1,"limit":2}]`: "filter has a duplicate key",
			`[{"page":1,"color":"red"}]`:       "filter contains unknown elements",
			`[{"page":1},7]`:                   "a filter must be a JSON object",
			`[{"kinds":[1],"page":1]`:          "",
		} {
			status, response := gw.Post("alice", "/query", body)
			require.GreaterOrEqual(t, status, http.StatusBadRequest, body)
			require.Contains(t, response, message, body)
		}
		status, response = gw.Post("alice", "/count", `[{"page":2}]`)
		require.NotEqual(t, http.StatusOK, status, response)
		require.Len(t, gw.Search.Queries(), 7)
	})
}
