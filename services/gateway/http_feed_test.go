package gateway_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/gatewaytest"
)

func TestFeed_SharesLimitAndDeduplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := gatewaytest.New(t)
		event := func(name string, at int64) *nostr.Event { return nostrtest.Event(t, name, nostrtest.CreatedAt(at)) }
		toMe, both, busy, late := event("bob", 5), event("bob", 4), event("bob", 6), event("bob", 7)
		gw.Search.WithLock(func() {
			gw.Search.OnQuery = func(req *searchv1.QueryRequest, send func(*searchv1.QueryResponse) error) error {
				response := []*nostr.Event{late, busy, both} // activity
				switch f := req.GetFilters()[0]; {
				case f.GetKinds()[0] == 40007:
					response = nil
				case len(f.GetTags()) > 0 && f.GetTags()[len(f.GetTags())-1].GetName() == "p":
					response = []*nostr.Event{toMe, both}
				}
				resp := &searchv1.QueryResponse{Position: gatewaytest.Position(1)}
				for _, ev := range response {
					resp.Events = append(resp.Events, nostrtest.Raw(ev))
				}
				return send(resp)
			}
		})
		fetch := func(fields string) (events []*nostr.Event, requests []*commonv1.Filter) {
			t.Helper()
			before := len(gw.Search.Queries())
			status, response := gw.Post("alice", "/query", "[{"+fields+"}]")
			require.Equal(t, http.StatusOK, status, response)
			for _, ev := range []*nostr.Event{toMe, both, busy, late} {
				if i := strings.Index(response, ev.ID.String()); i >= 0 {
					events = append(events, ev)
					require.Equal(t, i, strings.LastIndex(response, ev.ID.String()), "duplicate event")
				}
			}
			for _, req := range gw.Search.Queries()[before:] {
				require.Empty(t, req.GetPaging())
				requests = append(requests, req.GetFilters()...)
			}
			return events, requests
		}
		events, requests := fetch(
			`"feed_types":["mentions","needs_action","activity","agent_activity"],"since":3,"#h":["lobby"]`)
		require.Equal(t, []*nostr.Event{toMe, both, busy, late}, events)
		require.Len(t, requests, 3, "agent_activity is an alias of activity")
		alice := nostrtest.PubKey("alice").String()
		for i, kinds := range [][]uint32{
			{1, 9, 1618, 1619, 1621, 1630, 1631, 1632, 1633, 40002, 45001, 45003},
			{40007, 46010},
			{9, 40002, 43001, 43003, 43004, 45001},
		} {
			require.Equal(t, kinds, requests[i].GetKinds())
			require.EqualValues(t, 20, requests[i].GetLimit())
			require.EqualValues(t, 3, requests[i].GetSince())
			tags := map[string]string{}
			for _, c := range requests[i].GetTags() {
				require.Len(t, c.GetValues(), 1)
				tags[c.GetName()] = string(c.GetValues()[0])
			}
			want := map[string]string{"h": "lobby", "p": alice}
			if i == 2 {
				delete(want, "p")
			}
			require.Equal(t, want, tags)
		}

		events, requests = fetch(`"feed_types":["mentions","activity"],"limit":2`)
		require.Equal(t, []*nostr.Event{toMe, both}, events)
		require.Len(t, requests, 1, "the limit is used up")
		events, _ = fetch(`"feed_types":["mentions","activity"],"limit":3`)
		require.Equal(t, []*nostr.Event{toMe, both, late}, events, "duplicates must not count toward the limit")
		_, requests = fetch(`"feed_types":["activity"],"limit":9000,"kinds":[9,1]`)
		require.EqualValues(t, 100, requests[0].GetLimit())
		require.Equal(t, []uint32{9}, requests[0].GetKinds())
		for _, fields := range []string{
			`"feed_types":[]`, `"feed_types":["activity"],"limit":0`, `"feed_types":["activity"],"kinds":[1]`,
			`"feed_types":["mentions"],"kinds":[]`,
		} {
			events, requests = fetch(fields)
			require.Empty(t, events, fields)
			require.Empty(t, requests, fields)
		}

		const unsupported = "feed_types can only be combined with kinds, authors, #h, since, until and limit"
		id := strings.Repeat("ab", 32)
		for fields, message := range map[string]string{
			`"feed_types":["mention"]`:                 "feed_types must be mentions, needs_action, activity or agent_activity",
			`"feed_types":["mentions"],"kinds":[1059]`: "restricted: p-gated events require #p matching your pubkey",

			`"feed_types":"mentions"`:                                      "feed_types has the wrong type",
			`"feed_types":["mentions"],"#p":["` + id + `"]`:                unsupported,
			`"feed_types":["mentions"],"#e":["` + id + `"],"#h":["lobby"]`: unsupported,
			`"feed_types":["mentions"],"ids":["` + id + `"]`:               unsupported,
			`"feed_types":["mentions"],"search":"x"`:                       unsupported,
			`"feed_types":["mentions"],"page":1`:                           unsupported,
			`"feed_types":["mentions"],"until":1,"before_id":"` + id + `"`: unsupported,
		} {
			status, response := gw.Post("alice", "/query", "[{"+fields+"}]")
			require.GreaterOrEqual(t, status, http.StatusBadRequest, fields)
			require.Contains(t, response, message, fields)
		}
	})
}
