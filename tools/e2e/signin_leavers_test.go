package e2e_test

import (
	"net/http"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
)

// leaseLeft returns how long key keeps its access without a renewal.
func (co *company) leaseLeft(key *nostr.SecretKey) time.Duration {
	for _, p := range co.people() {
		if p.PubKey == key.PubKey() {
			return time.Until(time.Unix(p.AccessUntil, 0))
		}
	}
	require.Fail(co, "the key has no account")
	return 0
}

// linkWithoutRefreshToken links a user's key after removing offline_access from the provider's URL.
func (co *company) linkWithoutRefreshToken(name string) {
	started := co.start(co.key(name), api.SignInStart{Link: true})
	answer := co.provider.Approve(co, strings.Replace(started.URL, "+offline_access", "", 1), name).Query()
	_, err := co.finish(co.key(name), api.SignInFinish{Code: answer.Get("code"), State: answer.Get("state")})
	require.NoError(co, err)
}

func distrustsEditedScopes(co *company) {
	co.linkWithoutRefreshToken("first")
	require.Greater(co, co.leaseLeft(co.key("first")), 23*time.Hour, "some providers never give a refresh token")

	co.mustLink(co.key("ada"), "ada")
	co.linkWithoutRefreshToken("bob")
	require.NoError(co, co.enter(co.key("bob")))
	require.Less(co, co.leaseLeft(co.key("bob")), 2*time.Hour)

	co.linkWithoutRefreshToken("ada")
	co.provider.SetAccount("ada", nil)
	co.renew()
	co.await(func() bool { return co.enter(co.key("ada")) != nil })
}

func requiresMemberGroupsForGuests(co *company) {
	settings := co.provider.Settings()
	settings.GuestGroups = []string{"partners"}
	require.ErrorContains(co, co.call(co.owner, http.MethodPut, api.GetProvider.Route.Path(), settings, nil),
		"member_groups")
}

func shortensLeaseOnVanish(co *company) {
	co.mustLink(co.key("ada"), "ada")
	co.c.AllowVanishing(co, co.host)
	co.dial("ada").MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
	require.Less(co, co.leaseLeft(co.key("ada")), 10*time.Minute)
}

// A user who is deleted without an external ID leaves nothing that a later request could name.
func restoresDeletedUser(co *company) {
	key := co.signIn("ada")
	scim := func(method, path, externalID string) string {
		request := oidctest.Claims{"schemas": []string{"urn:ietf:params:scim:schemas:core:2.0:User"}, "userName": "ada"}
		if externalID != "" {
			request["externalId"] = externalID
		}
		var response struct{ ID string }
		require.NoError(co, co.call(co.owner, method, "/scim/v2/Users"+path, request, &response))
		return "/" + response.ID
	}
	drop := func(path string) {
		_ = co.call(co.owner, http.MethodDelete, "/scim/v2/Users"+path, nil, nil) // cannot decode an empty response
		_, err := co.trySignIn("ada")
		require.ErrorContains(co, err, "deactivated")
		require.ErrorContains(co, co.enter(key), "banned")
	}
	drop(scim(http.MethodPut, scim(http.MethodPost, "", "ada"), ""))

	again := scim(http.MethodPost, "", "ada")
	require.Equal(co, key.PubKey(), co.signIn("ada").PubKey())
	require.NoError(co, co.enter(key))
	drop(again)
}
