package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/pgtest"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// callOperator calls a route under /operator/communities, requires the given status and returns the
// decoded response.
func callOperator(t *testing.T, c *e2e.Cluster, gateway, status int, method, path, body string) map[string]any {
	t.Helper()
	got, text := e2e.OperatorRequest(t, c.Gateway(gateway), method, "/operator/communities"+path, body)
	require.Equal(t, status, got, text)
	var response map[string]any
	require.NoError(t, json.Unmarshal([]byte(text), &response), text)
	return response
}

// pubkeyHex returns the public key of user(t, name).
func pubkeyHex(t *testing.T, name string) string {
	t.Helper()
	return nostrtest.PubKey(user(t, name)).String()
}

func getUnsigned(t *testing.T, url, host, path string, accept ...string) (int, string) {
	t.Helper()
	return e2e.HTTP(t, http.MethodGet, url, host, path, http.Header{"Accept": accept}, "")
}

func testUnmappedHost(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "mapped.example", user(t, "alice"))
	const unmapped = "unmapped.example"
	want := ""
	for _, path := range []string{
		"/", "/query", "/invite/x", "/.well-known/nostr.json?name=alice", "/moderation/audit", "/operator/communities",
	} {
		status, body := getUnsigned(t, c.Gateway(0), unmapped, path)
		require.Equal(t, http.StatusNotFound, status, path)
		require.NotContains(t, body, unmapped)
		if want == "" {
			want = body
		}
		require.Equal(t, want, body, path)
		if path == "/" {
			status, _ = getUnsigned(t, c.Gateway(0), host, path)
			require.Equal(t, http.StatusOK, status)
		}
	}
	require.Equal(t, http.StatusNotFound, upgradeStatus(t, c.Gateway(1), unmapped))
	require.Equal(t, http.StatusSwitchingProtocols, upgradeStatus(t, c.Gateway(1), host))
}

// upgradeStatus returns the HTTP status of a WebSocket upgrade request.
func upgradeStatus(t *testing.T, url, host string) int {
	t.Helper()
	conn, err := client.Dial(t.Context(), client.Config{URL: "ws://" + host, Addr: strings.TrimPrefix(url, "ws://")})
	if err == nil {
		conn.Close()
		return http.StatusSwitchingProtocols
	}
	var status *client.StatusError
	require.ErrorAs(t, err, &status)
	return status.StatusCode
}

func testHostCannotBeOverridden(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := c.CreateCommunity(t, "override-a.example", user(t, "alice"))
	b := c.CreateCommunity(t, "override-b.example", user(t, "alice"))
	channel := channelID(t)
	inB := e2e.DialHost(t, c.Gateway(0), b, user(t, "alice"))
	inB.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(channel))
	inA := e2e.DialHost(t, c.Gateway(1), a, user(t, "alice"))
	event := inB.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel),
		nostrtest.Tag("community", b), nostrtest.Tag("relay", "ws://"+b), nostrtest.Content("for b"))
	verdict := inA.Publish(event)
	require.False(t, verdict.OK)
	require.Equal(t, "restricted: not a channel member", verdict.Message)
	require.True(t, inB.Publish(event).OK)
	require.Empty(t, inA.Query(inChannel(channel)))
	require.Contains(t, ids(inB.Query(inChannel(channel))), event.ID.String())

	// Headers, query parameters and tokens for another host must not select the community either.
	body := `[{"ids":["` + event.ID.String() + `"]}]`
	status, response := e2e.HTTP(t, http.MethodPost, c.Gateway(0), a, "/query", http.Header{
		"Authorization": {e2e.Token(t, a, user(t, "alice"), "/query", body)}, "X-Forwarded-Host": {b}, "X-Community": {b},
	}, body)
	require.Equal(t, http.StatusOK, status, response)
	require.JSONEq(t, `[]`, response)
	status, response = e2e.Post(t, c.Gateway(0), a, user(t, "alice"), "/query?community="+b, body)
	require.Equal(t, http.StatusBadRequest, status, response)
	status, _ = e2e.HTTP(t, http.MethodPost, c.Gateway(0), a, "/query", http.Header{
		"Authorization": {e2e.Token(t, b, user(t, "alice"), "/query", body)},
	}, body)
	require.Equal(t, http.StatusUnauthorized, status)
}

