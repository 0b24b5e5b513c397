package oidc

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/signin/account"
)

// maxBodyBytes limits a request body.
const maxBodyBytes = 64 << 10

// Deps holds the dependencies of a Server.
type Deps struct {
	People  *account.Store
	Keyring *account.Keyring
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

// Routes returns the handlers by pattern. Each needs the [httpapi.Caller] in its request's context,
// and returns the body of the response.
func (s *Server) Routes() map[string]func(*http.Request) (any, error) {
	return map[string]func(*http.Request) (any, error){
		"GET " + api.InfoPath:        s.info,
		"POST " + api.StartPath:      s.start,
		"POST " + api.FinishPath:     s.finish,
		"POST " + api.LogoutPath:     s.logOut,
		"GET " + api.ProviderPath:    s.getProvider,
		"PUT " + api.ProviderPath:    s.putProvider,
		"DELETE " + api.ProviderPath: s.deleteProvider,
		"GET " + api.PeoplePath:      s.listPeople,
	}
}

func (s *Server) info(r *http.Request) (any, error) {
	p, err := s.People.Provider(r.Context(), communityOf(r))
	if errors.Is(err, account.ErrNoProvider) {
		return api.SignInInfo{}, nil
	}
	return api.SignInInfo{Enabled: true, Required: p.Required, Escrow: !p.ForbidEscrow}, err
}

// clientOf returns the client for a community's provider.
func (s *Server) clientOf(ctx context.Context, community int64) (*client, error) {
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

func communityOf(r *http.Request) int64 { return int64(httpapi.CallerFrom(r.Context()).Community) }

func decode(r *http.Request, v any) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBodyBytes))
	if err != nil {
		return fault.Wrap(fault.Invalid, "cannot read the request body", err)
	}
	return httpapi.DecodeJSON(body, v)
}

// Values of the outcome label.
const (
	outcomeOK      = "ok"
	outcomeRefused = "refused"
	outcomeFailed  = "failed"
)

func count(ctx context.Context, counter metric.Int64Counter, outcome string) {
	counter.Add(ctx, 1, metric.WithAttributes(attribute.String("outcome", outcome)))
}
