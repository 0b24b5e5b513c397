package e2e_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testProtectedEvents(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	mallory := e2e.Dial(t, c.Gateway(1), user(t, "mallory"))
	event := alice.Sign(nostrtest.Tag("-"), nostrtest.Content("for here only"))
	require.False(t, mallory.Publish(event).OK, "published by another user")
	require.True(t, alice.Publish(event).OK)
	wrap := nostrtest.Event(t, user(t, "throw-away"), nostrtest.Kind(nostr.KindGiftWrap),
		nostrtest.CreatedAt(time.Now().Unix()), nostrtest.Tag("-"))
	require.False(t, mallory.Publish(wrap).OK, "protected gift wrap from another key")
	require.False(t, mallory.Publish(mallory.Sign(nostrtest.Kind(6), nostrtest.Content(string(nostrtest.Raw(event))))).OK,
		"repost of a protected event")
	require.Equal(t, []*nostr.Event{event}, mallory.Query(byAuthor(user(t, "alice"))))
}

func testEOSEHints(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	h := newChannel(t, c, nostrtest.Tag("private"))
	for range 3 {
		h.mustPublish(h.owner, nostr.KindChat, unique())
	}
	hint := func(reader *e2e.Client, limit int, kinds ...nostr.Kind) wire.Hint {
		return reader.Subscribe(nostr.Filter{Kinds: kinds, Tags: inChannel(h.id).Tags, Limit: &limit}).Hint
	}
	require.Equal(t, wire.HintMore, hint(h.owner, 2, nostr.KindChat))
	require.Equal(t, wire.HintMore, hint(h.owner, 2, nostr.KindChat, nostr.KindTyping), "EOSE after registration")
	require.Equal(t, wire.HintFinish, hint(h.owner, 3, nostr.KindChat))
	require.Empty(t, hint(h.owner, 0, nostr.KindChat))
	require.Equal(t, wire.HintFinish, hint(h.dial("mallory"), 2, nostr.KindChat))
}

func testManagement(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "managed.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	url, other := c.Gateway(0), c.Gateway(1)
	do := func(method, params string) {
		t.Helper()
		status, response := e2e.Manage(t, url, host, user(t, "alice"), method, params)
		require.Equal(t, http.StatusOK, status, response)
		require.JSONEq(t, `{"result":true}`, response)
	}
	list := func(method string) string {
		t.Helper()
		status, response := e2e.Manage(t, other, host, user(t, "alice"), method, `[]`)
		require.Equal(t, http.StatusOK, status, response)
		return response
	}
	alice := e2e.DialHost(t, url, host, user(t, "alice"))
	bob := e2e.DialHost(t, other, host, user(t, "bob"))
	bad, key := bob.MustPublish(nostrtest.Content("bad")), nostrtest.PubKey(user(t, "bob")).String()

	status, response := e2e.Manage(t, url, host, user(t, "bob"), "banpubkey", `["`+key+`"]`)
	require.Equal(t, http.StatusForbidden, status, response)
	status, response = e2e.Manage(t, url, host, user(t, "nonmember"), "supportedmethods", `[]`)
	require.Equal(t, http.StatusForbidden, status, response)

	// A banned event is removed and cannot be published again.
	do("banevent", `["`+bad.ID.String()+`","off topic"]`)
	require.Empty(t, alice.Query(byAuthor(user(t, "bob"))))
	require.False(t, bob.Publish(bad).OK)
	require.JSONEq(t, `{"result":[{"id":"`+bad.ID.String()+`","reason":"off topic"}]}`, list("listbannedevents"))

	// A banned key cannot write, read or authenticate.
	do("banpubkey", `["`+key+`","spam"]`)
	require.JSONEq(t, `{"result":[{"pubkey":"`+key+`","reason":"spam"}]}`, list("listbannedpubkeys"))
	if verdict, err := bob.TryPublish(bob.Sign()); err == nil {
		require.False(t, verdict.OK)
	}
	if stored, err := bob.TryQuery(byAuthor(user(t, "alice"))); err == nil {
		require.Empty(t, stored)
	}
	require.False(t, e2e.ConnectHost(t, other, host, user(t, "bob")).Authenticate("ws://"+host).OK)
	do("allowpubkey", `["`+key+`"]`)
	require.JSONEq(t, `{"result":[]}`, list("listbannedpubkeys"))
	e2e.DialHost(t, other, host, user(t, "bob")).MustPublish(nostrtest.Content("better"))

	// An allow-list rejects all other kinds.
	do("allowkind", `[1]`)
	require.JSONEq(t, `{"result":[1]}`, list("listallowedkinds"))
	require.False(t, alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindReaction),
		nostrtest.Tag("e", bad.ID.String()))).OK)
	do("disallowkind", `[1]`)

	do("changerelayname", `["Beehive"]`)
	do("blockip", `["203.0.113.0/24","noise"]`)
	require.JSONEq(t, `{"result":[{"ip":"203.0.113.0/24","reason":"noise"}]}`, list("listblockedips"))
	jobtest.Eventually(t, func() bool {
		_, info := e2e.HTTP(t, http.MethodGet, other, host, "/", http.Header{"Accept": {"application/nostr+json"}}, "")
		return strings.Contains(info, `"name":"Beehive"`)
	}, time.Minute, 100*time.Millisecond)
}

