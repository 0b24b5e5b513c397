package e2e_test

import (
	"encoding/json"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

const youAreBanned = "blocked: you are banned from this community"

// mustCommand publishes a command and requires the relay to accept it.
func mustCommand(t *testing.T, c *e2e.Client, kind nostr.Kind, opts ...nostrtest.Option) {
	t.Helper()
	verdict := c.Publish(c.Sign(append(opts, nostrtest.Kind(kind))...))
	require.True(t, verdict.OK, verdict.Message)
}

// requireRevoked requires the relay to close the subscription and then the connection, both with
// the given reason.
func requireRevoked(t *testing.T, c *e2e.Client, s *e2e.Sub, want string) {
	t.Helper()
	frame := s.NextFrame()
	require.Equal(t, wire.LabelClosed, frame.Label)
	require.Equal(t, want, frame.Message)
	code, reason := c.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)
	require.Equal(t, want, reason)
}

// getJSON sends a signed GET, decodes the response and returns its status.
func getJSON(t *testing.T, url, host, name, path string, response any) int {
	t.Helper()
	status, text := e2e.Get(t, url, host, name, path)
	require.NoError(t, json.Unmarshal([]byte(text), response), text)
	return status
}

// Bans issued by command and through NIP-86 must both disconnect the user.
func testBans(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "bans.example", user(t, "alice"))
	for _, name := range []string{"bob", "carol"} {
		c.PutMember(t, host, user(t, name))
	}
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	carol := e2e.DialHost(t, c.Gateway(1), host, user(t, "carol"))
	open := func() (clients []*e2e.Client, subs []*e2e.Sub) {
		for i := range 2 {
			bob := e2e.DialHost(t, c.Gateway(i), host, user(t, "bob"))
			clients, subs = append(clients, bob), append(subs, bob.Subscribe(byAuthor(user(t, "alice"))))
		}
		return clients, subs
	}
	clients, subs := open()
	mustCommand(t, alice, nostr.KindBan, pTag(user(t, "bob")), nostrtest.Tag("reason", "rude"))
	for i := range clients {
		requireRevoked(t, clients[i], subs[i], youAreBanned)
	}
	again := e2e.ConnectHost(t, c.Gateway(1), host, user(t, "bob"))
	verdict := again.Authenticate("ws://" + host)
	require.False(t, verdict.OK)
	require.Equal(t, youAreBanned, verdict.Message)
	code, _ := again.WaitClosed()
	require.Equal(t, websocket.StatusPolicyViolation, code)

	// Adding a member does not lift a ban, but the NIP-86 allowpubkey method does both.
	verdict = alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindRelayAddMember), pTag(user(t, "bob"))))
	require.Equal(t, "invalid: target is banned: lift the ban first", verdict.Message)
	target := `["` + nostrtest.PubKey(user(t, "bob")).String() + `"]`
	status, response := e2e.Manage(t, c.Gateway(0), host, user(t, "alice"), "allowpubkey", target)
	require.Equal(t, http.StatusOK, status, response)
	clients, subs = open()
	require.Equal(t, "restricted: moderator access required",
		carol.Publish(carol.Sign(nostrtest.Kind(nostr.KindBan), pTag(user(t, "bob")))).Message)
	status, response = e2e.Manage(t, c.Gateway(1), host, user(t, "alice"), "banpubkey", target)
	require.Equal(t, http.StatusOK, status, response)
	for i := range clients {
		requireRevoked(t, clients[i], subs[i], youAreBanned)
	}
	carol.MustPublish(nostrtest.Content("still here"))
}

// Removals by command and by the operator must both disconnect the user.
func testRemovals(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "removals.example", user(t, "alice"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	for _, remove := range []func(){
		func() { mustCommand(t, alice, nostr.KindRelayRemoveMember, pTag(user(t, "bob"))) },
		func() { c.RemoveMember(t, host, user(t, "bob")) },
	} {
		c.PutMember(t, host, user(t, "bob"))
		var clients []*e2e.Client
		var subs []*e2e.Sub
		for i := range 2 {
			bob := e2e.DialHost(t, c.Gateway(i), host, user(t, "bob"))
			clients, subs = append(clients, bob), append(subs, bob.Subscribe(byAuthor(user(t, "alice"))))
		}
		remove()
		for i := range clients {
			requireRevoked(t, clients[i], subs[i], "restricted: not a relay member")
		}
	}
}

// Removing an alias closes only the connections that were opened through it.
func testHostRemoval(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "hosts.example", user(t, "alice"))
	alias := "alias." + host
	c.PutHost(t, host, alias)
	var clients []*e2e.Client
	var subs []*e2e.Sub
	for i := range 2 {
		one := e2e.DialHost(t, c.Gateway(i), alias, user(t, "alice"))
		clients, subs = append(clients, one), append(subs, one.Subscribe(byAuthor(user(t, "alice"))))
	}
	stays := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	c.RemoveHost(t, host, alias)
	for i := range clients {
		requireRevoked(t, clients[i], subs[i], "error: this community is no longer available")
	}
	stays.MustPublish(nostrtest.Content("here"))
}

