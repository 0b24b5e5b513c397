package e2e_test

import (
	"encoding/json"
	"net/http"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/recovery"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

// No sign-in lifts a ban or a deactivation, even if its claims make an owner. The operator is the way back.

func (co *company) reinstate(person string) error {
	in := api.ReinstateRequest{CommunityRef: api.CommunityRef{Host: co.host}, Person: person}
	return errOf(api.ReinstateMember.Call(co.Context(), co.c.Operator(co), in))
}

// provisionInactive creates a deactivated SCIM user with the key of an owner.
func (co *company) provisionInactive(owner *nostr.SecretKey, name string) {
	user := json.RawMessage(scimBody("User", `"userName":"`+name+`@corp.example","externalId":"`+name+`","active":false`))
	require.NoError(co, co.call(owner, http.MethodPost, "/scim/v2/Users", user, new(json.RawMessage)))
}

func refusesBannedOwner(d *declaredCompany) {
	d.spec.SignIn.AdminGroups = []string{"support"}
	d.apply("created")
	d.join("mallory", "support")
	d.join("ada", "staff")
	mustCommand(d.T, d.dial("mallory"), nostr.KindBan, pTag(user(d.T, "ada")))
	for _, group := range []string{"it", "staff"} {
		d.provider.SetAccount("ada", oidctest.Claims{"groups": group})
		require.ErrorContains(d, errOf(d.link(d.key("ada"), "ada")), "banned")
	}

	require.ErrorContains(d, d.reinstate("nobody@corp.example"), "no account")
	require.NoError(d, d.reinstate(d.key("ada").PubKey().String()))
	require.Equal(d, "owner", d.join("ada", "it"))
	require.NoError(d, d.enter(d.key("ada")))
	d.owner = d.key("ada")
	d.awaitAudit("user.reinstated")
}

func refusesDeactivatedOwner(d *declaredCompany) {
	d.apply("created")
	d.join("mal", "it")
	d.join("ada", "it")
	d.provisionInactive(d.key("mal"), "ada")
	_, err := d.as(d.key("mal")).Publish(d.Context(), sdk.Ban(d.key("ada").PubKey(), 0, ""))
	require.ErrorContains(d, err, "an owner cannot be", "a deactivation must not open an owner to a lasting ban")
	d.provisionInactive(d.key("mal"), "vera") // she has never signed in
	for _, name := range []string{"ada", "vera"} {
		for _, group := range []string{"it", "staff"} {
			d.provider.SetAccount(name, oidctest.Claims{"groups": group})
			require.ErrorContains(d, errOf(d.link(d.key(name), name)), "deactivated")
		}
		require.NoError(d, d.reinstate(name+"@Corp.example"))
		require.Equal(d, "owner", d.join(name, "it"))
		require.NoError(d, d.enter(d.key(name)))
	}
}

func reportsLockedOutOwners(d *declaredCompany) {
	findings := func() string {
		status, err := api.GetStatus.Call(d.Context(), d.c.Operator(d), api.StatusQuery{Diagnose: true})
		require.NoError(d, err)
		return string(status)
	}
	remedy := "apiary community reinstate " + d.host
	d.apply("created")
	d.join("ada", "it")
	d.provisionInactive(d.key("ada"), "vera")
	require.NotContains(d, findings(), remedy)
	d.provisionInactive(d.key("ada"), "ada")
	require.Contains(d, findings(), remedy)
	require.NoError(d, d.reinstate("ada@corp.example"))
	require.Equal(d, "owner", d.join("ada", "it"))
}

// Mal is an owner who is about to leave, and tries to keep the next owners out.
func refusesOwnerWithoutKey(d *declaredCompany) {
	d.apply("created")
	d.join("mal", "it")
	d.owner = d.key("mal")
	d.join("vera", "staff")
	d.replaceKey(d.key("vera").PubKey(), d.key("a key of Mal's"))

	d.join("ada", "staff")
	mustCommand(d.T, d.dial("mal"), nostr.KindBan, pTag(user(d.T, "ada")))
	successor := d.key("another key of Mal's")
	code, err := recovery.New(successor, d.host, time.Now())
	require.NoError(d, err)
	unlink := sdk.Transfer{
		PubKey: d.key("ada").PubKey(), Successor: successor.PubKey(), RecoveryCode: code, Mode: api.TransferUnlink,
	}
	require.NoError(d, errOf(d.as(d.owner).Publish(d.Context(), unlink.Event())))

	for _, name := range []string{"vera", "ada"} {
		fresh := d.key(name + "'s next key")
		d.provider.SetAccount(name, oidctest.Claims{"groups": "it"})
		require.ErrorContains(d, errOf(d.link(fresh, name)), "another key", "a fresh key would escape a ban")
		require.NoError(d, d.reinstate(name))
		require.Equal(d, "owner", d.mustLink(fresh, name).Role)
		require.NoError(d, d.reinstate(name))
		require.ErrorContains(d, errOf(d.link(d.key("a third key"), name)), "another key", "she has used this one")
	}
}

func leavesOwnersANetwork(d *declaredCompany) {
	d.apply("created")
	d.join("mal", "it")
	for network, want := range map[string]int{
		"128.0.0.0/1": http.StatusForbidden, "2000::/3": http.StatusForbidden, "203.0.113.0/24": http.StatusOK,
	} {
		status, body := e2e.Manage(d.T, d.c.Gateway(0), d.host, user(d.T, "mal"), "blockip", `["`+network+`"]`)
		require.Equal(d, want, status, body)
	}
}
