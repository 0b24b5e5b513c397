// Package oauth is the relay's OAuth 2.1 authorization server. It signs devices in (RFC 8628), and gives assistants
// their grants (ADR 131). Package credential stores the results.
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
	httpapi.Handle(m, api.GetLogin, s.getLogin)
	httpapi.Handle(m, api.ApproveLogin, s.approveLogin)
	httpapi.Handle(m, api.DenyLogin, s.denyLogin)
	m.HandleRaw(oauthEndpoint(m, s.authorizeDevice), api.AuthorizeDevice)
	m.HandleRaw(oauthEndpoint(m, s.issueToken), api.OAuthToken)
	m.HandleRaw(oauthEndpoint(m, s.revokeGrant), api.RevokeGrant)
	m.HandleRaw(registerClient, api.RegisterClient)
	httpapi.Handle(m, api.CheckConsent, checkConsent)
	httpapi.Handle(m, api.GiveConsent, s.giveConsent)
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
