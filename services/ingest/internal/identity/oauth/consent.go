package oauth

import (
	"context"
	"crypto/rand"
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// codeTTL is how long a client has to redeem an authorization code.
const codeTTL = 5 * time.Minute

type codeArgs struct {
	Community tenant.ID
	ID        string
	Proof     []byte
	TTL       time.Duration
}

// sqlAwaitCode lets only its authorization code redeem a new grant.
var sqlAwaitCode = stmt.Exec[codeArgs](`
UPDATE ingest.credentials SET access_until = now(), renewal_hash = @proof, expires_at = now() + @ttl::interval
WHERE community_id = @community AND id = @id`)

// s256Challenge is the form of a SHA-256 hash in Base64 (RFC 7636).
var s256Challenge = regexp.MustCompile(`^[\w-]{43}$`)

// authorization is a valid authorization request (RFC 6749, section 4.1.1).
type authorization struct {
	params   url.Values
	name     string
	redirect *url.URL
	scopes   []string
}

func parseAuthorization(c httpapi.Caller, query string) (a authorization, err error) {
	defer func() {
		if err != nil {
			err = fault.New(fault.Invalid, "the assistant's request is not valid: "+err.Error())
		}
	}()
	if a.params, err = url.ParseQuery(query); err != nil {
		return a, errors.New("it is not a query string")
	}
	client, err := decodeClient(a.params.Get("client_id"))
	if err != nil {
		return a, err
	}
	a.name = client.Name
	if a.redirect, err = redirectOf(client, a.params.Get("redirect_uri")); err != nil {
		return a, err
	}
	switch {
	case a.params.Get("response_type") != "code":
		return a, errors.New("response_type must be code")
	case a.params.Get("code_challenge_method") != "S256" || !s256Challenge.MatchString(a.params.Get("code_challenge")):
		return a, errors.New("it must use PKCE with S256")
	}
	// Clients add scopes such as offline_access, which mean nothing here.
	asked := strings.Fields(a.params.Get("scope"))
	a.scopes = slices.DeleteFunc(api.AssistantScopes(), func(s string) bool { return !slices.Contains(asked, s) })
	if len(a.scopes) == 0 {
		a.scopes = api.AssistantScopes()
	}
	return a, checkResource(c, a.params)
}

// checkResource rejects a request for another server's token (RFC 8707), which the client would send there.
func checkResource(c httpapi.Caller, params url.Values) error {
	for _, resource := range params["resource"] {
		u, err := url.Parse(resource)
		if err != nil {
			return errResource
		}
		host, err := tenant.NormalizeHost(u.Host)
		path := strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), api.CallMCP.Path())
		if err != nil || host != c.Host || path != c.PathPrefix {
			return errResource
		}
	}
	return nil
}

// answer returns the redirect URI with one parameter of the response, the state and the issuer.
func (a *authorization) answer(c httpapi.Caller, name, value string) string {
	u := *a.redirect
	query := u.Query()
	query.Set(name, value)
	query.Set("iss", c.BaseURL())
	if a.params.Has("state") {
		query.Set("state", a.params.Get("state"))
	}
	u.RawQuery = query.Encode()
	return u.String()
}

func checkConsent(_ context.Context, c httpapi.Caller, in api.ConsentQuery) (out api.ConsentPrompt, err error) {
	a, err := parseAuthorization(c, in.Request)
	if err != nil {
		return out, err
	}
	out = api.ConsentPrompt{
		Name: a.name, RedirectURI: a.redirect.String(), Scopes: a.scopes, DenyURL: a.answer(c, "error", "access_denied"),
	}
	if a.redirect.Scheme == "https" {
		out.Destination = a.redirect.Host
	}
	return out, nil
}

func (s *Server) giveConsent(ctx context.Context, c httpapi.Caller, in api.Consent) (out api.ConsentResult, err error) {
	a, err := parseAuthorization(c, in.Request)
	if err != nil {
		return out, err
	}
	request := api.TokenRequest{Name: a.name, Grant: in.Grant}
	if err := request.Validate(); err != nil {
		return out, fault.New(fault.Invalid, err.Error())
	}
	if slices.ContainsFunc(in.Scopes, func(s string) bool { return !slices.Contains(a.scopes, s) }) {
		return out, fault.New(fault.Invalid, "scopes must be among those that the assistant asks for")
	}
	asked := api.Token{Kind: api.AssistantCredential, Name: a.name, Host: a.host(), Grant: in.Grant, Parent: c.Session}
	err = s.Credentials.Modify(ctx, c, func(tx *txn.Tx) error {
		maxTTL, err := credential.MaxTokenTTL(ctx, tx.Reader)
		if err != nil {
			return err
		}
		// Nobody learns the grant's first secret, so it is useless until the code is redeemed.
		grant, err := credential.Issue(ctx, tx, asked, min(api.GrantTTL, maxTTL))
		if err != nil {
			return err
		}
		code := credential.GrantSecret(grant.ID, rand.Text())
		out.URL = a.answer(c, "code", code)
		proof := renewalHash(a.params.Get("client_id"), code, a.params.Get("redirect_uri"), a.params.Get("code_challenge"))
		return tx.Run(ctx, "store code",
			sqlAwaitCode(codeArgs{Community: tx.Community, ID: grant.ID, Proof: proof, TTL: codeTTL}))
	})
	return out, err
}

// host returns api.Token.Host. An app can put any host after its scheme, so only the scheme identifies it.
func (a *authorization) host() string {
	if isApp(a.redirect) {
		return a.redirect.Scheme + "://"
	}
	return a.redirect.Hostname()
}
