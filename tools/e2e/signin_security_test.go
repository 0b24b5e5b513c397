package e2e_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/testkit/oidctest"
)

func rejectsForgedTokens(co *company) {
	other := newCompany(co.T, co.c).provider
	var earlier string
	co.provider.Forge(func(claims oidctest.Claims) string {
		earlier = co.provider.Sign(claims)
		return earlier
	})
	co.signIn("victim")
	with := func(name string, value any) func(oidctest.Claims) string {
		return func(claims oidctest.Claims) string {
			claims[name] = value
			return co.provider.Sign(claims)
		}
	}
	const wrongIssuer = `its issuer is "http://127.0.0.1`
	for name, tt := range map[string]struct {
		forge func(oidctest.Claims) string
		want  string
	}{
		"wrong issuer":           {with("iss", other.URL), wrongIssuer},
		"wrong audience":         {with("aud", "another client"), "its audience"},
		"wrong authorized party": {with("azp", "another client"), "issued to another client"},
		"wrong nonce":            {with("nonce", "another"), "belongs to another sign-in"},
		"no nonce":               {with("nonce", nil), "belongs to another sign-in"},
		"no subject":             {with("sub", ""), "has no subject"},
		"expired":                {with("exp", time.Now().Add(-time.Hour).Unix()), "has expired"},
		"algorithm none":         {oidctest.Unsigned, `its algorithm is "none" instead of EdDSA`},
		"missing":                {func(oidctest.Claims) string { return "" }, "is missing"},
		"replayed":               {func(oidctest.Claims) string { return earlier }, "belongs to another sign-in"},
		"another signer":         {other.Sign, "its signature matches none"},
		"another community's provider": {func(claims oidctest.Claims) string {
			claims["iss"] = other.URL
			return other.Sign(claims)
		}, wrongIssuer},
	} {
		co.provider.Forge(tt.forge)
		_, err := co.trySignIn("victim")
		require.ErrorContains(co, err, tt.want, name)
	}
}

func bindsSignInToItsClient(co *company) {
	const elsewhere = "was started elsewhere"
	victim, attacker := co.key("victim"), co.key("attacker")

	// Login CSRF: the victim's client is given the answer to the attacker's sign-in.
	attackers := co.begin(attacker, true, "attacker")
	_, err := co.finish(victim, attackers)
	require.ErrorContains(co, err, elsewhere)

	// A stolen answer is useless with either state.
	started := co.start(victim, api.SignInStart{})
	answer := func() api.SignInFinish {
		code := co.provider.Approve(co, started.URL, "victim").Query().Get("code")
		return api.SignInFinish{Code: code, State: started.State}
	}
	_, err = co.finish(attacker, answer())
	require.ErrorContains(co, err, elsewhere)
	_, err = co.finish(attacker, api.SignInFinish{Code: answer().Code, State: attackers.State})
	require.ErrorContains(co, err, "invalid_grant")

	// Another community refuses it, even with the same provider.
	other := newCompany(co.T, co.c)
	other.provider = co.provider
	other.configure(func(*api.Provider) {})
	_, err = other.finish(victim, answer())
	require.ErrorContains(co, err, elsewhere)

	// A state works once, even if the provider issues a second valid token for it.
	_, err = co.finish(victim, answer())
	require.NoError(co, err)
	_, err = co.finish(victim, answer())
	require.ErrorContains(co, err, "already been used")
}

func redirectsOnlyToClients(co *company) {
	location := func(query string) string {
		r := httptest.NewRequestWithContext(co.Context(), http.MethodGet,
			"http"+strings.TrimPrefix(co.c.Gateway(0), "ws")+api.SignInCallback.Path()+"?"+query, nil)
		r.Host = co.host
		r.RequestURI = ""
		resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
		require.NoError(co, err)
		defer resp.Body.Close()
		return resp.Header.Get("Location")
	}
	require.Equal(co, "../../#/sign-in?code=c&state=8000.s",
		location("code=c&state=8000.s&redirect_uri=https://evil.example&host=evil.example"))
	redirected := map[string]string{"redirect_uri": "//evil.example"}
	err := co.call(co.owner, http.MethodPost, api.StartSignIn.Route.Path(), redirected, nil)
	require.ErrorContains(co, err, "unknown field")
}

func letsOnlyOwnersConfigure(co *company) {
	co.configure(func(p *api.Provider) { p.AdminGroups = []string{"it"} })
	co.provider.SetAccount("admin", oidctest.Claims{"groups": "it"})
	admin := co.signIn("admin")
	var saved api.Provider
	require.NoError(co, co.call(admin, http.MethodGet, api.GetProvider.Route.Path(), nil, &saved))
	require.Empty(co, saved.ClientSecret)
	require.Equal(co, co.owner.PubKey(), saved.ExemptKey)
	require.ErrorContains(co, co.call(admin, http.MethodPut, api.GetProvider.Route.Path(), saved, nil), "only an owner")
	require.ErrorContains(co, co.call(admin, http.MethodDelete, api.GetProvider.Route.Path(), nil, nil), "only an owner")

	// The operator has allowed only 127.0.0.1. Package safehttp tests the other ranges, on a fake network.
	const internal = "internal address"
	for issuer, want := range map[string]string{
		"http://127.0.0.2:1": internal, "https://127.0.0.2:1": internal, "https://[::1]:1": internal,
		"http://provider.example": "must use https", "javascript:alert(1)": "must use https",
		co.provider.URL + "/": "names another issuer", oidctest.New(co).URL: "client_secret is required",
	} {
		changed := saved
		changed.Issuer = issuer
		require.ErrorContains(co, co.call(co.owner, http.MethodPut, api.GetProvider.Route.Path(), changed, nil), want, issuer)
	}
	saved.ExemptKey = admin.PubKey()
	require.ErrorContains(co, co.call(co.owner, http.MethodPut, api.GetProvider.Route.Path(), saved, nil),
		"exempt_key must be")
}

func confirmIssuer(p *api.Provider) { p.ConfirmIssuer = p.Issuer }

// The owner connects a provider of their own, in which they can sign in as anyone.
func keepsKeysFromNewIssuer(co *company) {
	victim, mover := co.signIn("victim"), co.signIn("mover")
	honest := co.provider
	prepared := co.begin(co.key("thief"), false, "victim") // stands for a code that the new provider intercepts

	co.provider = oidctest.New(co)
	requireRefusal(co.T, co.save(func(*api.Provider) {}), http.StatusConflict, errcode.AccountsStranded)
	co.configure(confirmIssuer)
	require.ErrorContains(co, co.enter(victim), lapsedMessage)
	require.NotEqual(co, victim.PubKey(), co.signIn("victim").PubKey())

	// People can bring their keys along, but not into the new issuer's escrow.
	require.False(co, co.mustLink(mover, "mover").Escrowed)
	require.NoError(co, co.enter(mover))
	_, err := co.trySignIn("mover")
	require.ErrorContains(co, err, "a key that you hold")

	co.provider = honest
	co.configure(confirmIssuer)
	_, err = co.finish(co.key("thief"), prepared)
	require.ErrorContains(co, err, "was started elsewhere")
	require.Equal(co, victim.PubKey(), co.signIn("victim").PubKey())
}
