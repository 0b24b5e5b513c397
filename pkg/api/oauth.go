package api

import "time"

// Operations with which an assistant obtains a grant (OAuth 2.1). It discovers the endpoints, registers,
// and sends the person to OpenConsent. The page there calls CheckConsent and GiveConsent, and returns with a
// code that OAuthToken redeems. ListTokens lists the grant, and RevokeToken revokes it.
var (
	// GetResourceMetadata names the authorization server of CallMCP (RFC 9728).
	GetResourceMetadata = define[Empty, ResourceMetadata](Route{
		Pattern: "GET /.well-known/oauth-protected-resource/mcp", Service: Gateway, Caller: Anyone,
	})
	// GetOAuthMetadata describes the authorization server (RFC 8414).
	GetOAuthMetadata = define[Empty, OAuthMetadata](Route{
		Pattern: "GET /.well-known/oauth-authorization-server", Service: Gateway, Caller: Anyone,
	})
	// RegisterClient registers a public client (RFC 7591). It stores nothing, because the ID holds the
	// client's name and redirect URIs.
	RegisterClient = defineRaw[OAuthClient, RegisteredClient](Route{
		Pattern: "POST /oauth/register", Service: Ingest, Caller: Anyone, MaxBody: MaxOAuthBody, Status: 201,
	})
	// OpenConsent is the authorization endpoint. It redirects to the web app's consent page.
	OpenConsent = defineRaw[Empty, Stream](Route{
		Pattern: "GET /oauth/authorize", Service: Gateway, Caller: Anyone, Status: 303,
	})
	// CheckConsent validates and describes an authorization request.
	CheckConsent = define[ConsentQuery, ConsentPrompt](Route{
		Pattern: "POST /api/consents/check", Service: Ingest, Caller: Member, MaxBody: MaxOAuthBody, ReadOnly: true,
	})
	// GiveConsent approves an authorization request. The grant counts as one of the caller's API tokens.
	GiveConsent = define[Consent, ConsentResult](Route{
		Pattern: "POST /api/consents", Service: Ingest, Caller: Member, MaxBody: 2 * MaxOAuthBody,
	})
	// RevokeGrant revokes the grant of the access or refresh token in the form's "token" (RFC 7009).
	RevokeGrant = defineRaw[Stream, Empty](Route{
		Pattern: "POST /oauth/revoke", Service: Ingest, Caller: Anyone, MaxBody: MaxOAuthBody,
		Consumes: "application/x-www-form-urlencoded",
	})
)

// Limits of OAuth.
const (
	// MaxOAuthBody is the maximum size of a request's body in bytes.
	MaxOAuthBody = 8 << 10
	// AccessTokenTTL is how long an access token lasts.
	AccessTokenTTL = time.Hour
	// GrantTTL is how long a grant can be refreshed. The person must then consent again.
	GrantTTL = 90 * 24 * time.Hour
)

// AssistantScopes returns the scopes that a grant can have.
func AssistantScopes() []string {
	return []string{ScopeMessagesRead, ScopeMessagesWrite, ScopeFilesRead, ScopeFilesWrite}
}

// ResourceMetadata is the document of RFC 9728, section 2.
type ResourceMetadata struct {
	Resource             string   `json:"resource"`
	AuthorizationServers []string `json:"authorization_servers"`
	Scopes               []string `json:"scopes_supported"`
}

// OAuthMetadata is the document of RFC 8414, section 2.
type OAuthMetadata struct {
	Issuer                string   `json:"issuer"`
	AuthorizationEndpoint string   `json:"authorization_endpoint"`
	TokenEndpoint         string   `json:"token_endpoint"`
	RegistrationEndpoint  string   `json:"registration_endpoint"`
	RevocationEndpoint    string   `json:"revocation_endpoint"`
	Scopes                []string `json:"scopes_supported"`
	ResponseTypes         []string `json:"response_types_supported"`
	GrantTypes            []string `json:"grant_types_supported"`
	TokenAuthMethods      []string `json:"token_endpoint_auth_methods_supported"`
	RevocationAuthMethods []string `json:"revocation_endpoint_auth_methods_supported"`
	ChallengeMethods      []string `json:"code_challenge_methods_supported"`
	// SendsIssuer says that the redirect has the parameter iss (RFC 9207).
	SendsIssuer bool `json:"authorization_response_iss_parameter_supported"`
}

// OAuthClient is a client's registration metadata. Other fields of RFC 7591 are ignored.
type OAuthClient struct {
	Name string `json:"client_name,omitempty"`
	// RedirectURIs use https, http on a loopback address, or an app's own scheme (RFC 8252).
	RedirectURIs []string `json:"redirect_uris"`
}

// RegisteredClient is the response of RFC 7591, section 3.2.1.
type RegisteredClient struct {
	ID string `json:"client_id"`
	OAuthClient
	// AuthMethod is always "none".
	AuthMethod    string   `json:"token_endpoint_auth_method"`
	GrantTypes    []string `json:"grant_types"`
	ResponseTypes []string `json:"response_types"`
}

// ConsentQuery holds an authorization request.
type ConsentQuery struct {
	// Request is the query string that OpenConsent received.
	Request string `json:"request"`
}

// ConsentPrompt describes an assistant that asks for access.
type ConsentPrompt struct {
	// Name is the client's own claim.
	Name string `json:"name"`
	// Destination receives the access. It is a website's host, or else it is "" for an app on the person's
	// device.
	Destination string `json:"destination"`
	// RedirectURI is the whole address of the destination.
	RedirectURI string `json:"redirect_uri"`
	// Scopes lists the scopes that the client requests.
	Scopes []string `json:"scopes"`
	// DenyURL tells the client that the person refused.
	DenyURL string `json:"deny_url"`
}

// Consent grants some of the scopes that a request asks for.
type Consent struct {
	ConsentQuery
	Grant
}

// ConsentResult says where the browser must go next.
type ConsentResult struct {
	// URL is the client's redirect URI with the authorization code.
	URL string `json:"url"`
}
