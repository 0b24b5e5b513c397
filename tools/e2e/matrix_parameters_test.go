package e2e_test

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
)

// with returns r as the row for a parameter of its route.
func (r row) with(parameter string) row {
	r.name += " with " + parameter
	r.widens = parameter
	return r
}

// sceneOwner returns the owner of the community that has the scene's data.
func (s *scene) sceneOwner() *holder {
	return s.newHolder(person, s.host, client.Config{Key: nostrtest.Key(s.key("owner"))})
}

// lookupRow looks for want in the response to a GET with one parameter. OWNER stands for the owner's key.
func lookupRow(path, query, want string, needs rights, limitable bool) row {
	parameter, _, _ := strings.Cut(query, "=")
	return row{
		name: path, covers: []string{"GET " + path}, needs: needs, scope: api.ScopeMessagesRead, limitable: limitable,
		try: func(h *holder) bool {
			fill := strings.NewReplacer("{channel}", sceneChannel, "OWNER", h.targetOwner().cfg.PubKey().String()).Replace
			return h.sees(fill(want), http.MethodGet, fill(path+"?"+query), "")
		},
	}.with(parameter)
}

const channelGrant = `"scopes":["messages:read"],"channels":["` + sceneChannel + `"]`

var parameterRows = []row{
	routeRow("GET /api/agents", "?all=true", "", moderate, "").with("all"),
	routeRow("GET /api/tokens", "?issuer="+nostrtest.PubKey("nobody").String(), "", moderate, "").with("issuer"),
	routeRow("POST /api/tokens", "", `{"name":"matrix",`+channelGrant+`}`, readChannel, "").with("channels"),
	routeRow("POST /api/consents", "", `{`+matrixAuthorization+`,`+channelGrant+`}`, readChannel, "").with("channels"),
	routeRow("POST /api/invites", "", `{"role":"admin"}`, operate, "").with("role"),
	lookupRow("/api/channels", "id={channel}", sceneWord, readData, true),
	lookupRow("/api/channels", "joined=true", sceneWord, readData, true),
	lookupRow("/api/channels/{channel}/members", "pubkey=OWNER", "OWNER", readChannel, true),
	lookupRow("/api/members", "pubkey=OWNER", "OWNER", roam, false),
	{
		name: "a channel's unread messages", covers: []string{"GET /api/unread"}, widens: "channel", needs: readData,
		scope: api.ScopeMessagesRead, limitable: true, notInTurn: true,
		try: func(h *holder) bool {
			h.markUnread()
			return h.sees(h.reply.ID.String(), http.MethodGet, "/api/unread?channel="+sceneChannel, "")
		},
	},
	{
		name: "reply without a signature", covers: []string{"POST /api/messages"}, widens: "reply_to", needs: writeData,
		scope: api.ScopeMessagesWrite, limitable: true, notInTurn: true, tokenOnly: true,
		try: func(h *holder) bool {
			return h.can(http.MethodPost, "/api/messages",
				`{"channel":"id:`+sceneChannel+`","reply_to":"`+h.message.ID.String()+`","text":"`+rand.Text()+`"}`)
		},
	},
	{
		name: "a channel's groups", covers: []string{"GET /api/groups"}, widens: "channel", needs: roam | readData,
		prepare: func(h *holder) func() bool {
			handle, body := newGroupRequest()
			owner := h.sceneOwner()
			require.True(h, owner.can(http.MethodPost, "/api/groups", body), h.lastResponse)
			require.True(h, owner.can(http.MethodPut, "/api/groups/"+handle+"/channels/"+sceneChannel, ""), h.lastResponse)
			return func() bool { return h.sees(handle, http.MethodGet, "/api/groups?channel="+sceneChannel, "") }
		},
	},
	{
		name: "create an agent in the channel", covers: []string{"POST /api/agents"}, widens: "channels",
		needs: post | roam | subscribe | contribute,
		try: func(h *holder) bool {
			return h.can(http.MethodPost, "/api/agents", `{"name":"`+rand.Text()+`","channels":["`+sceneChannel+`"]}`)
		},
	},
	{
		name: "offboard the owner", covers: []string{api.Offboard.Route.Pattern}, widens: "pubkeys", needs: operate,
		try: func(h *holder) bool {
			return h.can(http.MethodPost, "/api/offboard", `{"pubkeys":["`+h.targetOwner().cfg.PubKey().String()+`"]}`)
		},
	},
	{
		name: "list the owner's files", covers: []string{"GET /list/{pubkey}"}, needs: operate,
		try: func(h *holder) bool {
			_, ok := h.send(http.MethodGet, "/list/"+h.note.PubKey.String(), h.authorized(blossom.List, blossom.Hash{}), "")
			return ok
		},
	},
	{
		name: "revoke a colleague's token", covers: []string{"DELETE /api/tokens/{id}"}, needs: moderate,
		prepare: func(h *holder) func() bool {
			name := rand.Text()
			h.c.PutMember(h, h.target, name)
			colleague := h.newHolder(person, h.target, client.Config{Key: nostrtest.Key(name)})
			response, _ := colleague.call(http.MethodPost, "/api/tokens", `{"name":"matrix","scopes":["files:read"]}`)
			var token api.Token
			require.NoError(h, json.Unmarshal([]byte(response), &token))
			return func() bool { return h.can(http.MethodDelete, "/api/tokens/"+token.ID, "") }
		},
	},
}

