package e2e_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/auth"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/modelcontextprotocol/go-sdk/oauthex"
	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

const assistantCallback = "https://assistant.example/callback"

// oauthClient is an assistant that makes its own OAuth requests to a community.
type oauthClient struct {
	relay *sdk.Client
	id    string
}

func registerAssistant(t *testing.T, anonymous *sdk.Client) oauthClient {
	t.Helper()
	client, err := oauthex.RegisterClient(t.Context(), anonymous.HTTP().URL(api.RegisterClient.Path()),
		&oauthex.ClientRegistrationMetadata{ClientName: "Helper", RedirectURIs: []string{assistantCallback}},
		anonymous.HTTP().Unauthenticated())
	require.NoError(t, err)
	return oauthClient{anonymous, client.ClientID}
}

// request returns an authorization request whose PKCE verifier is "verifier".
func (c oauthClient) request() url.Values {
	sum := sha256.Sum256([]byte("verifier"))
	return url.Values{
		"client_id": {c.id}, "redirect_uri": {assistantCallback}, "response_type": {"code"},
		"code_challenge_method": {"S256"}, "code_challenge": {base64.RawURLEncoding.EncodeToString(sum[:])},
	}
}

// post sends a form with pairs of names and values, and returns the tokens or the OAuth error.
func (c oauthClient) post(t *testing.T, route *api.Route, pairs ...string) (grant api.OAuthGrant, refusal string) {
	t.Helper()
	form := url.Values{"client_id": {c.id}, "redirect_uri": {assistantCallback}, "code_verifier": {"verifier"}}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	resp, err := c.relay.HTTP().Do(t.Context(), http.MethodPost, route.Path(),
		http.Header{"Content-Type": {route.Consumes}}, []byte(form.Encode()))
	require.NoError(t, err)
	var body struct {
		api.OAuthGrant
		Error string `json:"error"`
	}
	require.NoError(t, json.Unmarshal(resp.Body, &body))
	return body.OAuthGrant, body.Error
}

// grant returns tokens for person.
func (c oauthClient) grant(t *testing.T, person *sdk.Client, grant api.Grant) api.OAuthGrant {
	t.Helper()
	code := consent(t, person, c.request().Encode(), grant).Get("code")
	tokens, refusal := c.post(t, api.OAuthToken, "grant_type", "authorization_code", "code", code)
	require.Empty(t, refusal)
	return tokens
}

// consent approves a request as the web app does, and returns the parameters of the redirect.
func consent(t *testing.T, person *sdk.Client, request string, grant api.Grant) url.Values {
	t.Helper()
	result, err := api.GiveConsent.Call(t.Context(), person,
		api.Consent{ConsentQuery: api.ConsentQuery{Request: request}, Grant: grant})
	require.NoError(t, err)
	query, ok := strings.CutPrefix(result.URL, assistantCallback+"?")
	require.True(t, ok, result.URL)
	params, err := url.ParseQuery(query)
	require.NoError(t, err)
	return params
}

// tokenSource adapts a function to oauth2.TokenSource.
type tokenSource func() (*oauth2.Token, error)

func (s tokenSource) Token() (*oauth2.Token, error) { return s() }

