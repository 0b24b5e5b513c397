package e2e_test

import (
	"net/http"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/testkit/nostrtest"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
	"github.com/apiary-relay/apiary/tools/e2e"
)

func (co *company) people() []api.Person {
	var page api.People
	require.NoError(co, co.call(co.owner, http.MethodGet, api.ListPeople.Route.Path(), nil, &page))
	return page.People
}

func (co *company) dial(name string) *e2e.Client {
	return e2e.DialHost(co, co.c.Gateway(0), co.host, user(co.T, name))
}

func keepsOneKeyPerAccount(co *company) {
	address := oidctest.Claims{"name": "Ada", "email": "Ada@example.com", "email_verified": true}
	co.provider.SetAccount("ada", address)
	key := co.signIn("ada")
	require.NoError(co, co.enter(key))
	require.Equal(co, key.Hex(), co.signIn("ada").Hex())
	person := co.people()[0]
	require.Equal(co, []any{"Ada", "ada@example.com", true, true},
		[]any{person.Name, person.Email, person.Escrowed, person.Renews})

	co.provider.SetAccount("namesake", address)
	require.NotEqual(co, key.PubKey(), co.signIn("namesake").PubKey(), "an address does not identify a person")
	co.provider.SetAccount("ada", oidctest.Claims{"email": "boss@example.com", "email_verified": false})
	co.signIn("ada")
	require.Zero(co, co.count(`SELECT FROM ingest.people WHERE community_id = @community AND verified_email ~ 'boss'`))
}

func linksSelfHeldKeys(co *company) {
	own, escrowed := co.key("own"), co.signIn("bob")
	require.False(co, co.mustLink(own, "ada").Escrowed)
	require.NoError(co, co.enter(own))
	for _, tt := range []struct {
		key           *nostr.SecretKey
		subject, want string
	}{
		{own, "carol", "belongs to another account"},
		{co.key("second"), "ada", "already has another key"},
		{co.key("second"), "bob", "already has another key"},
		{co.owner, "carol", "emergency key"},
	} {
		_, err := co.link(tt.key, tt.subject)
		require.ErrorContains(co, err, tt.want)
	}

	// Signing in without the key must not give access to whoever holds it.
	co.expire()
	_, err := co.trySignIn("ada")
	require.ErrorContains(co, err, "a key that you hold")
	require.ErrorContains(co, co.enter(own), lapsedMessage)

	co.configure(func(p *api.Provider) { p.ForbidEscrow = true })
	_, err = api.StartSignIn.Call(co.Context(), co.as(own), api.SignInStart{})
	require.ErrorContains(co, err, "does not keep keys")
	require.False(co, co.mustLink(escrowed, "bob").Escrowed)
	require.Zero(co, co.count(`SELECT FROM ingest.people WHERE community_id = @community AND escrowed_key IS NOT NULL`))
}

func followsGroups(co *company) {
	co.configure(func(p *api.Provider) {
		p.GroupsClaim = "realm.roles"
		p.AdminGroups = []string{"it"}
		p.MemberGroups = []string{"staff"}
		p.GuestGroups = []string{"partners"}
	})
	setGroups := func(groups ...string) {
		co.provider.SetAccount("ada", oidctest.Claims{"realm": oidctest.Claims{"roles": groups}})
	}
	key := co.key("ada")
	setGroups("other")
	_, err := co.link(key, "ada")
	require.ErrorContains(co, err, "not in a group")
	setGroups("partners")
	require.Equal(co, "guest", co.mustLink(key, "ada").Role)

	isAdmin := func() bool {
		return co.call(key, http.MethodGet, api.ListPeople.Route.Path(), nil, &api.People{}) == nil
	}
	setGroups("staff", "it")
	co.renew()
	co.await(isAdmin)
	setGroups("staff")
	co.renew()
	co.await(func() bool { return !isAdmin() })
	require.NoError(co, co.enter(key))
	setGroups()
	co.renew()
	co.await(func() bool { return co.enter(key) != nil })
	require.ErrorContains(co, co.enter(key), lapsedMessage)

	setGroups("staff")
	co.dial("owner").MustPublish(nostrtest.Kind(nostr.KindBan), pTag(user(co.T, "ada")))
	_, err = co.link(key, "ada")
	require.ErrorContains(co, err, "you are banned")
}

