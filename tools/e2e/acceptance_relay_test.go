package e2e_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func testRelayInfo(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	status, text := e2e.HTTP(t, http.MethodGet, c.Gateway(0), "localhost", "/info", nil, "")
	require.Equal(t, http.StatusOK, status)
	var info struct {
		Name, Description, Version *string
		SupportedNIPs              []int `json:"supported_nips"`
		Limitation                 struct {
			MaxSubscriptions int  `json:"max_subscriptions"`
			AuthRequired     bool `json:"auth_required"`
		}
	}
	require.NoError(t, json.Unmarshal([]byte(text), &info))
	require.NotNil(t, info.Name)
	require.NotNil(t, info.Description)
	require.NotNil(t, info.Version)
	require.Subset(t, info.SupportedNIPs, []int{1, 11, 29, 42})
	require.Equal(t, 1024, info.Limitation.MaxSubscriptions)
	require.True(t, info.Limitation.AuthRequired)
}

func testMemberListIsRelayOnly(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "roster.example", user(t, "owner"))
	name := user(t, "alice")
	c.PutMember(t, host, name)
	alice := e2e.DialHost(t, c.Gateway(0), host, name)
	memberList := alice.Sign(nostrtest.Kind(nostr.KindRelayMembers), nostrtest.Tag("-"),
		nostrtest.Tag("member", nostrtest.PubKey(name).String(), "owner"))
	require.Equal(t, e2e.Verdict{Message: "restricted: relay-only kind"}, alice.Publish(memberList))
	response := postEvent(t, c.Gateway(1), host, name, memberList)
	require.GreaterOrEqual(t, response.Status, http.StatusBadRequest)
	require.Equal(t, "restricted: relay-only kind", response.Error)
	for _, list := range alice.Query(nostr.Filter{Kinds: []nostr.Kind{nostr.KindRelayMembers}}) {
		require.Equal(t, nostrtest.PubKey(e2e.RelayKey), list.PubKey)
	}
}

// claimInvite redeems an invite code over HTTP.
func claimInvite(t *testing.T, url, host, name, code string) (status int, response map[string]any) {
	t.Helper()
	return postJSON(t, url, host, name, "/api/invites/claim", `{"code":"`+code+`"}`)
}

func testMintAndClaim(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "mint.example", user(t, "owner"))
	code := createInvite(t, c.Gateway(0), host, user(t, "owner"), `{}`)
	status, response := claimInvite(t, c.Gateway(1), host, user(t, "bob"), code)
	require.Equal(t, http.StatusOK, status, response)
	require.Equal(t, "joined", response["status"])
	require.Equal(t, "member", response["role"])
	require.Equal(t, host, response["host"])
	e2e.DialHost(t, c.Gateway(1), host, user(t, "bob")).MustPublish(nostrtest.Content("here I am"))
	status, response = claimInvite(t, c.Gateway(0), host, user(t, "bob"), code)
	require.Equal(t, http.StatusOK, status, response)
	require.Equal(t, "already_member", response["status"])
}

func testClaimInvalidCode(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "garbage.example", user(t, "owner"))
	status, response := claimInvite(t, c.Gateway(0), host, user(t, "bob"), "garbage.code")
	require.Equal(t, http.StatusForbidden, status)
	require.Equal(t, map[string]any{"code": "invite_invalid", "error": "invite_invalid"}, response)
}

func testInviteRequiresAdmin(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "managers.example", user(t, "owner"))
	c.PutMember(t, host, user(t, "member"))
	for _, name := range []string{"member", "outsider"} {
		status, response := postJSON(t, c.Gateway(0), host, user(t, name), "/api/invites", `{}`)
		require.Equal(t, http.StatusForbidden, status, name)
		require.Contains(t, []any{"moderator_required", "relay_membership_required"}, response["code"])
	}
	owner := e2e.DialHost(t, c.Gateway(0), host, user(t, "owner"))
	mustCommand(t, owner, nostr.KindRelayChangeRole, pTag(user(t, "member")), nostrtest.Tag("role", "admin"))
	createInvite(t, c.Gateway(1), host, user(t, "member"), `{}`)
}

func testInviteIsPerCommunity(t *testing.T, c *e2e.Cluster) {
	t.Helper()
	host := c.CreateCommunity(t, "home.example", user(t, "owner"))
	other := c.CreateCommunity(t, "abroad.example", user(t, "owner"))
	code := createInvite(t, c.Gateway(0), host, user(t, "owner"), `{}`)
	status, response := claimInvite(t, c.Gateway(1), other, user(t, "bob"), code)
	require.Equal(t, http.StatusForbidden, status)
	require.Equal(t, map[string]any{"code": "invite_invalid", "error": "invite_invalid"}, response,
		"the code must look unknown")
	status, response = claimInvite(t, c.Gateway(1), host, user(t, "bob"), code)
	require.Equal(t, http.StatusOK, status, response)
}
