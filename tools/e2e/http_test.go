package e2e_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// postResult is the response to POST /events.
type postResult struct {
	Status   int    `json:"-"`
	EventID  string `json:"event_id"`
	Accepted bool
	Message  string
	Error    string
}

// postEvent publishes an event over HTTP.
func postEvent(t *testing.T, url, host, name string, ev *nostr.Event) (p postResult) {
	t.Helper()
	status, response := e2e.Post(t, url, host, name, "/events", string(nostrtest.Raw(ev)))
	require.NoError(t, json.Unmarshal([]byte(response), &p), response)
	p.Status = status
	return p
}

func testRejectionParity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	name := user(t, "alice")
	alice, bob := e2e.Dial(t, c.Gateway(0), name), e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	bob.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel("parity-private"),
		nostrtest.Tag("name", "hidden"),
		nostrtest.Tag("private"))
	secret := bob.MustPublish(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("parity-private"))
	deleted := alice.MustPublish(nostrtest.Content("to be deleted"))
	alice.MustPublish(nostrtest.Kind(nostr.KindDeletion), nostrtest.Tag("e", deleted.ID.String()))
	forged, changed := alice.Sign(nostrtest.Content("signed")), alice.Sign(nostrtest.Content("signed"))
	forged.Sig[0] ^= 1
	changed.Content = "not signed"

	for desc, tt := range map[string]struct {
		event  *nostr.Event
		status int
	}{
		"another author": {bob.Sign(), http.StatusBadRequest},
		"forged":         {forged, http.StatusBadRequest},
		"changed":        {changed, http.StatusBadRequest},
		"old": {
			alice.Sign(nostrtest.CreatedAt(time.Now().Add(-time.Hour).Unix())), http.StatusBadRequest,
		},
		"expired":         {alice.Sign(nostrtest.Tag("expiration", "1")), http.StatusBadRequest},
		"AUTH event":      {alice.Sign(nostrtest.Kind(nostr.KindAuth)), http.StatusBadRequest},
		"relay-only kind": {alice.Sign(nostrtest.Kind(nostr.KindThreadSummary)), http.StatusBadRequest},
		"no such channel": {
			alice.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("parity-none")), http.StatusForbidden,
		},
		"a hidden channel": {
			alice.Sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("parity-private")), http.StatusForbidden,
		},
		"no channel":    {alice.Sign(nostrtest.Kind(nostr.KindChat)), http.StatusBadRequest},
		"deleted event": {deleted, http.StatusForbidden},
		"a hidden target": {
			alice.Sign(nostrtest.Kind(nostr.KindReaction), nostrtest.Channel("parity-private"),
				nostrtest.Tag("e", secret.ID.String())), http.StatusForbidden,
		},
		"channel command from a non-member": {
			alice.Sign(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel("parity-private"),
				nostrtest.Tag("p", alice.Sign().PubKey.String())), 0,
		},
		"owner-only command": {
			alice.Sign(nostrtest.Kind(nostr.KindRelayAddMember), nostrtest.Tag("p", bob.Sign().PubKey.String())), 0,
		},
	} {
		t.Run(desc, func(t *testing.T) {
			verdict := alice.Publish(tt.event)
			require.False(t, verdict.OK, verdict.Message)
			require.NotEmpty(t, verdict.Message)
			response := postEvent(t, c.Gateway(1), "localhost", name, tt.event)
			require.Equal(t, verdict.Message, response.Error)
			if tt.status != 0 {
				require.Equal(t, tt.status, response.Status, response.Error)
			}
			require.GreaterOrEqual(t, response.Status, http.StatusBadRequest)
		})
	}
	wrap := alice.Sign(nostrtest.Kind(nostr.KindGiftWrap), nostrtest.Tag("p", bob.Sign().PubKey.String()))
	response := postEvent(t, c.Gateway(0), "localhost", name, wrap)
	require.Equal(t, postResult{
		Status: http.StatusBadRequest, Error: "invalid: kind 1059 is only accepted via WebSocket",
	}, response)
}

func testPublishOverHTTP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	name := user(t, "alice")
	accepted := func(ev *nostr.Event) {
		t.Helper()
		require.Equal(t, postResult{Status: http.StatusOK, EventID: ev.ID.String(), Accepted: true},
			postEvent(t, c.Gateway(0), "localhost", name, ev))
	}
	sign := func(opts ...nostrtest.Option) *nostr.Event {
		return nostrtest.Event(t, name, append([]nostrtest.Option{nostrtest.CreatedAt(time.Now().Unix())}, opts...)...)
	}
	create := []nostrtest.Option{
		nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel("over-http"), nostrtest.Tag("name", "HTTP"),
	}
	accepted(sign(create...))
	again := postEvent(t, c.Gateway(1), "localhost", name, sign(append(create, nostrtest.Content("again"))...))
	require.Equal(t, http.StatusOK, again.Status, again.Error)
	require.False(t, again.Accepted)
	require.Regexp(t, "^duplicate: .*already exists", again.Message)

	bob := e2e.Dial(t, c.Gateway(1), user(t, "bob"))
	s := bob.Subscribe(nostr.Filter{Kinds: []nostr.Kind{nostr.KindChat}, Tags: inChannel("over-http").Tags})
	message := sign(nostrtest.Kind(nostr.KindChat), nostrtest.Channel("over-http"), nostrtest.Content("hello"))
	accepted(message)
	require.Equal(t, message, s.Next())
	repeat := postEvent(t, c.Gateway(1), "localhost", name, message)
	require.Equal(t, http.StatusOK, repeat.Status)
	require.True(t, repeat.Accepted)
	require.Regexp(t, "^duplicate: ", repeat.Message)
	accepted(sign(nostrtest.Kind(nostr.KindReaction), nostrtest.Content("+"), nostrtest.Tag("e", message.ID.String())))
	twice := postEvent(t, c.Gateway(1), "localhost", name, sign(nostrtest.Kind(nostr.KindReaction), nostrtest.Content("+"),
		nostrtest.Tag("e", message.ID.String()), nostrtest.Tag("k", "9")))
	require.Equal(t, postResult{
		Status: http.StatusOK, EventID: twice.EventID, Message: "duplicate: reaction already exists",
	}, twice)
}

