package clientapi

import (
	"context"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

// challengeBearer tells a client whose request fails where to get a token (RFC 9728, section 5.1).
func challengeBearer(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		metadata := httpapi.CallerFrom(r.Context()).BaseURL() + api.GetResourceMetadata.Route.Path()
		w.Header().Set("WWW-Authenticate", `Bearer resource_metadata="`+metadata+`"`)
		next.ServeHTTP(w, r)
	}
}

func resourceMetadata(_ context.Context, c httpapi.Caller, _ api.Empty) (api.ResourceMetadata, error) {
	return api.ResourceMetadata{
		Resource: c.BaseURL() + api.CallMCP.Path(), AuthorizationServers: []string{c.BaseURL()},
		Scopes: api.AssistantScopes(),
	}, nil
}

func oauthMetadata(_ context.Context, c httpapi.Caller, _ api.Empty) (api.OAuthMetadata, error) {
	base := c.BaseURL()
	return api.OAuthMetadata{
		Issuer:                base,
		AuthorizationEndpoint: base + api.OpenConsent.Path(),
		TokenEndpoint:         base + api.OAuthToken.Path(),
		RegistrationEndpoint:  base + api.RegisterClient.Path(),
		RevocationEndpoint:    base + api.RevokeGrant.Path(),
		Scopes:                api.AssistantScopes(),
		ResponseTypes:         []string{"code"},
		GrantTypes:            []string{"authorization_code", "refresh_token"},
		TokenAuthMethods:      []string{"none"},
		RevocationAuthMethods: []string{"none"},
		ChallengeMethods:      []string{"S256"},
		SendsIssuer:           true,
	}, nil
}

// openConsent passes an authorization request on to the web app. Anyone can register a client, so the relay
// never redirects to one before the person has seen its address.
func openConsent(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Location", "../#/authorize/"+r.URL.Query().Encode())
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(http.StatusSeeOther)
	return nil
}