func testRelayInfoIsUniform(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	a := c.CreateCommunity(t, "oracle-a.example", user(t, "alice"))
	b := c.CreateCommunity(t, "oracle-b.example", user(t, "bob"))
	archivedHost := c.CreateCommunity(t, "oracle-gone.example", user(t, "alice"))
	callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/archive",
		fmt.Sprintf(`{"host":%q,"owner_pubkey":%q}`, archivedHost, pubkeyHex(t, "alice")))
	information := func(host, path string) (doc map[string]any) {
		status, body := getUnsigned(t, c.Gateway(1), host, path, "application/nostr+json")
		require.Equal(t, http.StatusOK, status, host)
		require.NoError(t, json.Unmarshal([]byte(body), &doc), body)
		return doc
	}
	// takeProfile removes and returns the fields that legitimately differ between communities.
	takeProfile := func(doc map[string]any) map[string]any {
		profile := map[string]any{}
		for _, field := range []string{"name", "description", "icon", "pubkey", "read_state_snapshot"} {
			profile[field] = doc[field]
			delete(doc, field)
		}
		limits, ok := doc["limitation"].(map[string]any)
		require.True(t, ok)
		delete(limits, "min_pow_difficulty")
		delete(limits, "restricted_writes")
		// Like restricted_writes, NIP-43 shows that the community is closed.
		doc["supported_nips"] = slices.DeleteFunc(doc["supported_nips"].([]any), func(n any) bool { return n == 43.0 })
		return profile
	}
	inA, inB := information(a, "/"), information(b, "/")
	unknown, archived := information("oracle-unknown.example", "/"), information(archivedHost, "/info")
	profileA, profileB := takeProfile(inA), takeProfile(inB)
	profileUnknown, profileArchived := takeProfile(unknown), takeProfile(archived)
	require.Equal(t, a, profileA["name"])
	require.Equal(t, b, profileB["name"])
	require.Equal(t, map[string]any{
		"name": "", "description": "", "icon": nil, "pubkey": profileUnknown["pubkey"], "read_state_snapshot": nil,
	}, profileUnknown)
	require.Equal(t, profileUnknown, profileArchived, "an archived community must look unknown")
	require.Equal(t, inA, inB)
	require.Equal(t, inA, unknown)
	require.Equal(t, inA, archived)
}

func testArchiveIsPerCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	channel := channelID(t)
	hosts := []string{
		c.CreateCommunity(t, "archive-a.example", user(t, "alice")),
		c.CreateCommunity(t, "archive-b.example", user(t, "alice")),
	}
	var alice []*e2e.Client
	var events []*nostr.Event
	for i, host := range hosts {
		client := e2e.DialHost(t, c.Gateway(i), host, user(t, "alice"))
		client.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(channel))
		events = append(events, client.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel),
			nostrtest.Content(host)))
		alice = append(alice, client)
	}
	send := func(i int) e2e.Verdict {
		return alice[i].Publish(alice[i].Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel),
			nostrtest.Content("more")))
	}
	// Archiving a channel does not affect the channel with the same ID in the other community.
	alice[0].MustPublish(nostrtest.Kind(nostr.KindEditMetadata), nostrtest.Channel(channel),
		nostrtest.Tag("archived", "true"))
	require.False(t, send(0).OK)
	require.True(t, send(1).OK)

	// Archiving the whole community does not affect the other one.
	live := alice[1].Subscribe(inChannel(channel))
	callOperator(t, c, 1, http.StatusOK, http.MethodPost, "/archive",
		fmt.Sprintf(`{"host":%q,"owner_pubkey":%q}`, hosts[0], pubkeyHex(t, "alice")))
	code, reason := alice[0].WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	require.Equal(t, "error: this community is no longer available", reason)
	require.Equal(t, alice[1].MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel),
		nostrtest.Content("still here")), live.Next())
	require.Contains(t, ids(alice[1].Query(inChannel(channel))), events[1].ID.String())
	require.Equal(t, http.StatusSwitchingProtocols, upgradeStatus(t, c.Gateway(0), hosts[1]))
	require.Equal(t, http.StatusNotFound, upgradeStatus(t, c.Gateway(0), hosts[0]))
}