func testOfficialOAuthClient(t *testing.T, o *office) {
	t.Helper()
	anonymous := o.connect(t, sdk.Config{})
	web := anonymous.HTTP()
	var latest *oauth2.Token
	var clientID string
	expired := false
	handler, err := auth.NewAuthorizationCodeHandler(&auth.AuthorizationCodeHandlerConfig{
		Client: web.Unauthenticated(),
		DynamicClientRegistrationConfig: &auth.DynamicClientRegistrationConfig{
			Metadata: &oauthex.ClientRegistrationMetadata{ClientName: "Helper", RedirectURIs: []string{assistantCallback}},
		},
		AuthorizationCodeFetcher: func(ctx context.Context, args *auth.AuthorizationArgs) (*auth.AuthorizationResult, error) {
			resp, err := web.Do(ctx, http.MethodGet, strings.TrimPrefix(args.URL, web.URL("")), nil, nil)
			require.NoError(t, err)
			request := strings.TrimPrefix(resp.Header.Get("Location"), "../#/authorize/")
			prompt, err := api.CheckConsent.Call(ctx, o.alice, api.ConsentQuery{Request: request})
			require.NoError(t, err)
			require.Equal(t, "assistant.example", prompt.Destination)
			answer := consent(t, o.alice, request, api.Grant{Scopes: prompt.Scopes, Channels: []string{o.general}})
			return &auth.AuthorizationResult{Code: answer.Get("code"), State: answer.Get("state"), Iss: answer.Get("iss")}, nil
		},
		NewTokenSource: func(ctx context.Context, cfg *oauth2.Config, first *oauth2.Token) (oauth2.TokenSource, error) {
			latest = first
			clientID = cfg.ClientID
			return tokenSource(func() (_ *oauth2.Token, err error) {
				if expired {
					expired = false
					latest, err = cfg.TokenSource(ctx, &oauth2.Token{RefreshToken: latest.RefreshToken}).Token()
				}
				return latest, err
			}), nil
		},
	})
	require.NoError(t, err)
	tools := connectMCP(t, &mcp.StreamableClientTransport{
		Endpoint: web.URL("/mcp"), HTTPClient: web.Unauthenticated(), OAuthHandler: handler, DisableStandaloneSSE: true,
	})

	id := shortEventID.FindString(tools.call(t, "send_message", "channel", "general", "text", "On my way"))
	require.Regexp(t, id+` \S+ \[assistant\] Alice: On my way`, tools.call(t, "read_channel", "channel", "general"))
	hidden := mustPost(t, o.bob, sdk.NewMessage(o.private, "layoffs")).ID.String()
	require.Contains(t, tools.fail(t, "read_channel", "channel", o.private), "no channel")
	tools.fail(t, "read_message", "message_id", hidden)
	tools.fail(t, "read_thread", "message_id", hidden[:8])
	require.Contains(t, tools.fail(t, "edit_message", "message_id", id, "text", "x"), "assistant")
	sent := tools.call(t, "send_file", "message_id", id, "name", "eta.txt", "content", "ten minutes")
	link := tools.call(t, "read_message", "message_id", shortEventID.FindString(sent))
	bobs, err := api.CreateToken.Call(t.Context(), o.bob,
		api.TokenRequest{Name: "reader", Grant: api.Grant{Scopes: api.AssistantScopes()}})
	require.NoError(t, err)
	require.Equal(t, "ten minutes", o.bridge(t, bobs.Secret).call(t, "read_file", "file", link))

	first := latest.AccessToken
	expired = true
	tools.call(t, "list_channels")
	require.NotEqual(t, first, latest.AccessToken)
	require.True(t, o.works(t, latest.AccessToken))

	metadata, err := auth.GetAuthServerMetadata(t.Context(), web.URL(""), web.Unauthenticated())
	require.NoError(t, err)
	require.Equal(t, web.URL(api.RevokeGrant.Path()), metadata.RevocationEndpoint)
	client := oauthClient{anonymous, clientID}
	client.post(t, api.RevokeGrant, "token", latest.RefreshToken)
	require.False(t, o.works(t, latest.AccessToken))
	_, refusal := client.post(t, api.OAuthToken, "grant_type", "refresh_token", "refresh_token", latest.RefreshToken)
	require.Equal(t, "invalid_grant", refusal)
}

// works reports whether the relay accepts a token.
func (o *office) works(t *testing.T, token string) bool {
	t.Helper()
	_, err := api.ListChannels.Call(t.Context(), o.connect(t, sdk.Config{Token: token}), api.ChannelQuery{})
	if err != nil {
		require.ErrorContains(t, err, "expired or revoked")
	}
	return err == nil
}