func requiresSignIn(co *company) {
	co.c.PutMember(co, co.host, user(co.T, "early"))
	socket := co.dial("early")
	e2e.DialAgent(co, co.c.Gateway(0), co.host, user(co.T, "agent"), user(co.T, "early"))
	co.c.PutMember(co, co.host, user(co.T, "agent"))

	co.configure(func(p *api.Provider) { p.Required = true })
	_, reason := socket.WaitClosed()
	require.Contains(co, reason, lapsedMessage)
	co.c.PutMember(co, co.host, user(co.T, "late"))
	for _, name := range []string{"early", "agent", "late"} {
		require.ErrorContains(co, co.enter(co.key(name)), lapsedMessage, name)
	}
	require.NoError(co, co.enter(co.owner))
	co.c.SetRole(co, co.host, user(co.T, "rescuer"), "owner")
	require.NoError(co, co.enter(co.key("rescuer")), "an operator can replace a lost emergency key")

	// A member who has not signed in yet is not banned.
	owner := co.dial("owner")
	late := pTag(user(co.T, "late"))
	owner.MustPublish(nostrtest.Kind(nostr.KindCreateChannel), nostrtest.Channel("c"), nostrtest.Tag("name", "c"))
	owner.MustPublish(nostrtest.Kind(nostr.KindPutUser), nostrtest.Channel("c"), late)
	owner.MustPublish(nostrtest.Kind(nostr.KindOpenConversation), late)
	owner.MustPublish(nostrtest.Kind(nostr.KindRelayChangeRole), late, nostrtest.Tag("role", "admin"))

	co.mustLink(co.key("early"), "early")
	require.NoError(co, co.enter(co.key("early")))
	require.NoError(co, co.enter(co.key("agent")))

	// Someone who leaves cannot keep a way in by cutting their agent loose first.
	early := co.dial("early")
	early.MustPublish(nostrtest.Kind(nostr.KindRevokeAgent), pTag(user(co.T, "agent")))
	co.c.AllowVanishing(co, co.host)
	early.MustPublish(nostrtest.Kind(nostr.KindVanish), nostrtest.Tag("relay", "ALL_RELAYS"))
	co.expire()
	co.configure(func(p *api.Provider) { p.Required = true })
	require.Error(co, co.enter(co.key("agent")))

	// Non-members of an open community would have no lease.
	_, err := api.UpdateCommunitySettings.Call(co.Context(), co.c.Operator(co), api.HostSettings{
		HostQuery: api.HostQuery{Host: co.host}, Settings: api.Settings{Access: new(api.AccessOpen)},
	})
	require.ErrorContains(co, err, "requires company sign-in")
	co.configure(func(*api.Provider) {})
	require.NoError(co, co.enter(co.key("late")))
	co.c.SetAccess(co, co.host, api.AccessOpen)
	settings := co.provider.Settings()
	settings.Required = true
	require.ErrorContains(co, co.call(co.owner, http.MethodPut, api.GetProvider.Route.Path(), settings, nil),
		"only a closed")
}

func endsAccessWhenRefused(co *company) {
	co.mustLink(co.key("ada"), "ada")
	colleague := co.signIn("bob")
	socket := co.dial("ada")
	agent := e2e.DialAgent(co, co.c.Gateway(0), co.host, user(co.T, "agent"), user(co.T, "ada"))

	// The provider replaces the refresh token each time.
	const short = `SELECT FROM ingest.leases WHERE community_id = @community AND until < now() + interval '2 hours'`
	for range 2 {
		co.count(`UPDATE ingest.leases SET until = now() + interval '1 hour' WHERE community_id = @community`)
		co.renew()
		co.await(func() bool { return co.count(short) == 0 })
	}

	co.provider.SetAccount("ada", nil)
	co.renew()
	for _, c := range []*e2e.Client{socket, agent} {
		_, reason := c.WaitClosed()
		require.Contains(co, reason, lapsedMessage)
	}
	require.NoError(co, co.enter(colleague))
	awaitAudit(co.T, co.c, co.host, user(co.T, "owner"),
		"provider.saved", "person.signed_in", "key.released.*"+colleague.PubKey().String(), `lease.ended.*"refused"`)

	co.provider.SetAccount("ada", oidctest.Claims{})
	co.mustLink(co.key("ada"), "ada")
	require.NoError(co, co.enter(co.key("agent")))
}