func testOperatorAPI(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	owner, next := pubkeyHex(t, "owner"), pubkeyHex(t, "next")
	const host = "operated.example"
	free := callOperator(t, c, 0, http.StatusOK, http.MethodGet, "/availability?host=Operated.Example:443", "")
	require.Equal(t, map[string]any{
		"host": "Operated.Example:443", "normalized_host": host, "available": true, "community_id": nil, "retired": false,
	}, free)
	// Hosts must be given in normalized form, so that two spellings are not mistaken for two hosts.
	for _, other := range []string{"Operated.example", "operated.example.", "operated.example:443", " operated.example"} {
		callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, "",
			fmt.Sprintf(`{"host":%q,"initial_owner_pubkey":%q}`, other, owner))
		callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, "",
			fmt.Sprintf(`{"host":%q,"initial_owner_pubkey":%q,"aliases":[%q]}`, host, owner, other))
		callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, "/aliases",
			fmt.Sprintf(`{"host":%q,"alias":%q}`, host, other))
	}
	create := fmt.Sprintf(`{"host":%q,"initial_owner_pubkey":%q,"create_only":true,`+
		`"aliases":["www.operated.example"],"name":"Operated","description":"By hand."}`, host, owner)
	created := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "", create)
	id := created["community_id"]
	require.Regexp(t, `^[0-9a-f-]{36}$`, id)
	require.Equal(t, []any{host, "created", owner}, []any{created["host"], created["status"], created["owner_pubkey"]})
	require.Equal(t, map[string]any{"error": "community already exists", "code": "already_exists"},
		callOperator(t, c, 1, http.StatusConflict, http.MethodPost, "", create))
	taken := callOperator(t, c, 1, http.StatusOK, http.MethodGet, "/availability?host="+host, "")
	require.Equal(t, []any{false, id}, []any{taken["available"], taken["community_id"]})
	list := callOperator(t, c, 1, http.StatusOK, http.MethodGet, "?owner_pubkey="+owner, "")
	require.Equal(t, owner, list["owner_pubkey"])
	require.InDelta(t, 100, list["max_communities_per_owner"], 0)
	entries, ok := list["communities"].([]any)
	require.True(t, ok)
	require.Len(t, entries, 1)
	entry, ok := entries[0].(map[string]any)
	require.True(t, ok)
	require.Equal(t, []any{id, host, nil}, []any{entry["community_id"], entry["host"], entry["archived_at"]})

	// The community is served on its host and its alias, with the given description.
	alice := e2e.DialHost(t, c.Gateway(0), "www.operated.example", user(t, "owner"))
	event := alice.MustPublish(nostrtest.Content("hello"))
	require.Len(t, e2e.DialHost(t, c.Gateway(1), host, user(t, "owner")).Query(nostr.Filter{IDs: []nostr.ID{event.ID}}), 1)
	_, doc := getUnsigned(t, c.Gateway(0), host, "/info")
	require.Contains(t, doc, "By hand.")

	// Requests need an operator's single-use token, signed for the operator host.
	url := c.Gateway(0)
	status, response := e2e.OperatorRequestAs(t, url, user(t, "owner"), http.MethodGet,
		"/operator/communities?owner_pubkey="+owner, "")
	require.Equal(t, http.StatusForbidden, status)
	require.JSONEq(t, `{"error":"actor not authorized: not a relay operator","code":"operator_required"}`, response)
	status, response = getUnsigned(t, url, e2e.OperatorHost, "/operator/communities?owner_pubkey="+owner)
	require.Equal(t, http.StatusUnauthorized, status, response)
	status, _ = getUnsigned(t, url, e2e.OperatorHost, "/")
	require.Equal(t, http.StatusNotFound, status, "the operator host serves only the operator API")
	status, _ = getUnsigned(t, url, host, "/operator/communities")
	require.Equal(t, http.StatusNotFound, status, "community hosts do not serve the operator API")
	elsewhere := http.Header{"Authorization": {e2e.Token(t, host, e2e.OperatorKey, "/operator/communities", create)}}
	status, _ = e2e.HTTP(t, http.MethodPost, url, e2e.OperatorHost, "/operator/communities", elsewhere, create)
	require.Equal(t, http.StatusUnauthorized, status, "signed for a community's host")
	once := http.Header{
		"Authorization": {e2e.Token(t, e2e.OperatorHost, e2e.OperatorKey, "/operator/communities", create)},
	}
	status, _ = e2e.HTTP(t, http.MethodPost, url, e2e.OperatorHost, "/operator/communities", once, create)
	require.Equal(t, http.StatusConflict, status)
	status, _ = e2e.HTTP(t, http.MethodPost, c.Gateway(1), e2e.OperatorHost, "/operator/communities", once, create)
	require.Equal(t, http.StatusUnauthorized, status, "token replayed at another gateway")
	reserved := callOperator(t, c, 0, http.StatusConflict, http.MethodPost, "", `{"host":"`+e2e.OperatorHost+`:8443"}`)
	require.Equal(t, "host_taken", reserved["code"])

	transfer := fmt.Sprintf(`{"community_id":%q,"new_owner_pubkey":%q,"expected_owner_pubkey":%q}`, id, next, owner)
	moved := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/transfer", transfer)
	require.Equal(t, map[string]any{
		"community_id": id, "new_owner_pubkey": next, "status": "transferred", "previous_owner": owner,
	}, moved)
	require.Equal(t, "already_owner",
		callOperator(t, c, 1, http.StatusOK, http.MethodPost, "/transfer", transfer)["status"])
	conflict := callOperator(t, c, 1, http.StatusConflict, http.MethodPost, "/transfer",
		fmt.Sprintf(`{"community_id":%q,"new_owner_pubkey":%q,"expected_owner_pubkey":%q}`, id, pubkeyHex(t, "third"), owner))
	require.Equal(t, "owner_conflict", conflict["code"])
	alice.MustPublish(nostrtest.Content("still a member"))
	rotated := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "",
		fmt.Sprintf(`{"host":%q,"initial_owner_pubkey":%q}`, host, owner))
	require.Equal(t, []any{"existed", owner}, []any{rotated["status"], rotated["owner_pubkey"]})

	require.Equal(t, "added", callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/aliases",
		`{"host":"operated.example","alias":"w3.operated.example"}`)["status"])
	require.Equal(t, "removed", callOperator(t, c, 0, http.StatusOK, http.MethodDelete, "/aliases",
		`{"host":"operated.example","alias":"w3.operated.example"}`)["status"])
	for path, body := range map[string]string{
		"/archive":  fmt.Sprintf(`{"host":"unknown.example","owner_pubkey":%q}`, owner),
		"/transfer": fmt.Sprintf(`{"host":"unknown.example","new_owner_pubkey":%q,"expected_owner_pubkey":%q}`, next, owner),
		"/delete":   fmt.Sprintf(`{"host":%q,"owner_pubkey":%q,"request_id":"r"}`, host, pubkeyHex(t, "mallory")),
	} {
		require.Equal(t, "not_found", callOperator(t, c, 0, http.StatusNotFound, http.MethodPost, path, body)["code"], path)
	}
	require.Equal(t, "invalid", callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, "/archive", `[`)["code"])

	// Unknown fields are rejected. Ignoring this typo would create an open community.
	mistyped := map[string]any{"error": `unknown field "acess"`, "code": "unknown_parameter"}
	require.Equal(t, mistyped, callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, "",
		`{"host":"mistyped.example","acess":"closed"}`))
	require.Equal(t, true, callOperator(t, c, 0, http.StatusOK, http.MethodGet, "/availability?host=mistyped.example",
		"")["available"])
	for _, path := range []string{"/archive", "/unarchive", "/transfer", "/delete", "/aliases", "/release"} {
		require.Equal(t, mistyped, callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, path, `{"acess":1}`), path)
	}
}