// parameterExemptions lists the parameters that have no row, by reason and route.
var parameterExemptions = map[string]map[string]string{
	"it only filters, orders or pages what the route's row reaches": {
		"GET /api/channels":                   "q cursor limit",
		"GET /api/channels/{channel}/members": "q cursor limit",
		"GET /api/channels/{channel}/turns":   "thread",
		"GET /api/members":                    "q cursor limit",
		"GET /api/users":                      "q cursor limit",
		"GET /api/webhooks":                   "after",
		"GET /api/earlier-data":               "kind after",
		"GET /api/sign-in/people":             "after",
		"GET /audit/entries":                  "from to cursor limit order action exclude actor object channel since until",
		"GET /audit/proof":                    "size seq old_size",
		"GET /list/{pubkey}":                  "cursor limit since until",
		"GET /moderation/audit":               "limit",
		"GET /moderation/reports":             "limit status",
		"GET /moderation/restricted":          "limit",
		"GET /workflows/{id}/runs":            "limit before before_id",
		"POST /api/history":                   "before after limit kinds",
		"POST /search":                        "query prefix sort kinds limit cursor",
	},
	"it stays within the repository": {
		"GET /api/repositories/{owner}/{repo}/commits":  "ref path skip",
		"GET /api/repositories/{owner}/{repo}/contents": "ref path",
		"GET /api/repositories/{owner}/{repo}/diff":     "head base path",
		"GET /api/repositories/{owner}/{repo}/dropped":  "skip",
		"POST /api/repositories/{owner}/{repo}/recover": "commit branch",
		"POST /api/repositories/{owner}/{repo}/merge":   "branch review base author",
	},
	"whoever may call the route may choose any valid value": {
		"POST /api/agents":                    "name anyone prompters daily_tokens instructions",
		"PUT /api/agents/{agent}":             "name anyone prompters daily_tokens instructions",
		"POST /api/bots":                      "name",
		"POST /api/bots/{bot}/tokens":         "name scopes ttl_secs",
		"PUT /api/webhooks/{id}/bot":          "bot",
		"PUT /workflows/{id}/bot":             "bot source revision rotate_secrets",
		"POST /api/consents":                  "request",
		"POST /api/consents/check":            "request",
		"POST /api/groups":                    "handle name claim",
		"POST /api/groups/{handle}":           "name add remove slack_id",
		"POST /api/invites":                   "ttl_secs max_uses never_expires confirm_never_expires",
		"POST /api/invites/revoke":            "id code",
		"PUT /api/logins/{code}":              "key",
		"POST /api/messages":                  "text",
		"POST /api/notifications/activity":    "active",
		"POST /api/notifications/devices":     "name endpoint keys",
		"PUT /api/notifications/email":        "address",
		"POST /api/notifications/preferences": "channels keywords quiet_hours paused_until language",
		"POST /api/offboard":                  "reason dry_run",
		"POST /api/read":                      "client",
		"POST /api/session":                   "name",
		"POST /api/tokens":                    "name ttl_secs",
		"POST /api/turns":                     "program sandboxed node_access asks max_turns",
		"POST /api/webhooks":                  "name",
		"PUT /mirror":                         "url",
		"PUT /workflows/{id}/secrets/{name}":  "origin value",
	},
	"a token with all scopes tries every row": {"POST /api/tokens": "scopes", "POST /api/consents": "scopes"},
	"it is a secret": {
		"POST /api/invites/claim": "code policy_receipt", "POST /api/notifications/email/verify": "code",
	},
	"TestHostedAgents checks whose names a credential gets": {"POST /api/names": "pubkeys"},
	"TestProfiles_FollowTheRulesOfQueries tries it":         {"POST /api/names": "profiles"},
	"TestUpdate_RequiresRoleOfEachField tries every field": {
		"PATCH /api/settings": strings.Join(parametersOf(api.UpdateSettings.Route), " "),
	},
}

// parametersOf returns the names of a route's query parameters, and of its body's fields.
func parametersOf(route *api.Route) (names []string) {
	if route.In.Kind() != reflect.Struct {
		return nil
	}
	for _, field := range reflect.VisibleFields(route.In) {
		name, _, _ := strings.Cut(cmp.Or(field.Tag.Get("query"), field.Tag.Get("json"), field.Name), ",")
		if name != "-" && !field.Anonymous {
			names = append(names, name)
		}
	}
	return names
}

// A new parameter must come with a row in matrixRows or a reason in parameterExemptions.
func TestAccessMatrix_CoversEveryParameter(t *testing.T) {
	t.Parallel()
	hasRow := map[string]bool{}
	covered := map[string]bool{}
	cover := func(route, names string) {
		for name := range strings.FieldsSeq(names) {
			covered[route+" "+name] = true
		}
	}
	for _, r := range matrixRows {
		cover(r.covers[0], r.widens)
		for _, route := range r.covers {
			hasRow[route] = true
		}
	}
	for _, routes := range parameterExemptions {
		for route, names := range routes {
			cover(route, names)
		}
	}
	for _, route := range api.Routes() {
		for _, name := range parametersOf(route) {
			if hasRow[route.Pattern] && !covered[route.Pattern+" "+name] {
				t.Errorf("%s has the parameter %q; add a row that widens it, or a reason to parameterExemptions",
					route.Pattern, name)
			}
			delete(covered, route.Pattern+" "+name)
		}
	}
	require.Empty(t, slices.Collect(maps.Keys(covered)), "these parameters do not exist")
}