func outlastsOutage(co *company) {
	keys := []*nostr.SecretKey{nostrtest.Key("ada"), nostrtest.Key("bob")}
	co.mustLink(keys[0], "ada")
	co.mustLink(keys[1], "bob")
	people := co.people()
	require.Greater(co, time.Duration(people[0].AccessUntil-people[1].AccessUntil).Abs()*time.Second, 10*time.Minute,
		"leases must not end together")

	co.provider.Fail("invalid_client")
	co.renew()
	co.await(func() bool { return co.provider.Failures() == len(keys) })
	require.NoError(co, co.enter(keys[0]))
	co.expire()
	require.ErrorContains(co, co.enter(keys[0]), lapsedMessage)
	require.NoError(co, co.enter(co.owner))

	// An archived community may have moved, so its refresh tokens must not be used.
	co.count(`UPDATE ingest.communities SET archived_at = now() WHERE id = @community`)
	co.renew()
	co.renew() // gives the first round time to reach the provider
	require.Equal(co, len(keys), co.provider.Failures())
	co.count(`UPDATE ingest.communities SET archived_at = NULL WHERE id = @community`)

	co.provider.Fail("")
	co.renew()
	co.await(func() bool { return co.enter(keys[0]) == nil })
}

func obeysLogout(co *company) {
	key := co.signIn("ada")
	ada := oidctest.Claims{"sub": "ada"}
	for name, token := range map[string]string{
		"empty":            "",
		"another provider": oidctest.New(co).LogoutToken(ada),
		"another client":   co.provider.LogoutToken(oidctest.Claims{"sub": "ada", "aud": "other"}),
		"an ID token":      co.provider.LogoutToken(oidctest.Claims{"sub": "ada", "nonce": "n"}),
		"too old":          co.provider.LogoutToken(oidctest.Claims{"sub": "ada", "iat": 1}),
	} {
		require.Equal(co, http.StatusBadRequest, co.logOut(token), name)
	}
	require.Equal(co, http.StatusOK, co.logOut(co.provider.LogoutToken(oidctest.Claims{"sub": "unknown"})))
	require.NoError(co, co.enter(key))

	for _, claims := range []oidctest.Claims{ada, {"sid": "of ada"}} {
		token := co.provider.LogoutToken(claims)
		require.Equal(co, http.StatusOK, co.logOut(token))
		require.ErrorContains(co, co.enter(key), lapsedMessage)
		require.False(co, co.people()[0].Renews)
		co.signIn("ada")
		require.Equal(co, http.StatusBadRequest, co.logOut(token), "replayed")
		require.NoError(co, co.enter(key))
	}
}

func keepsFormerStaffOut(co *company) {
	current, former := co.signIn("current"), co.signIn("former")
	require.Equal(co, http.StatusOK, co.logOut(co.provider.LogoutToken(oidctest.Claims{"sub": "former"})))
	require.NoError(co, co.call(co.owner, http.MethodDelete, api.GetProvider.Route.Path(), nil, &struct{}{}))
	require.NoError(co, co.enter(current))
	require.ErrorContains(co, co.enter(former), "you are banned")

	co.configure(func(*api.Provider) {})
	require.Equal(co, current.PubKey(), co.signIn("current").PubKey())
}

// The owner names the claim that SCIM matches only after people have signed in.
func followsExternalIDs(co *company) {
	keys := map[string]*nostr.SecretKey{}
	for _, name := range []string{"ada", "bob"} {
		co.provider.SetAccount(name, oidctest.Claims{"oid": "id of " + name})
		keys[name] = co.signIn(name)
	}
	scim := func(name string) {
		user := map[string]any{
			"schemas":  []string{"urn:ietf:params:scim:schemas:core:2.0:User"},
			"userName": name, "externalId": "id of " + name, "active": false,
		}
		require.NoError(co, co.call(co.owner, http.MethodPost, "/scim/v2/Users", user, new(any)))
	}
	scim("ada")
	require.NoError(co, co.enter(keys["ada"]))

	co.configure(func(p *api.Provider) { p.ExternalIDClaim = "oid" })
	co.renew()
	co.await(func() bool { return co.enter(keys["ada"]) != nil })
	_, err := co.trySignIn("ada")
	require.ErrorContains(co, err, "deactivated")
	co.signIn("bob")
	scim("bob")
	require.ErrorContains(co, co.enter(keys["bob"]), "banned")
}
