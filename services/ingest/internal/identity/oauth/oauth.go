// Package oauth is the relay's OAuth 2.1 authorization server. It signs devices in (RFC 8628), and gives assistants
// their grants. Package credential stores the results.
//
// A grant keeps its refresh token, although OAuth 2.1 (section 4.3.1) requires rotation or binding
// to a key. MCP clients reuse the token: the TypeScript SDK refreshes once for each concurrent tool
// call, and two windows that share stored tokens can refresh hours apart. With rotation, both would
// look like theft. A grace period would not help the second window, and rotation that keeps old
// tokens valid would detect nothing. Binding to a key (DPoP, RFC 9449) would exclude the clients
// that send only bearer tokens.
//
// Each refresh issues a new access token, and earlier ones remain valid until they expire. A stolen
// refresh token goes undetected, and works until the grant expires or is revoked. Refreshing does
// not extend the grant.
package oauth

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/credential"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
)

// Server serves the OAuth endpoints and the pages behind them. It is safe for concurrent use.
type Server struct {
	DB          *events.Store
	Credentials *credential.Server
}

// Handle registers the operations.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.GetLogin, s.getLogin)
	m.Handle(api.ApproveLogin, s.approveLogin)
	m.Handle(api.DenyLogin, s.denyLogin)
	m.HandleRaw(oauthEndpoint(m, s.authorizeDevice), api.AuthorizeDevice)
	m.HandleRaw(oauthEndpoint(m, s.issueToken), api.OAuthToken)
	m.HandleRaw(oauthEndpoint(m, s.revokeGrant), api.RevokeGrant)
	m.HandleRaw(registerClient, api.RegisterClient)
	m.Handle(api.CheckConsent, checkConsent)
	m.Handle(api.GiveConsent, s.giveConsent)
}

// oauthError is an error response of RFC 6749, section 5.2.
type oauthError struct {
	Code        string `json:"error"`
	Description string `json:"error_description"`
}

func (e *oauthError) Error() string { return e.Description }

// oauthEndpoint adapts a handler that takes a form.
func oauthEndpoint[Out any](m *httpapi.Mux, handle httpapi.Handler[url.Values, Out]) httpapi.RawHandler {
	return func(w http.ResponseWriter, r *http.Request) error {
		r.Body = http.MaxBytesReader(w, r.Body, api.MaxOAuthBody)
		if r.ParseForm() != nil {
			return fault.New(fault.Invalid, "the body is not a valid form")
		}
		// Some public clients send their ID as if they had a password (RFC 6749, section 2.3.1).
		if id, _, ok := r.BasicAuth(); ok && r.PostForm.Get("client_id") == "" {
			r.PostForm.Set("client_id", id)
		}
		var out Out
		err := m.Limit(r.Context(), func(ctx context.Context) (err error) {
			out, err = handle(ctx, httpapi.CallerFrom(ctx), r.PostForm)
			return err
		})
		if e, ok := errors.AsType[*oauthError](err); ok {
			httpapi.WriteJSON(w, http.StatusBadRequest, e)
			return nil
		}
		if err == nil {
			httpapi.WriteJSON(w, http.StatusOK, out)
		}
		return err
	}
}