// A timed-out user can still read and file reports.
func testTimeouts(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "timeouts.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	bob := e2e.DialHost(t, c.Gateway(1), host, user(t, "bob"))
	s := bob.Subscribe(byAuthor(user(t, "alice")))
	until := strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)
	mustCommand(t, alice, nostr.KindTimeout, pTag(user(t, "bob")), nostrtest.Tag("expiration", until))
	rejected := bob.Publish(bob.Sign())
	require.False(t, rejected.OK)
	require.Equal(t, "restricted: you are timed out until "+until, rejected.Message)
	typing := bob.Publish(bob.Sign(nostrtest.Kind(nostr.KindPresence), nostrtest.Content("online")))
	require.Equal(t, rejected.Message, typing.Message)
	note := alice.MustPublish(nostrtest.Content("quiet, please"))
	require.Equal(t, note, s.Next())
	bob.MustPublish(nostrtest.Kind(nostr.KindReport), pTag(user(t, "alice")), nostrtest.Content("unfair"))

	// A later timeout replaces the earlier one, even if it is shorter.
	soon := time.Now().Add(2 * time.Second)
	mustCommand(t, alice, nostr.KindTimeout, pTag(user(t, "bob")),
		nostrtest.Tag("expiration", strconv.FormatInt(soon.Unix(), 10)))
	// Expiry sends no notification, so poll.
	jobtest.Eventually(t, func() bool { return bob.Publish(bob.Sign(nostrtest.Content(time.Now().String()))).OK },
		20*time.Second, 100*time.Millisecond)
	mustCommand(t, alice, nostr.KindTimeout, pTag(user(t, "bob")), nostrtest.Tag("expiration", until),
		nostrtest.Tag("reason", "again"))
	require.False(t, bob.Publish(bob.Sign()).OK)
	mustCommand(t, alice, nostr.KindUntimeout, pTag(user(t, "bob")))
	bob.MustPublish(nostrtest.Content("better"))
}