func testProofOfWork(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "work.example", user(t, "alice"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	alice.MustPublish(nostrtest.Content("free"))
	status, response := e2e.Manage(t, c.Gateway(1), host, user(t, "alice"), "changerelayminpow", `[8]`)
	require.Equal(t, http.StatusOK, status, response)
	var unmined *nostr.Event
	for i := 0; unmined == nil || unmined.ID[0] == 0; i++ {
		unmined = alice.Sign(nostrtest.Tag("nonce", strconv.Itoa(i), "8"))
	}
	require.Regexp(t, "^pow: ", alice.Publish(unmined).Message)
	mined := unmined
	for i := 0; mined.ID[0] != 0; i++ {
		mined = alice.Sign(nostrtest.Tag("nonce", strconv.Itoa(i), "8"))
	}
	require.True(t, alice.Publish(mined).OK)
}

func testTextSearch(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	h := channelID(t)
	alice.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel(h))
	message := alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h),
		nostrtest.Content("what makes honey hexagonal?"))
	found := alice.MustPublish(nostrtest.Kind(nostr.KindArticle), nostrtest.Tag("d", "comb"),
		nostrtest.Content("the hexagonal comb is full of honey"))
	alice.MustPublish(nostrtest.Kind(nostr.KindArticle), nostrtest.Tag("d", "nothing"),
		nostrtest.Content("nothing to see"))
	filter := byAuthor(user(t, "alice"))
	filter.Search = "hexagonal honey"
	// Wait for asynchronous indexing.
	got := bob.QueryUntil(func(events []*nostr.Event) bool { return len(events) > 1 }, filter)
	require.ElementsMatch(t, []*nostr.Event{found, message}, got)
	filter.Tags, filter.Kinds = inChannel(h).Tags, []nostr.Kind{nostr.KindChat}
	// A search subscription stays open but receives no live events.
	s := bob.Subscribe(filter)
	require.Equal(t, []*nostr.Event{message}, s.Stored)
	alice.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel(h), nostrtest.Content("hexagonal honey again"))
	s.RequireEmpty()
	filter.Search = strings.Repeat("x", 257)
	require.Regexp(t, "^invalid: ", bob.RequireRejected(filter))
}

func testMixedSearch(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	plain, search := nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}}, nostr.Filter{Search: "honey"}
	const refusal = "mixed search and non-search filters not supported"
	require.Equal(t, "invalid: "+refusal, alice.RequireRejected(search, plain))
	body := "[" + string(search.AppendJSON(nil)) + "," + string(plain.AppendJSON(nil)) + "]"
	for _, path := range []string{"/query", "/count"} {
		status, response := e2e.Post(t, c.Gateway(1), "localhost", user(t, "alice"), path, body)
		require.Equal(t, http.StatusBadRequest, status)
		require.JSONEq(t, `{"code":"invalid","error":"`+refusal+`"}`, response)
	}
}

func testEmptySearch(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	nothing := nostr.Filter{Search: "xyzzyplughnobodysaysthis"}
	require.Empty(t, alice.Subscribe(nothing).Stored)
	require.Zero(t, alice.Count(nothing))
	require.Empty(t, queryHTTP(t, c.Gateway(1), "localhost", user(t, "alice"), "["+string(nothing.AppendJSON(nil))+"]"))
}

func testCountHLL(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	note := alice.MustPublish(nostrtest.Content("like me"))
	for _, client := range []*e2e.Client{alice, bob} {
		client.MustPublish(nostrtest.Kind(nostr.KindReaction), nostrtest.Tag("e", note.ID.String()), nostrtest.Content("+"))
	}
	filter := nostr.Filter{
		Kinds: []nostr.Kind{nostr.KindReaction}, Tags: []nostr.TagCondition{{Name: 'e', Values: []string{note.ID.String()}}},
	}
	count, hll := bob.CountHLL(filter)
	require.EqualValues(t, 2, count)
	require.Len(t, hll, wire.Registers)
	set := 0
	for _, register := range hll {
		if register > 0 {
			set++
		}
	}
	require.Contains(t, []int{1, 2}, set, "want one register per author, unless they collide")
	_, hll = bob.CountHLL(byAuthor(user(t, "alice")))
	require.Nil(t, hll)
}

func testSignedRequests(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	alice := e2e.Dial(t, c.Gateway(0), user(t, "alice"))
	event := alice.MustPublish(nostrtest.Content("over HTTP"))
	author := byAuthor(user(t, "alice"))
	body := "[" + string(author.AppendJSON(nil)) + "]"
	post := func(url, path, token string) (int, string) {
		return e2e.HTTP(t, http.MethodPost, url, "localhost", path, http.Header{"Authorization": {token}}, body)
	}
	token := e2e.Token(t, "localhost", user(t, "bob"), "/query", body)
	status, response := post(c.Gateway(0), "/query", token)
	require.Equal(t, http.StatusOK, status, response)
	var got []json.RawMessage
	require.NoError(t, json.Unmarshal([]byte(response), &got))
	require.Len(t, got, 1)
	require.JSONEq(t, string(nostrtest.Raw(event)), string(got[0]))
	for i := range 2 {
		status, response = post(c.Gateway(i), "/query", token)
		require.Equal(t, http.StatusUnauthorized, status, "replayed token: %s", response)
	}
	status, response = post(c.Gateway(1), "/count", e2e.Token(t, "localhost", user(t, "bob"), "/count", body))
	require.Equal(t, http.StatusOK, status, response)
	require.JSONEq(t, `{"count":1}`, response)
}