// Archiving disconnects clients on every gateway and rejects new ones, but keeps the data.
func testArchiveCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "archived.example", user(t, "alice"))
	owner := fmt.Sprintf(`{"host":%q,"owner_pubkey":%q}`, host, pubkeyHex(t, "alice"))
	var clients []*e2e.Client
	for i := range 2 {
		clients = append(clients, e2e.DialHost(t, c.Gateway(i), host, user(t, "alice")),
			e2e.ConnectHost(t, c.Gateway(i), host, user(t, "nonmember")))
	}
	event := clients[0].MustPublish(nostrtest.Content("kept"))
	mallory := fmt.Sprintf(`{"host":%q,"owner_pubkey":%q}`, host, pubkeyHex(t, "mallory"))
	require.Equal(t, "not_found", callOperator(t, c, 0, http.StatusNotFound, http.MethodPost, "/archive", mallory)["code"])
	done := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/archive", owner)
	require.Equal(t, []any{host, "archived"}, []any{done["host"], done["status"]})
	require.Regexp(t, `^\d{4}-.+Z$`, done["archived_at"], "Buzz's clients expect a string")
	for _, client := range clients {
		code, _ := client.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
	}
	require.Equal(t, done, callOperator(t, c, 1, http.StatusOK, http.MethodPost, "/archive", owner),
		"archiving must be idempotent")
	for i := range 2 {
		require.Equal(t, http.StatusNotFound, upgradeStatus(t, c.Gateway(i), host))
		_, unknown := getUnsigned(t, c.Gateway(i), "never-there.example", "/")
		status, body := getUnsigned(t, c.Gateway(i), host, "/")
		require.Equal(t, http.StatusNotFound, status)
		require.Equal(t, unknown, body)
	}
	back := callOperator(t, c, 1, http.StatusOK, http.MethodPost, "/unarchive", owner)
	require.Equal(t, []any{"active", nil}, []any{back["status"], back["archived_at"]})
	jobtest.Eventually(t, func() bool { return upgradeStatus(t, c.Gateway(0), host) == http.StatusSwitchingProtocols },
		time.Minute, 100*time.Millisecond)
	require.Len(t, e2e.DialHost(t, c.Gateway(0), host, user(t, "alice")).Query(nostr.Filter{IDs: []nostr.ID{event.ID}}), 1)
}

