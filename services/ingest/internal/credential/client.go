package credential

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/httpapi"
)

// maxClientID is the maximum length of an OAuth client's ID, which must fit in a URL.
const maxClientID = 2 << 10

var (
	// plainURI and plainHost exclude all that a browser could read differently, or show as another name.
	plainURI  = regexp.MustCompile(`^[\w.~:/?\[\]!$&()*+,;=%-]+$`)
	plainHost = regexp.MustCompile(`^[0-9A-Za-z.-]{1,253}$`)

	loopbackHosts = []string{"127.0.0.1", "::1", "localhost"}
	// appSchemes are those of editors that do not use a reversed domain name.
	appSchemes = []string{"cursor", "vscode", "vscode-insiders"}
)

var errRedirectURI = errors.New("a redirect URI must use https, http on a loopback address, " +
	"or a scheme such as com.example.app, and must have no fragment")

// parseRedirect validates a redirect URI. The web app navigates to it, so it must never run a script.
func parseRedirect(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || !plainURI.MatchString(text):
		return nil, errRedirectURI
	case u.Scheme == "https" && plainHost.MatchString(u.Hostname()), isLoopback(u),
		strings.Contains(u.Scheme, "."), slices.Contains(appSchemes, u.Scheme):
		return u, nil
	}
	return nil, errRedirectURI
}

func isLoopback(u *url.URL) bool {
	return u.Scheme == "http" && slices.Contains(loopbackHosts, u.Hostname())
}

// decodeClient returns the client that an ID describes. The ID needs no signature, because anyone may
// register any valid client.
func decodeClient(id string) (client api.OAuthClient, err error) {
	data, err := base64.RawURLEncoding.DecodeString(id)
	if err != nil || len(id) > maxClientID || json.Unmarshal(data, &client) != nil || len(client.RedirectURIs) == 0 {
		return client, errors.New("the client must be registered with a redirect URI and at most 1 KiB of metadata")
	}
	for _, uri := range client.RedirectURIs {
		if _, err := parseRedirect(uri); err != nil {
			return client, err
		}
	}
	return client, api.CheckTokenName(client.Name)
}

// redirectOf returns uri if the client has registered it. A loopback address may have any port (RFC 8252).
func redirectOf(client api.OAuthClient, uri string) (*url.URL, error) {
	u, err := parseRedirect(uri)
	if err != nil {
		return nil, err
	}
	for _, text := range client.RedirectURIs {
		registered, err := parseRedirect(text)
		if text == uri || err == nil && isLoopback(u) && isLoopback(registered) &&
			u.Hostname() == registered.Hostname() && u.RequestURI() == registered.RequestURI() {
			return u, nil
		}
	}
	return nil, errors.New("the client has not registered this redirect URI")
}

func registerClient(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(w, r, api.MaxOAuthBody)
	if err != nil {
		return err
	}
	out := api.RegisteredClient{
		AuthMethod: "none", GrantTypes: []string{codeGrant, refreshGrant}, ResponseTypes: []string{"code"},
	}
	if err = json.Unmarshal(body, &out.OAuthClient); err == nil {
		out.Name = cmp.Or(out.Name, "Unnamed assistant")
		data, _ := json.Marshal(out.OAuthClient) // strings always marshal
		out.ID = base64.RawURLEncoding.EncodeToString(data)
		_, err = decodeClient(out.ID)
	}
	switch {
	case errors.Is(err, errRedirectURI):
		httpapi.WriteJSON(w, http.StatusBadRequest, &oauthError{"invalid_redirect_uri", err.Error()})
	case err != nil:
		httpapi.WriteJSON(w, http.StatusBadRequest, &oauthError{"invalid_client_metadata", err.Error()})
	default:
		httpapi.WriteJSON(w, http.StatusCreated, out)
	}
	return nil
}
