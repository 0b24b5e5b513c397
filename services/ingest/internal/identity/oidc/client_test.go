package oidc

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
)

func TestClient_DistrustsTheProvidersAnswers(t *testing.T) {
	const png = "\x89PNG\r\n\x1a\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const document = `{"issuer":"BASE%s","authorization_endpoint":"BASE/auth","token_endpoint":"%s/token",
"jwks_uri":"BASE/keys","userinfo_endpoint":"BASE/user"}`
		body := map[string]string{
			"/.well-known/openid-configuration":       fmt.Sprintf(document, "", "BASE"),
			"/plain/.well-known/openid-configuration": fmt.Sprintf(document, "/plain", "http://id.example"),
			"/user":    `{"sub":"ann"}`,
			"/picture": png,
		}[r.URL.Path]
		_, _ = w.Write([]byte(strings.ReplaceAll(body, "BASE", "http://"+r.Host)))
	}))
	defer server.Close()
	ctx := t.Context()
	d, err := newDirectory([]string{"127.0.0.1"})
	require.NoError(t, err)
	_, err = d.discover(ctx, server.URL+"/plain")
	require.ErrorIs(t, err, errInsecure)
	c, err := d.client(ctx, account.Provider{Provider: api.Provider{Issuer: server.URL}}, "secret")
	require.NoError(t, err)

	gather := func(inToken, expected string) error {
		_, err := c.gather(ctx, &oauth2.Token{AccessToken: "token"}, claimSet{"sub": inToken}, expected)
		return err
	}
	require.NoError(t, gather("ann", "ann"))
	require.ErrorContains(t, gather("ben", "ann"), "it is about another account")
	require.ErrorContains(t, gather("ben", "ben"), "UserInfo is about another account")

	require.Equal(t, png, string(c.fetchPicture(ctx, server.URL+"/picture")))
	require.Nil(t, c.fetchPicture(ctx, server.URL+"/user"), "a picture's URL must not reveal an internal page")
}

func TestNormalize_BoundsTheSettings(t *testing.T) {
	for want, grow := range map[string]func(p *api.Provider, excess int){
		"a list can have": func(p *api.Provider, n int) { p.AdminGroups = slices.Repeat([]string{"a"}, maxListItems+n) },
		"must have 1 to":  func(p *api.Provider, n int) { p.ClientID = strings.Repeat("a", maxClaimBytes+n) },
		"client_secret":   func(p *api.Provider, n int) { p.ClientSecret = strings.Repeat("a", maxSecretBytes+n) },
	} {
		p := &api.Provider{Issuer: "https://id.example", ClientID: "apiary"}
		grow(p, 0)
		require.NoError(t, normalize(p), want)
		grow(p, 1)
		require.ErrorContains(t, normalize(p), want)
	}
}

func TestNormalize_RefusesMalformedSettings(t *testing.T) {
	for want, spoil := range map[string]func(*api.Provider){
		"issuer must not have": func(p *api.Provider) { p.Issuer += "?tenant=a" },
		"a scope must not":     func(p *api.Provider) { p.Scopes = []string{"two words"} },
		"a domain must be":     func(p *api.Provider) { p.Domains = []string{"*.corp.example"} },
	} {
		p := &api.Provider{Issuer: "https://id.example", ClientID: "apiary"}
		spoil(p)
		require.ErrorContains(t, normalize(p), want)
	}
}