func testJoinOverHTTP(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "joining-over-http.example", user(t, "alice"))
	name := user(t, "bob")
	note := nostrtest.Event(t, name, nostrtest.CreatedAt(time.Now().Unix()))
	rejected := postResult{
		Status: http.StatusForbidden, Error: "relay_membership_required", Message: "restricted: not a relay member",
	}
	require.Equal(t, rejected, postEvent(t, c.Gateway(1), host, name, note))
	code := createInvite(t, c.Gateway(0), host, user(t, "alice"), `{}`)
	join := nostrtest.Event(t, name, nostrtest.CreatedAt(time.Now().Unix()),
		nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.Tag("-"), nostrtest.Tag("claim", code))
	response := postEvent(t, c.Gateway(1), host, name, join)
	require.Equal(t, postResult{
		Status: http.StatusOK, EventID: join.ID.String(), Accepted: true, Message: "info: welcome to this relay",
	}, response)
	require.True(t, postEvent(t, c.Gateway(0), host, name, note).Accepted)
}

// queryHTTP calls POST /query and returns the verified events.
func queryHTTP(t *testing.T, url, host, name, body string) (events []*nostr.Event) {
	t.Helper()
	status, response := e2e.Post(t, url, host, name, "/query", body)
	require.Equal(t, http.StatusOK, status, response)
	var raws []json.RawMessage
	require.NoError(t, json.Unmarshal([]byte(response), &raws))
	for _, raw := range raws {
		ev, err := wire.DecodeEvent(raw, wire.DefaultLimits())
		require.NoError(t, err)
		require.NoError(t, ev.Verify())
		events = append(events, ev)
	}
	return events
}

// Most of the events share a timestamp, so paging must break ties by ID.
func testPagination(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	name := user(t, "alice")
	alice := e2e.Dial(t, c.Gateway(0), name)
	now := time.Now().Unix()
	for i := range 7 {
		alice.MustPublish(nostrtest.CreatedAt(now-int64(i/5)), nostrtest.Content(strconv.Itoa(i)))
	}
	all := alice.Query(byAuthor(name))
	require.Len(t, all, 7)
	author := nostrtest.PubKey(name).String()
	var byCursor, byPage []*nostr.Event
	cursor := ""
	for page := 1; len(byCursor) < len(all); page++ {
		part := queryHTTP(t, c.Gateway(page), "localhost", name, `[{"authors":["`+author+`"],"limit":2`+cursor+`}]`)
		require.NotEmpty(t, part)
		byCursor = append(byCursor, part...)
		last := part[len(part)-1]
		cursor = `,"until":` + strconv.FormatInt(last.CreatedAt, 10) + `,"before_id":"` + last.ID.String() + `"`
		byPage = append(byPage, queryHTTP(t, c.Gateway(page), "localhost", name,
			`[{"authors":["`+author+`"],"limit":2,"page":`+strconv.Itoa(page)+`}]`)...)
	}
	require.Equal(t, all, byCursor)
	require.Equal(t, all, byPage)
	require.Empty(t, queryHTTP(t, c.Gateway(0), "localhost", name, `[{"authors":["`+author+`"],"limit":2`+cursor+`}]`))
}

func testNIP05Names(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "names.example", user(t, "alice"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	alice.MustPublish(nostrtest.Kind(nostr.KindMetadata),
		nostrtest.Content(`{"name":"Alice","nip05":"alice@names.example"}`))
	lookup := func(name string) string { return lookupName(t, c.Gateway(1), host, name) }
	key := nostrtest.PubKey(user(t, "alice")).String()
	want := `{"names":{"alice":"` + key + `"},"relays":{"` + key + `":["ws://names.example"]}}`
	jobtest.Eventually(t, func() bool { return lookup("alice") == want }, time.Minute, 20*time.Millisecond,
		"profile was not indexed")
	require.JSONEq(t, `{"names":{},"relays":{}}`, lookup("bob"))
	alice.MustPublish(nostrtest.Kind(nostr.KindMetadata), nostrtest.Content(`{"name":"Alice"}`),
		nostrtest.CreatedAt(time.Now().Add(time.Minute).Unix()))
	require.JSONEq(t, `{"names":{},"relays":{}}`, lookup("alice"), "a replaced profile must release its name")
}
