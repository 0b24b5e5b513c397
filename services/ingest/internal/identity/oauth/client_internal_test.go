package oauth

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

func TestRedirectOf_AllowsOnlySafeRegisteredURIs(t *testing.T) {
	for _, tt := range []struct {
		registered, asked string
		ok                bool
	}{
		{"https://a.example/cb?x=1", "", true},
		{"com.example.app:/cb", "", true},
		{"windsurf://oauth/callback", "", true},
		{"zed:/cb", "", true},
		{"javascript://a.example/%0Aalert(1)", "", false},
		{"file:///etc/passwd", "", false},
		{"blob:https://a.example/x", "", false},
		{"microsoft-edge:https://a.example/", "", false},
		{"x-safari-https://a.example/", "", false},
		{"googlechromes://a.example/", "", false},
		{"web+app://cb", "", false},
		{"cursor://editor/cb", "", true},
		{"http://127.0.0.1/cb", "http://127.0.0.1:8123/cb", true},
		{"http://127.0.0.1/cb", "http://127.0.0.1:8123/other", false},
		{"https://a.example/cb", "https://a.example:8443/cb", false},
		{"https://a.example/cb", "https://a.example/cb/../x", false},
		{"http://a.example/cb", "", false},
		{"https://a.example/cb#x", "", false},
		{"https://a.example@b.example/", "", false},
		{`https://b.example\.a.example/`, "", false},
		{"https://%D0%B0.example/", "", false},
		{"https:b.example", "", false},
		{"JavaScript:alert(1)//a.example", "", false},
		{"data:text/html,x", "", false},
		{"//a.example/cb", "", false},
	} {
		if tt.asked == "" {
			tt.asked = tt.registered
		}
		_, err := redirectOf(api.OAuthClient{RedirectURIs: []string{tt.registered}}, tt.asked)
		require.Equal(t, tt.ok, err == nil, "%+v: %v", tt, err)
	}
}

func FuzzParseAuthorization(f *testing.F) {
	f.Add("https://a.example/cb", "&state=1")
	f.Add("javascript:alert(1)", "&resource=https://b.example/mcp")
	f.Fuzz(func(t *testing.T, redirect, rest string) {
		client, err := json.Marshal(api.OAuthClient{Name: "x", RedirectURIs: []string{redirect}})
		require.NoError(t, err)
		caller := httpapi.Caller{Scheme: "https", Host: "chat.example"}
		a, err := parseAuthorization(caller, url.Values{
			"client_id": {base64.RawURLEncoding.EncodeToString(client)}, "redirect_uri": {redirect},
			"response_type": {"code"}, "code_challenge_method": {"S256"}, "code_challenge": {strings.Repeat("a", 43)},
		}.Encode()+rest)
		if err == nil {
			answer := a.answer(caller, "code", "x")
			require.Regexp(t, `^[a-z][a-z0-9+.-]*:`, answer)
			require.NotRegexp(t, `^(javascript|vbscript|data|blob|file):`, answer)
		}
	})
}

// The server has no database, so a request must be refused before it is stored.
func TestServer_LimitsWhatItStores(t *testing.T) {
	s := &Server{}
	caller := httpapi.Caller{Scheme: "https", Host: "chat.example"}
	_, err := s.authorizeDevice(t.Context(), caller, url.Values{"name": {strings.Repeat("a", api.MaxTokenNameBytes+1)}})
	require.ErrorContains(t, err, "name must have")

	client, err := json.Marshal(api.OAuthClient{Name: "x", RedirectURIs: []string{"https://a.example/cb"}})
	require.NoError(t, err)
	var consent api.Consent
	consent.Request = url.Values{
		"client_id": {base64.RawURLEncoding.EncodeToString(client)}, "redirect_uri": {"https://a.example/cb"},
		"response_type": {"code"}, "code_challenge_method": {"S256"}, "code_challenge": {strings.Repeat("a", 43)},
	}.Encode()
	consent.Scopes = []string{api.ScopeMessagesRead}
	consent.Channels = slices.Repeat([]string{"hall"}, api.MaxTokenChannels+1)
	_, err = s.giveConsent(t.Context(), caller, consent)
	require.ErrorContains(t, err, "too many channels")
}

func TestEndpoint_LimitsTheForm(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/",
		strings.NewReader(strings.Repeat("a", api.MaxOAuthBody+1)))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	err := oauthEndpoint[api.Empty](nil, nil)(httptest.NewRecorder(), r)
	require.ErrorContains(t, err, "not a valid form")
}