// Deletion removes only that community's data and retires its host until it is released.
func testDeleteCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "deleted.example", user(t, "alice"))
	other := c.CreateCommunity(t, "spared.example", user(t, "alice"))
	channel := channelID(t)
	var spared []string
	for _, community := range []string{host, other} {
		alice := e2e.DialHost(t, c.Gateway(0), community, user(t, "alice"))
		alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(channel))
		spared = nil
		for n := range 20 {
			event := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(channel),
				nostrtest.Content(fmt.Sprint(community, " ", n)))
			spared = append(spared, event.ID.String())
		}
	}
	owner := fmt.Sprintf(`{"host":%q,"owner_pubkey":%q}`, host, pubkeyHex(t, "alice"))
	request := strings.TrimSuffix(owner, "}") + `,"request_id":"gone-1"}`
	require.Equal(t, "not_archived",
		callOperator(t, c, 0, http.StatusConflict, http.MethodPost, "/delete", request)["code"])
	callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/archive", owner)
	first := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/delete", request)
	require.Equal(t, "requested", first["stage"])
	// Buzz's load generator archives again, acknowledges the deletion, and reads its status.
	callOperator(t, c, 0, http.StatusNotFound, http.MethodPost, "/archive", owner)
	acknowledged := strings.TrimSuffix(request, "}") + `,"acknowledgement_version":`
	callOperator(t, c, 0, http.StatusBadRequest, http.MethodPost, "/delete", acknowledged+"2}")
	progress := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/delete", acknowledged+"1}")
	require.Equal(t, progress["stage"], progress["status"])
	require.Equal(t, "not_found", callOperator(t, c, 1, http.StatusNotFound, http.MethodPost, "/unarchive", owner)["code"])
	var last map[string]any
	jobtest.Eventually(t, func() bool {
		last = callOperator(t, c, 1, http.StatusOK, http.MethodPost, "/delete", request)
		return last["stage"] == "deleted"
	}, time.Minute, 50*time.Millisecond)
	require.Equal(t, first["community_id"], last["community_id"])
	require.Equal(t, first["requested_at"], last["requested_at"])

	require.ElementsMatch(t, spared, ids(e2e.DialHost(t, c.Gateway(1), other, user(t, "alice")).
		Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}})))
	require.Equal(t, http.StatusNotFound, upgradeStatus(t, c.Gateway(0), host))
	state := callOperator(t, c, 0, http.StatusOK, http.MethodGet, "/availability?host="+host, "")
	require.Equal(t, []any{false, true, nil}, []any{state["available"], state["retired"], state["community_id"]})
	again := fmt.Sprintf(`{"host":%q,"initial_owner_pubkey":%q,"create_only":true}`, host, pubkeyHex(t, "bob"))
	require.Equal(t, "host_retired", callOperator(t, c, 0, http.StatusConflict, http.MethodPost, "", again)["code"])
	require.Equal(t, "released", callOperator(t, c, 0, http.StatusOK, http.MethodPost, "/release",
		fmt.Sprintf(`{"host":%q}`, host))["status"])
	created := callOperator(t, c, 0, http.StatusOK, http.MethodPost, "", again)
	require.NotEqual(t, first["community_id"], created["community_id"])
	jobtest.Eventually(t, func() bool { return upgradeStatus(t, c.Gateway(1), host) == http.StatusSwitchingProtocols },
		time.Minute, 100*time.Millisecond)
	bob := e2e.DialHost(t, c.Gateway(1), host, user(t, "bob"))
	require.Empty(t, bob.Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}}), "old events survived deletion")
	bob.MustPublish(nostrtest.Content("a new one"))
}

func TestOperatorAPI_AuditsOperatorKey(t *testing.T) {
	t.Parallel()
	c, db := e2e.New(t), pgtest.New(t)
	c.Kill(t, "audit-1") // keeps the record in its queue
	callOperator(t, c, 0, http.StatusOK, http.MethodPost, "",
		fmt.Sprintf(`{"host":"audited.example","initial_owner_pubkey":%q}`, pubkeyHex(t, "owner")))
	var data []byte
	require.NoError(t, db.QueryRow(t.Context(),
		`SELECT records FROM commitlog.audit_records WHERE position('audited.example'::bytea IN records) > 0`).Scan(&data))
	var batch busv1.AuditBatch
	require.NoError(t, proto.Unmarshal(data, &batch))
	operator := nostrtest.PubKey(e2e.OperatorKey)
	require.Equal(t, operator[:], batch.GetRecords()[0].GetActor())
}
