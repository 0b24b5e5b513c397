package oidc

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
)

// maxLogoutBytes limits the body of a provider's logout request.
const maxLogoutBytes = 64 << 10

// Deps holds the dependencies of a Server.
type Deps struct {
	People  *account.Store
	Keyring *escrow.Keyring
	// Allow lists the internal hosts at which providers may be. See safehttp.Config.
	Allow []string
	// Log should be sampled, because an outage fails every renewal.
	Log *slog.Logger
	// SignIns and Renewals count attempts by outcome.
	SignIns, Renewals metric.Int64Counter
}

// Server serves sign-ins and renews leases. It is safe for concurrent use.
type Server struct {
	Deps
	providers *directory
	due       chan struct{}
}

// New returns a Server. It fails if an entry of Allow is malformed.
func New(deps Deps) (*Server, error) {
	providers, err := newDirectory(deps.Allow)
	if err != nil {
		return nil, err
	}
	return &Server{Deps: deps, providers: providers, due: make(chan struct{}, 1)}, nil
}

// Handle registers the operations of company sign-in.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.GetSignIn, s.info)
	m.Handle(api.StartSignIn, s.start)
	m.Handle(api.FinishSignIn, s.finish)
	m.Handle(api.GetAccountLink, s.accountLink)
	m.Handle(api.GetSignInImpact, s.impact)
	m.Handle(api.GetProvider, s.getProvider)
	m.Handle(api.SetProvider, s.putProvider)
	m.Handle(api.RemoveProvider, s.deleteProvider)
	m.Handle(api.ListPeople, s.listPeople)
	m.Handle(api.StartSignInTest, s.startTrial)
	m.Handle(api.FinishSignInTest, s.finishTrial)
	m.HandleRaw(func(w http.ResponseWriter, r *http.Request) error {
		return m.Limit(r.Context(), func(ctx context.Context) error { return s.confirmTrial(ctx, w, r.URL) })
	}, api.SignInTestCallback)
	m.HandleRaw(func(w http.ResponseWriter, r *http.Request) error {
		r.Body = http.MaxBytesReader(w, r.Body, maxLogoutBytes)
		token := r.PostFormValue("logout_token")
		err := m.Limit(r.Context(), func(ctx context.Context) error { return s.logOut(ctx, token) })
		if err == nil {
			httpapi.WriteJSON(w, http.StatusOK, api.Empty{})
		}
		return err
	}, api.BackChannelLogout)
}

func (s *Server) info(ctx context.Context, caller httpapi.Caller, _ api.Empty) (api.SignInInfo, error) {
	p, err := s.People.Provider(ctx, caller.Community)
	if errors.Is(err, account.ErrNoProvider) {
		return api.SignInInfo{}, nil
	}
	return api.SignInInfo{Enabled: true, Required: p.Required, Escrow: !p.ForbidEscrow}, err
}

func (s *Server) accountLink(ctx context.Context, caller httpapi.Caller, _ api.Empty) (api.AccountLink, error) {
	canLink, err := s.People.CanLink(ctx, caller.Community, caller.PubKey)
	return api.AccountLink{CanLink: canLink}, err
}

// clientOf returns the client for a community's provider.
func (s *Server) clientOf(ctx context.Context, community tenant.ID) (*client, error) {
	p, err := s.People.Provider(ctx, community)
	if err != nil {
		return nil, err
	}
	secret, err := s.People.ClientSecret(p)
	if err != nil {
		return nil, err
	}
	c, err := s.providers.client(ctx, p, secret)
	if err != nil {
		return nil, s.providerFault(ctx, fault.Overloaded, err)
	}
	return c, nil
}

// providerFault logs a failed request to a provider, and returns the error for the client. It drops
// err itself; see describe.
func (s *Server) providerFault(ctx context.Context, reason fault.Reason, err error) error {
	s.Log.LogAttrs(ctx, slog.LevelWarn, "request to sign-in provider failed", slog.String("error", describe(err)))
	return fault.New(reason, describe(err))
}

// Values of the outcome label.
const (
	outcomeOK      = "ok"
	outcomeRefused = "refused"
	outcomeUnclear = "unclear" // only for renewals; see classify
	outcomeFailed  = "failed"
)

func count(ctx context.Context, counter metric.Int64Counter, outcome string) {
	counter.Add(ctx, 1, metric.WithAttributes(attribute.String("outcome", outcome)))
}