func testReports(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "reports.example", user(t, "alice"))
	for _, name := range []string{"bob", "carol"} {
		c.PutMember(t, host, user(t, name))
	}
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	bob := e2e.DialHost(t, c.Gateway(1), host, user(t, "bob"))
	carol := e2e.DialHost(t, c.Gateway(1), host, user(t, "carol"))
	bad := bob.MustPublish(nostrtest.Content("bad"))
	first := carol.MustPublish(nostrtest.Kind(nostr.KindReport), pTag(user(t, "bob")),
		nostrtest.Tag("e", bad.ID.String(), "spam"))
	second := carol.MustPublish(nostrtest.Kind(nostr.KindReport), pTag(user(t, "alice")), nostrtest.Content("bossy"),
		nostrtest.Tag("h", "nowhere"))

	var rejected struct{ Error string }
	for _, path := range []string{"/moderation/reports", "/moderation/audit", "/moderation/restricted"} {
		require.Equal(t, http.StatusForbidden, getJSON(t, c.Gateway(0), host, user(t, "carol"), path, &rejected))
		require.Equal(t, "restricted: moderator access required", rejected.Error)
		require.Equal(t, http.StatusBadRequest,
			getJSON(t, c.Gateway(0), host, user(t, "alice"), path+"?limit=501", &rejected))
		require.Equal(t, "limit must be 1 to 500", rejected.Error)
	}
	list := func(query string) (statuses map[string]string) {
		var response []struct{ ID, Status, Action string }
		require.Equal(t, http.StatusOK,
			getJSON(t, c.Gateway(1), host, user(t, "alice"), "/moderation/reports"+query, &response))
		statuses = map[string]string{}
		for _, r := range response {
			statuses[r.ID] = r.Status + " " + r.Action
		}
		return statuses
	}
	require.Equal(t, map[string]string{first.ID.String(): "open ", second.ID.String(): "open "}, list(""))
	require.Len(t, list("?limit=1&status=open"), 1)
	require.Empty(t, list("?status=resolved"))

	s := bob.Subscribe(byAuthor(user(t, "alice")))
	mustCommand(t, alice, nostr.KindResolveReport, nostrtest.Tag("report", first.ID.String()),
		nostrtest.Tag("status", "resolved"), nostrtest.Tag("action", "ban"), nostrtest.Tag("reason", "spam"))
	requireRevoked(t, bob, s, youAreBanned)
	mustCommand(t, alice, nostr.KindResolveReport, nostrtest.Tag("report", second.ID.String()),
		nostrtest.Tag("status", "dismissed"), nostrtest.Tag("action", "dismiss"))
	require.Empty(t, list("?status=open"))
	require.Equal(t, map[string]string{first.ID.String(): "resolved ban", second.ID.String(): "dismissed dismiss"},
		list(""))

	// A resolution does not cover later reports of the same event.
	third := carol.MustPublish(nostrtest.Kind(nostr.KindReport), pTag(user(t, "bob")),
		nostrtest.Tag("e", bad.ID.String(), "illegal"), nostrtest.CreatedAt(time.Now().Unix()+60))
	require.Equal(t, map[string]string{third.ID.String(): "open "}, list("?status=open"))
	mustCommand(t, alice, nostr.KindResolveReport, nostrtest.Tag("report", third.ID.String()),
		nostrtest.Tag("status", "dismissed"), nostrtest.Tag("action", "dismiss"))
	require.Empty(t, list("?status=open"))

	var restricted []map[string]any
	require.Equal(t, http.StatusOK,
		getJSON(t, c.Gateway(0), host, user(t, "alice"), "/moderation/restricted", &restricted))
	require.Len(t, restricted, 1)
	require.Equal(t, nostrtest.PubKey(user(t, "bob")).String(), restricted[0]["pubkey"])
	require.Equal(t, true, restricted[0]["banned"])
	require.Equal(t, "spam", restricted[0]["ban_reason"])
	var audit []map[string]any
	require.Equal(t, http.StatusOK, getJSON(t, c.Gateway(0), host, user(t, "alice"), "/moderation/audit?limit=10", &audit))
	require.Len(t, audit, 3)
	require.Equal(t, "dismiss", audit[0]["action"])
	require.Equal(t, "ban", audit[2]["action"])
	require.Equal(t, first.ID.String(), audit[2]["report_id"])
	require.Equal(t, nostrtest.PubKey(user(t, "alice")).String(), audit[2]["actor_pubkey"])

	// Membership commands are also in the moderation log.
	mustCommand(t, alice, nostr.KindRelayRemoveMember, pTag(user(t, "carol")))
	require.Equal(t, http.StatusOK, getJSON(t, c.Gateway(1), host, user(t, "alice"), "/moderation/audit?limit=1", &audit))
	require.Equal(t, "kick", audit[0]["action"])
	require.Equal(t, nostrtest.PubKey(user(t, "carol")).String(), audit[0]["target_pubkey"])
	require.NotEmpty(t, audit[0]["command_id"])
}

// The revocation message is lost, so gateways must revalidate their connections when NATS returns.
func TestBan_DuringNATSOutage(t *testing.T) {
	t.Parallel()
	c := e2e.New(t, e2e.Gateways(2))
	host := c.CreateCommunity(t, "outage.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	var clients []*e2e.Client
	for i := range 2 {
		clients = append(clients, e2e.DialHost(t, c.Gateway(i), host, user(t, "bob")))
	}
	c.NATS().Stop(t)
	mustCommand(t, alice, nostr.KindBan, pTag(user(t, "bob")))
	require.Equal(t, youAreBanned, clients[0].Publish(clients[0].Sign()).Message, "the ban must apply without NATS")
	c.NATS().Restart(t)
	for _, bob := range clients {
		code, reason := bob.WaitClosed()
		require.Equal(t, websocket.StatusPolicyViolation, code)
		require.Equal(t, youAreBanned, reason)
	}
	alice.MustPublish(nostrtest.Content("still here"))
}
