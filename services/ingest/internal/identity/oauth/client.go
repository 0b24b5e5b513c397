package oauth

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
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// maxClientID is the maximum length of an OAuth client's ID, which must fit in a URL.
const maxClientID = 2 << 10

var (
	// plainURI and plainHost exclude all that a browser could read differently, or show as another name.
	plainURI  = regexp.MustCompile(`^[\w.~:/?\[\]!$&()*+,;=%-]+$`)
	plainHost = regexp.MustCompile(`^[0-9A-Za-z.-]{1,253}$`)

	loopbackHosts = []string{"127.0.0.1", "::1", "localhost"}
	// browserScheme matches the schemes that run a script, show local content or lead to a website. The consent
	// page must not call those an app on the person's device.
	browserScheme = regexp.MustCompile(`^(javascript|vbscript|data|blob|file|filesystem|about|view-source|` +
		`s?ftps?|wss?|smb|mailto|intent|android-app|search-ms|(.*-)?https?|` +
		`(web\+|ms-|microsoft-edge|googlechrome|firefox|brave).*)$`)
)

var errRedirectURI = errors.New("a redirect URI must use https, http on a loopback address, " +
	"or an app's scheme as in myapp://callback, and must have no fragment")

// parseRedirect validates a redirect URI. The web app navigates to it, so it must never run a script.
func parseRedirect(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || !plainURI.MatchString(text):
		return nil, errRedirectURI
	case u.Scheme == "https" && plainHost.MatchString(u.Hostname()), isLoopback(u), isApp(u):
		return u, nil
	}
	return nil, errRedirectURI
}

// isApp reports whether u has a private-use scheme. RFC 8252, section 7.1, asks for a reversed domain name, but
// most editors use their own name, as in cursor://.
func isApp(u *url.URL) bool {
	if u.Scheme == "" || browserScheme.MatchString(u.Scheme) {
		return false
	}
	return u.Opaque == "" || strings.Contains(u.Scheme, ".")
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
