package e2e_test

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
)

var signInRows = []row{
	routeRow(api.StartSession.Route.Pattern, "", `{"name":"matrix"}`, holdKey, ""),
	routeRow(api.RevokeTokens.Route.Pattern, "?issuer="+nostrtest.PubKey("nobody").String(), "", moderate, "").
		with("issuer"),
	routeRow(api.ListDelegations.Route.Pattern, "", "", enter, ""),
	{
		// TestDelegations checks whose delegations a member can keep.
		name: "ask to keep a delegation", covers: []string{api.KeepDelegation.Route.Pattern}, needs: enter,
		try: func(h *holder) bool {
			return h.sees("none of your sessions", http.MethodPut, "/api/delegations/token/0", "")
		},
	},
	loginRow(api.GetLogin.Route, ""),
	loginRow(api.ApproveLogin.Route, "{}"),
	loginRow(api.DenyLogin.Route, ""),
	routeRow(api.GetAccountLink.Route.Pattern, "", "", enter, ""),
	routeRow(api.GetSignInImpact.Route.Pattern, "", "", moderate, ""),
	routeRow("GET "+api.ListPeople.Route.Path(), "", "", moderate, ""),
	{
		name: "read the sign-in settings", covers: []string{"GET " + api.GetProvider.Route.Path()}, needs: moderate,
		try: func(h *holder) bool {
			response, ok := h.call(http.MethodGet, api.GetProvider.Route.Path(), "")
			return ok || strings.Contains(response, "has no company sign-in")
		},
	},
}

// loginRow returns the row for an operation on a device's pending login.
func loginRow(route *api.Route, body string) row {
	return row{name: route.Pattern, covers: []string{route.Pattern}, needs: enter, try: func(h *holder) bool {
		form := http.Header{"Content-Type": {api.AuthorizeDevice.Consumes}}
		response, ok := h.targetOwner().send(http.MethodPost, api.AuthorizeDevice.Path(), form,
			"name=matrix&recipient="+h.cfg.PubKey().String())
		require.True(h, ok, response)
		var pending api.DeviceAuthorization
		require.NoError(h, json.Unmarshal([]byte(response), &pending))
		return h.can(route.Method(), strings.Replace(route.Path(), "{code}", pending.UserCode, 1), body)
	}}
}

// revokeSession returns once the gateway has closed the session's sockets. It closes them together, so one
// more socket shows that.
func (s *scene) revokeSession() {
	cfg := client.Config{Key: nostrtest.Key(s.key("person")), Token: s.session.Secret}
	witness := s.newHolder(browser, s.target, cfg).dial()
	require.True(s, s.targetOwner().can(http.MethodDelete, "/api/tokens/"+s.session.ID, ""))
	witness.read(wire.LabelEOSE)
}

// leasePerson connects a provider, and links the person's key to an account.
func (s *scene) leasePerson() *company {
	co := connectProvider(s.T, s.c, s.host, nostrtest.Key(s.key("owner")))
	co.mustLink(nostrtest.Key(s.key("person")), "person")
	return co
}

// declare declares the scene's community, and signs the person in with claims. Other columns end that
// declaration at any time, which leaves the roles as they are.
func (s *scene) declare(claims oidctest.Claims, wantRole string) *declaredCompany {
	d := declareCompany(s.T, s.c, s.host)
	d.spec.SignIn.OwnerEmails = []string{"owner@corp.example"}
	d.apply("updated")
	d.provider.SetAccount("person", claims)
	require.Equal(s, wantRole, d.mustLink(d.key("person"), "person").Role)
	return d
}

func (s *scene) claimOwnersAddress() {
	s.declare(oidctest.Claims{"groups": "staff", "email": "owner@corp.example", "email_verified": false}, "admin")
}

func (s *scene) undeclareOwner() {
	d := s.declare(oidctest.Claims{"groups": "staff", "email": "owner@corp.example", "email_verified": true}, "owner")
	d.spec.SignIn.OwnerEmails = nil
	d.apply("updated")
}

func (s *scene) leaveOwnersGroup() {
	d := s.declare(oidctest.Claims{"groups": "it"}, "owner")
	require.Equal(s, "member", d.join("person", "staff"))
}

// expireLease returns once the gateway has the huddle's new roster, which ingest announces only after the commit
// that expire sees. A roster ejects all of the person's sockets together, so one more socket shows that.
func (s *scene) expireLease() {
	co := s.leasePerson()
	witness := s.newHolder(person, s.target, client.Config{Key: nostrtest.Key(s.key("person"))}).joinHuddle()
	require.NotNil(s, witness)
	co.expire()
	ctx := deadline(s.T)
	for {
		if _, err := witness.Next(ctx); err != nil {
			require.NoError(s, ctx.Err())
			return
		}
	}
}

func (s *scene) logOutOfOpenCommunity() {
	s.c.SetAccess(s, s.host, api.AccessOpen)
	co := s.leasePerson()
	require.Equal(s, http.StatusOK, co.logOut(co.provider.LogoutToken(oidctest.Claims{"sub": "person"})))
}
