package e2e_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// postJSON sends a signed POST and decodes the JSON response.
func postJSON(t *testing.T, url, host, name, path, body string) (status int, response map[string]any) {
	t.Helper()
	status, text := e2e.HTTP(t, http.MethodPost, url, host, path, http.Header{
		"Authorization": {e2e.Token(t, host, name, path, body)}, "Content-Type": {"application/json"},
	}, body)
	require.NoError(t, json.Unmarshal([]byte(text), &response), text)
	return status, response
}

// createInvite returns a new invite code. options is the JSON request body.
func createInvite(t *testing.T, url, host, name, options string) string {
	t.Helper()
	status, response := postJSON(t, url, host, name, "/api/invites", options)
	require.Equal(t, http.StatusOK, status, response)
	code, ok := response["code"].(string)
	require.True(t, ok)
	require.Equal(t, "http://"+host+"/invite/"+code, response["url"])
	return code
}

// A user joins with an invite, reads and writes, and is then removed.
func testInvitation(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "invitation.example", user(t, "alice"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	memberLists := alice.Subscribe(nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayMembers}, Limit: new(0)})
	for path, body := range map[string]string{"/api/invites": `{"max_use":1}`, "/api/invites/claim": `{"max_use":1}`} {
		status, response := postJSON(t, c.Gateway(0), host, user(t, "alice"), path, body)
		require.Equal(t, http.StatusBadRequest, status)
		require.Equal(t, `unknown field "max_use"`, response["error"], "a typo must not create an unlimited code")
	}
	code := createInvite(t, c.Gateway(0), host, user(t, "alice"), `{"max_uses":1}`)

	// A non-member can only authenticate and request to join.
	bob := e2e.ConnectHost(t, c.Gateway(1), host, user(t, "bob"))
	require.True(t, bob.Authenticate("ws://"+host).OK)
	require.Equal(t, "restricted: not a relay member", bob.Publish(bob.Sign()).Message)
	require.Equal(t, "restricted: not a relay member", bob.RequireRejected(byAuthor(user(t, "alice"))))
	join := func(claim string) e2e.Verdict {
		return bob.Publish(bob.Sign(nostrtest.Kind(nostr.KindRelayJoinRequest), nostrtest.Tag("-"),
			nostrtest.Tag("claim", claim)))
	}
	require.Equal(t, "restricted: that is an invalid invite code", join("garbage.code").Message)
	verdict := join(code)
	require.True(t, verdict.OK, verdict.Message)
	require.Equal(t, "info: welcome to this relay", verdict.Message)

	// The relay-signed member list includes Bob, both live and stored.
	list := memberLists.Next()
	require.Equal(t, nostrtest.PubKey(e2e.RelayKey), list.PubKey)
	require.NoError(t, list.Verify())
	require.Contains(t, list.Tags, nostr.Tag{"-"})
	member := nostr.Tag{"member", nostrtest.PubKey(user(t, "bob")).String(), "member"}
	require.Contains(t, list.Tags, member)
	require.Equal(t, []*nostr.Event{list}, bob.Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayMembers}}))

	s := bob.Subscribe(byAuthor(user(t, "alice")))
	note := alice.MustPublish(nostrtest.Content("welcome"))
	require.Equal(t, note, s.Next())
	own := bob.MustPublish(nostrtest.Content("hello"))
	require.Equal(t, []*nostr.Event{own}, alice.Query(byAuthor(user(t, "bob"))))

	// The code is used up, and bob may not invite others.
	status, response := postJSON(t, c.Gateway(1), host, user(t, "carol"), "/api/invites/claim", `{"code":"`+code+`"}`)
	require.Equal(t, http.StatusForbidden, status)
	require.Equal(t, "invite_exhausted", response["error"])
	status, response = postJSON(t, c.Gateway(1), host, user(t, "bob"), "/api/invites", `{}`)
	require.Equal(t, http.StatusForbidden, status)
	require.Equal(t, "moderator_required", response["code"])

	// Removing Bob closes his subscription and ends his access.
	require.True(t, alice.Publish(alice.Sign(nostrtest.Kind(nostr.KindRelayRemoveMember),
		nostrtest.Tag("p", nostrtest.PubKey(user(t, "bob")).String()))).OK)
	require.NotContains(t, memberLists.Next().Tags, member)
	alice.MustPublish(nostrtest.Content("among us"))
	frame := s.NextFrame()
	require.Equal(t, wire.LabelClosed, frame.Label)
	require.Equal(t, "restricted: not a relay member", frame.Message)
	if verdict, err := bob.TryPublish(bob.Sign()); err == nil {
		require.Regexp(t, "^restricted: ", verdict.Message)
	}
	if stored, err := bob.TryQuery(byAuthor(user(t, "alice"))); err == nil {
		require.Empty(t, stored)
	}
	for frame := range s.Drain() {
		require.NotEqual(t, wire.LabelEvent, frame.Label, "received an event after removal")
	}
}

// A REQ for the invite kind creates an invite (NIP-43).
func testInviteRequests(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "requests.example", user(t, "alice"))
	c.PutMember(t, host, user(t, "bob"))
	alice := e2e.DialHost(t, c.Gateway(0), host, user(t, "alice"))
	bob := e2e.DialHost(t, c.Gateway(1), host, user(t, "bob"))
	invites := nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayInvite}}
	require.Empty(t, bob.Query(invites), "ordinary members cannot create invites")
	created := alice.Query(invites)
	require.Len(t, created, 1)
	require.Equal(t, nostrtest.PubKey(e2e.RelayKey), created[0].PubKey)
	require.NoError(t, created[0].Verify())
	code, ok := created[0].Tags.First("claim")
	require.True(t, ok)
	carol := e2e.ConnectHost(t, c.Gateway(1), host, user(t, "carol"))
	require.True(t, carol.Authenticate("ws://"+host).OK)
	require.True(t, carol.Publish(carol.Sign(nostrtest.Kind(nostr.KindRelayJoinRequest),
		nostrtest.Tag("claim", code))).OK)
	carol.MustPublish(nostrtest.Content("here I am"))

	// Leaving ends access.
	leave := carol.Sign(nostrtest.Kind(nostr.KindRelayLeaveRequest), nostrtest.Tag("-"))
	verdict := carol.Publish(leave)
	require.True(t, verdict.OK)
	require.Equal(t, "info: you have left this relay", verdict.Message)
	require.Regexp(t, "^restricted: ", carol.Publish(carol.Sign(nostrtest.Content("one more"))).Message)

	// Guessing codes is rate limited.
	jobtest.Eventually(t, func() bool {
		status, _ := postJSON(t, c.Gateway(1), host, user(t, "mallory"), "/api/invites/claim", `{"code":"guess"}`)
		return status == http.StatusTooManyRequests
	}, time.Minute, time.Millisecond)
}
