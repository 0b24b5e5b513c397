package e2e_test

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func TestAPITokens(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2))
	host := c.CreateCommunity(t, "tokens.example", "alice")
	c.PutMember(t, host, "bob")
	c.PutMember(t, host, "carol")
	alice, bob := e2e.DialHost(t, c.Gateway(0), host, "alice"), e2e.DialHost(t, c.Gateway(0), host, "bob")
	messages := map[string]string{}
	for h, visibility := range map[string]string{"a": "public", "b": "public", "secret": "private"} {
		in, chat := nostrtest.Tag("h", h), nostrtest.Kind(nostr.KindChat)
		alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), in, nostrtest.Tag("name", h), nostrtest.Tag(visibility))
		messages[h] = alice.MustPublish(chat, in).ID.String()
		alice.MustPublish(chat, in, nostrtest.Tag("e", messages[h], "", "reply"))
	}
	create := func(name, fields string) (token api.Token) {
		status, body := e2e.Post(t, c.Gateway(0), host, name, "/api/tokens", `{"name":"ci",`+fields+`}`)
		require.Equal(t, http.StatusOK, status, body)
		require.NoError(t, json.Unmarshal([]byte(body), &token))
		return token
	}
	bearer := func(token api.Token) http.Header {
		return http.Header{"Authorization": {"Bearer " + token.Secret}}
	}
	query := func(host string, header http.Header) int {
		status, _ := e2e.HTTP(t, http.MethodPost, c.Gateway(1), host, "/query", header, `[{"kinds":[9]}]`)
		return status
	}
	event := func(author *e2e.Client, k nostr.Kind, h string) string {
		return string(author.Sign(nostrtest.Kind(k), nostrtest.Tag("h", h), nostrtest.Content("{}")).AppendJSON(nil))
	}
	const read = `"scopes":["messages:read"]`
	reader := create("bob", read)
	mustCommand(t, alice, nostr.KindPutUser, nostrtest.Channel("secret"), pTag("bob"))
	limited := create("bob", `"scopes":["messages:read","messages:write"],"channels":["a","secret"]`)
	mustCommand(t, alice, nostr.KindRemoveUser, nostrtest.Channel("secret"), pTag("bob"))
	other := create("bob", `"scopes":["files:read","files:write","audit:read"]`)
	blob := fmt.Sprintf("/%x", sha256.Sum256([]byte("report")))

	for _, tt := range []struct {
		token              api.Token
		method, path, body string
		status             int
		want               string // regular expression
	}{
		{reader, "POST", "/query", `[{"kinds":[9]}]`, 200, messages["b"]},
		{reader, "POST", "/events", event(bob, 9, "a"), 403, "lacks the scope messages:write"},
		{reader, "POST", "/api/tokens", `{"name":"x",` + read + `}`, 401, "does not accept API tokens"},
		{reader, "POST", "/api/invites", `{}`, 401, "does not accept API tokens"},
		{reader, "PUT", "/upload", "report", 403, "files:write"},
		{limited, "POST", "/query", `[{"#h":["a"]}]`, 200, messages["a"]},
		{limited, "POST", "/query", `[{"#h":["secret"]}]`, 200, `^\[\]`},
		{limited, "POST", "/query", `[{"#h":["a"],"ids":["` + messages["b"] + `"]}]`, 200, `^\[\]`},
		{limited, "POST", "/query", `[{"#h":["a"],"#e":["` + messages["b"] + `"],"depth_limit":5}]`, 200, `^\[\]`},
		{limited, "POST", "/query", `[{"ids":["` + messages["b"] + `"]}]`, 200, `^\[\]`},
		{limited, "POST", "/query", `[{"#h":["a"]},{"#h":["b"]}]`, 403, "token's channels"},
		{limited, "POST", "/search", `{"query":"in:b","channels":["a"]}`, 200, `"hits":\[\]`},
		{limited, "POST", "/search", `{"query":"in:b"}`, 200, `"hits":\[\]`},
		{limited, "POST", "/query", `[{"_graph":["` + messages["b"] + `",1,"pe","out"]}]`, 403, "token's channels"},
		{limited, "POST", "/count", `[{"#h":["a","b"]}]`, 403, "token's channels"},
		{limited, "POST", "/events", event(bob, 9, "a"), 200, `"accepted":true`},
		{limited, "POST", "/events", event(bob, 9, "b"), 403, "token's channels"},
		{limited, "POST", "/events", event(bob, 0, "a"), 403, "cannot be published"},
		{limited, "POST", "/events", event(bob, nostr.KindDeleteChannel, "a"), 403, "cannot be published"},
		{limited, "POST", "/events", event(alice, 9, "a"), 403, "key as its author"},
		{other, "PUT", "/upload", "report", 200, blob},
		{other, "GET", blob, "", 200, "^report$"},
		{other, "GET", "/audit/entries", "", 403, "admin"},
		{create("alice", `"scopes":["audit:read"]`), "GET", "/audit/entries", "", 200, "entries"},
	} {
		status, body := e2e.HTTP(t, tt.method, c.Gateway(1), host, tt.path, bearer(tt.token), tt.body)
		require.Equal(t, tt.status, status, "%s %s: %s", tt.path, tt.body, body)
		require.Regexp(t, tt.want, body)
	}
	basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("git:"+reader.Secret))
	require.Equal(t, http.StatusOK, query(host, http.Header{"Authorization": {basic}}))
	require.Equal(t, http.StatusUnauthorized, query("localhost", bearer(reader)), "another community")

	for _, fields := range []string{
		`"scopes":[]`, `"scopes":["admin"]`, `"scopes":["audit:read"],"channels":["a"]`,
		read + `,"channels":[]`, read + `,"channels":[""]`, read + `,"ttl_secs":-1`, read + `,"ttl_secs":31536001`,
	} {
		status, _ := e2e.Post(t, c.Gateway(0), host, "bob", "/api/tokens", `{"name":"x",`+fields+`}`)
		require.Equal(t, http.StatusBadRequest, status, fields)
	}

	connect := func(cfg sdk.Config) *sdk.Client {
		cfg.URL, cfg.Addr = "http://"+host, c.Gateway(0)[len("ws://"):]
		client := sdk.New(cfg)
		t.Cleanup(client.Close)
		return client
	}
	bob.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("a"))
	events, err := sdk.Collect(connect(sdk.Config{Token: reader.Secret}).Events(t.Context(), byAuthor("bob")))
	require.NoError(t, err)
	require.Len(t, events, 1, "the relay has signed the token's message")

	// Admins can list and revoke a member's tokens. Other members cannot.
	admin, member := connect(sdk.Config{Key: nostrtest.Key("alice")}), connect(sdk.Config{Key: nostrtest.Key("carol")})
	_, err = api.ListTokens.Call(t.Context(), member, api.TokenQuery{Issuer: reader.Issuer})
	require.ErrorContains(t, err, "only owners")
	list, err := api.ListTokens.Call(t.Context(), admin, api.TokenQuery{Issuer: reader.Issuer})
	require.NoError(t, err)
	require.Len(t, list.Tokens, 3)
	require.NotZero(t, list.Tokens[1].LastUsedAt)
	require.Empty(t, list.Tokens[1].Secret)
	require.Empty(t, list.Tokens[1].Channels)
	require.ErrorContains(t, errOf(api.RevokeToken.Call(t.Context(), member, api.TokenRef{ID: reader.ID})), "not found")
	require.NoError(t, errOf(api.RevokeToken.Call(t.Context(), admin, api.TokenRef{ID: reader.ID})))
	require.Equal(t, http.StatusUnauthorized, query(host, bearer(reader)))

	_, err = c.DB().Exec(t.Context(), `UPDATE ingest.credentials SET expires_at = now() WHERE secret_hash = sha256($1)`,
		[]byte(limited.Secret))
	require.NoError(t, err)
	require.Equal(t, http.StatusUnauthorized, query(host, bearer(limited)), "expired")

	reader = create("bob", read)
	c.RemoveMember(t, host, "bob")
	require.Equal(t, http.StatusUnauthorized, query(host, bearer(reader)))
	status, _ := e2e.HTTP(t, http.MethodGet, c.Gateway(1), host, blob, bearer(other), "")
	require.Equal(t, http.StatusUnauthorized, status)

	for range 50 {
		reader = create("carol", read)
	}
	_, body := e2e.Post(t, c.Gateway(0), host, "carol", "/api/tokens", `{"name":"x",`+read+`}`)
	require.Contains(t, body, "too many API tokens")
	c.AllowVanishing(t, host)
	e2e.DialHost(t, c.Gateway(0), host, "carol").MustPublish(nostrtest.Kind(nostr.KindVanish),
		nostrtest.Tag("relay", "ALL_RELAYS"))
	require.Equal(t, http.StatusUnauthorized, query(host, bearer(reader)), "vanished")
}