func testOAuthTheft(t *testing.T, o *office) {
	t.Helper()
	client := registerAssistant(t, o.connect(t, sdk.Config{}))
	read := api.Grant{Scopes: []string{api.ScopeMessagesRead}}
	for name, value := range map[string]string{
		"redirect_uri": "https://thief.example/", "code_challenge_method": "plain", "response_type": "token",
		"resource": "https://other.example/mcp", "client_id": "x", "scope": api.ScopeFilesRead,
	} {
		request := client.request()
		request.Set(name, value)
		_, err := api.GiveConsent.Call(t.Context(), o.alice,
			api.Consent{ConsentQuery: api.ConsentQuery{Request: request.Encode()}, Grant: read})
		require.ErrorIs(t, err, sdk.ErrInvalid, name)
	}

	code := consent(t, o.alice, client.request().Encode(), read).Get("code")
	require.False(t, o.works(t, code))
	redeem := func(pairs ...string) (api.OAuthGrant, string) {
		return client.post(t, api.OAuthToken, append([]string{"grant_type", "authorization_code", "code", code}, pairs...)...)
	}
	refresh := func(token string) (api.OAuthGrant, string) {
		return client.post(t, api.OAuthToken, "grant_type", "refresh_token", "refresh_token", token)
	}
	refused := func(_ api.OAuthGrant, refusal string) { require.Equal(t, "invalid_grant", refusal) }
	for _, name := range []string{"code_verifier", "redirect_uri", "client_id"} {
		refused(redeem(name, "other"))
	}
	refused(refresh(code))
	_, refusal := redeem("resource", "https://other.example/mcp")
	require.Equal(t, "invalid_target", refusal)
	_, refusal = redeem("grant_type", "password")
	require.Equal(t, "unsupported_grant_type", refusal)
	first, _ := redeem()
	require.True(t, o.works(t, first.AccessToken))
	require.False(t, o.works(t, first.RefreshToken))
	refused(redeem())

	_, err := o.c.DB().Exec(t.Context(),
		`UPDATE ingest.credentials SET access_until = now() WHERE secret_hash = sha256($1)`, []byte(first.AccessToken))
	require.NoError(t, err)
	require.False(t, o.works(t, first.AccessToken), "expired")
	second, _ := refresh(first.RefreshToken)
	id, _, _ := strings.Cut(second.AccessToken, ".")
	refused(refresh(id + ".GUESS.GUESS"))
	require.True(t, o.works(t, second.AccessToken), "the public ID must not be enough to revoke a grant")
	require.False(t, o.works(t, first.AccessToken), "a refresh revives no access token")
	latest, _ := refresh(first.RefreshToken)
	_, err = o.c.DB().Exec(t.Context(), `UPDATE ingest.credentials
		SET earlier_secrets = (SELECT jsonb_object_agg(key, now()) FROM jsonb_each(earlier_secrets))
		WHERE secret_hash = sha256($1)`, []byte(latest.AccessToken))
	require.NoError(t, err)
	require.False(t, o.works(t, second.AccessToken), "an earlier access token expires too")

	session, err := api.StartSession.Call(t.Context(), o.alice, api.SessionRequest{Name: "stolen"})
	require.NoError(t, err)
	third := client.grant(t, o.connect(t, sdk.Config{Token: session.Secret}), read)
	require.NoError(t, errOf(api.RevokeToken.Call(t.Context(), o.alice, api.TokenRef{ID: session.ID})))
	refused(refresh(third.RefreshToken))
}

// An MCP client refreshes once for each of its concurrent calls, and its windows share stored tokens.
func testSharedRefreshToken(t *testing.T, o *office) {
	t.Helper()
	client := registerAssistant(t, o.connect(t, sdk.Config{}))
	first := client.grant(t, o.alice, api.Grant{Scopes: api.AssistantScopes()})
	grants := make([]api.OAuthGrant, 4)
	refresh := func(i int) {
		grants[i], _ = client.post(t, api.OAuthToken, "grant_type", "refresh_token", "refresh_token", first.RefreshToken)
	}
	var calls sync.WaitGroup
	for i := range 3 {
		calls.Go(func() { refresh(i) })
	}
	calls.Wait()
	refresh(3)
	for _, grant := range grants {
		require.NotEmpty(t, grant.AccessToken)
		require.True(t, o.works(t, grant.AccessToken))
	}
	client.post(t, api.RevokeGrant, "token", first.AccessToken)
	for _, grant := range grants {
		require.False(t, o.works(t, grant.AccessToken), "any access token revokes the whole grant")
	}
}

