package e2e_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/prereq"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// These tests range over api.Routes, so they cover a new route without a change. Add to sampleBodies if
// the route rejects {}, and to sampleWildcards if it has a new wildcard.

var sampleWildcards = strings.NewReplacer(
	"/api/invites/{id}", "/api/invites/0123456789abcdef", "/api/tokens/{id}", "/api/tokens/0123456789abcdef",
	"{id}", uuid.New().String(), "{run}", uuid.New().String(), "{blob}", strings.Repeat("a", 64), "{prefix}", "01234567",
	"{handle}", "design", "{channel}", "general", "{name}", "KEY", "{method}", "listbannedpubkeys", "{path}", "Users",
	"{pubkey}", strings.Repeat("a", 64), "{owner}", strings.Repeat("a", 64), "{repo}", "tools", "{code}", "BCDFGHJK",
	"{agent}", strings.Repeat("a", 64), "{turn}", "0123456789abcdef", "{type}", "workflow",
	"{bot}", strings.Repeat("a", 64),
)

var sampleBodies = map[*api.Route]string{
	api.CreateBot.Route:        `{"name":"Deploy"}`,
	api.CreateBotToken.Route:   `{"name":"ci"}`,
	api.CreateGroup.Route:      `{"handle":"design"}`,
	api.SetProvider.Route:      `{"issuer":"https://id.example","client_id":"a","client_secret":"b","admit_all":true}`,
	api.Offboard.Route:         `{"pubkeys":["` + strings.Repeat("a", 64) + `"]}`,
	api.Manage.Route:           `{"method":"listbannedpubkeys","params":[]}`,
	api.RevokeInviteLink.Route: `{"code":"unknown"}`,
}

// sendSample calls a route with a valid input and the named key, and returns the relay's refusal.
func sendSample(t *testing.T, c *e2e.Cluster, host, name string, route *api.Route, query string) *client.RejectedError {
	t.Helper()
	request := api.Request{Route: route, Path: sampleWildcards.Replace(route.Path()) + query}
	require.NotContains(t, request.Path, "{", "add the wildcard to sampleWildcards")
	if route == api.PublishEvent.Route || route.In == reflect.TypeFor[api.RawEvent]() {
		request.Body = nostrtest.Raw(nostrtest.Event(t, name, nostrtest.CreatedAt(time.Now().Unix())))
	} else if route.HasBody() {
		request.Body = []byte(cmp.Or(sampleBodies[route], "{}"))
	}
	var rejected *client.RejectedError
	err := httpAs(t, c, host, name).Send(t.Context(), request, new(json.RawMessage))
	require.ErrorAs(t, err, &rejected)
	return rejected
}

// httpAs returns a client that signs with the named nostrtest key and does not retry.
func httpAs(t *testing.T, c *e2e.Cluster, host, name string) *client.HTTPClient {
	t.Helper()
	relay := client.NewHTTP(client.Config{
		URL: "http://" + host, Addr: strings.TrimPrefix(c.Gateway(0), "ws://"), Key: nostrtest.Key(name),
	})
	t.Cleanup(relay.Close)
	return relay
}

func requireRefusal(t *testing.T, err error, status int, code errcode.Code) {
	t.Helper()
	var rejected *client.RejectedError
	require.ErrorAs(t, err, &rejected)
	require.Equal(t, code, rejected.Code, rejected.Message)
	require.Equal(t, status, rejected.StatusCode, rejected.Message)
}

func TestRoutes(t *testing.T) {
	prereq.Slow(t)
	t.Parallel()
	c := e2e.New(t)
	host := c.CreateCommunity(t, "routes.example", "owner")
	c.PutMember(t, host, "member")
	each := func(name string, selects func(*api.Route) bool, check func(*testing.T, *api.Route)) {
		t.Run(name, func(t *testing.T) {
			routes := slices.DeleteFunc(api.Routes(), func(r *api.Route) bool { return !selects(r) })
			require.NotEmpty(t, routes)
			for _, route := range routes {
				t.Run(route.Pattern, func(t *testing.T) { check(t, route) })
			}
		})
	}

	isTyped := func(r *api.Route) bool { return !r.Raw && r.Caller != api.Internal }
	each("reject an unknown parameter", isTyped, func(t *testing.T, route *api.Route) {
		t.Helper()
		target := host
		name := "owner"
		if route.Caller == api.Operator {
			target = e2e.OperatorHost
			name = e2e.OperatorKey
		}
		requireRefusal(t, sendSample(t, c, target, name, route, "?zz=1"), http.StatusBadRequest, errcode.UnknownParameter)
	})

	codes := map[api.Caller]errcode.Code{api.Moderator: errcode.ModeratorRequired, api.Owner: errcode.OwnerRequired}
	needsRole := func(r *api.Route) bool { return !r.Raw && codes[r.Caller] != "" }
	each("refuse a member who lacks the role", needsRole, func(t *testing.T, route *api.Route) {
		t.Helper()
		requireRefusal(t, sendSample(t, c, host, "member", route, ""), http.StatusForbidden, codes[route.Caller])
	})

	isPrivate := func(r *api.Route) bool { return r.Caller == api.Operator || r.Caller == api.Internal }
	each("are absent from a community's host", isPrivate, func(t *testing.T, route *api.Route) {
		t.Helper()
		for _, name := range []string{"owner", e2e.OperatorKey} {
			requireRefusal(t, sendSample(t, c, host, name, route, ""), http.StatusNotFound, errcode.UnknownRoute)
		}
	})
}