func testBasicClientID(t *testing.T, o *office) {
	t.Helper()
	client := registerAssistant(t, o.connect(t, sdk.Config{}))
	web := client.relay.HTTP()
	ctx := context.WithValue(t.Context(), oauth2.HTTPClient, web.Unauthenticated())
	for _, secret := range []string{"", "undefined"} {
		cfg := oauth2.Config{
			ClientID: client.id, ClientSecret: secret, RedirectURL: assistantCallback,
			Endpoint: oauth2.Endpoint{TokenURL: web.URL(api.OAuthToken.Path()), AuthStyle: oauth2.AuthStyleInHeader},
		}
		code := consent(t, o.alice, client.request().Encode(), api.Grant{Scopes: api.AssistantScopes()}).Get("code")
		token, err := cfg.Exchange(ctx, code, oauth2.VerifierOption("verifier"))
		require.NoError(t, err)
		token, err = cfg.TokenSource(ctx, &oauth2.Token{RefreshToken: token.RefreshToken}).Token()
		require.NoError(t, err)
		require.True(t, o.works(t, token.AccessToken))
	}
}

func testAssistantMark(t *testing.T, o *office) {
	t.Helper()
	token := o.token(t, api.Grant{Scopes: api.AssistantScopes()})
	script := o.connect(t, sdk.Config{Token: token, Issuer: o.alice.PubKey()})
	posted, err := api.PostMessage.Call(t.Context(), script, api.MessageRequest{Channel: "general", Text: "Deployed"})
	require.NoError(t, err)
	message, err := o.bob.Message(t.Context(), posted.ID)
	require.NoError(t, err)
	require.Equal(t, o.alice.PubKey(), message.Author)
	require.Equal(t, "script", message.Assistant)
	_, err = api.PostMessage.Call(t.Context(), script,
		api.MessageRequest{Channel: "private", Text: "x", ReplyTo: posted.ID})
	require.ErrorContains(t, err, "is not in the channel")

	// The relay's signature would make any of these believable.
	for _, name := range []string{kind.AssistantTag, kind.NoticeTag, kind.WebhookTag, kind.WorkflowTag, kind.PromptTag} {
		event := sdk.NewMessage(o.general, "x")
		event.Tags = append(event.Tags, nostr.Tag{name, "x", o.bob.PubKey().String()})
		require.ErrorIs(t, errOf(script.Publish(t.Context(), event)), sdk.ErrDenied, name)
	}
	forged := sdk.NewMessage(o.general, "x")
	forged.Tags = append(forged.Tags, nostr.Tag{kind.AssistantTag, "x", o.alice.PubKey().String()})
	require.ErrorIs(t, errOf(o.bob.Publish(t.Context(), forged)), sdk.ErrDenied)
}

func signsForAssistant(co *company) {
	person := co.session("ann", "")
	channel := mustPost(co.T, person.Client, sdk.CreateChannel(sdk.ChannelOptions{Name: "plans"})).Channel
	grant := registerAssistant(co.T, co.with(nostr.PubKey{}, "")).
		grant(co.T, person.Client, api.Grant{Scopes: api.AssistantScopes()})
	assistant := co.with(grant.PubKey, grant.AccessToken)
	posted, err := person.Event(co.Context(), mustPost(co.T, assistant, sdk.NewMessage(channel, "Done")).ID)
	require.NoError(co, err)
	require.Equal(co, person.PubKey(), posted.PubKey)
	require.Equal(co, "Helper", kind.BylineOf(posted.Event).Name)
	require.ErrorIs(co, errOf(assistant.EditMessage(co.Context(), posted.Event, "x")), sdk.ErrDenied)
	require.ErrorIs(co, errOf(assistant.Publish(co.Context(), note("as the person"))), sdk.ErrDenied)
}
