package gateway

import (
	"fmt"
	"log/slog"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/rpc"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/clientapi"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/huddle"
	"github.com/apiary-relay/apiary/services/gateway/internal/webapp"
)

// mount adds every route that package api declares to the router. The routes of an absent service
// respond with 404.
func mount(r *edge.Router, clients *clientapi.API, app *webapp.App) error {
	if _, err := clients.Mux.Build(); err != nil {
		return err
	}
	for _, route := range api.Routes() {
		h := clients.Handler(route)
		if h != nil && route.Caller != api.Operator {
			r.Handle(route, h)
		}
		if h != nil && (route.Caller == api.Operator || route.AlsoOperator) {
			r.HandleOperator(route, h)
		}
	}
	r.HandleOperator(api.OpenRelay, app.Page(httpapi.NotFound))
	r.HandleOperator(api.GetAsset, clients.Mux.Handler(api.GetAsset))
	return nil
}

// backends returns the services that are configured and have HTTP routes.
func (d Deps) backends() map[api.Service]http.RoundTripper {
	backends := map[api.Service]http.RoundTripper{}
	for service, peers := range map[api.Service]*rpc.Peers{
		api.Ingest: d.Ingest, api.Search: d.Search, api.Audit: d.Audit, api.Workflow: d.Workflow, api.Media: d.Media,
	} {
		if peers != nil {
			backends[service] = peers
		}
	}
	return backends
}

// handlePages registers the routes that the gateway serves from its own state.
func (s *Service) handlePages(m *httpapi.Mux, deps Deps) {
	app := s.relay.App
	pair := httpapi.NotFound
	if deps.Pairing != nil {
		pair = s.pairing.ServeHTTP
	}
	for route, h := range map[*api.Route]http.HandlerFunc{
		api.OpenRelay:          app.Page(s.relay.ServeRoot),
		api.GetAsset:           app.ServeAsset,
		api.GetServiceWorker:   app.File("sw.js", "text/javascript; charset=utf-8"),
		api.GetManifest:        app.File("manifest.webmanifest", "application/manifest+json"),
		api.GetInfo:            s.relay.ServeInfo,
		api.ResolveName:        s.relay.ServeNames,
		api.OpenInvitePage:     app.Invite(edge.ServeInvite),
		api.OpenRepositoryPage: app.Repository(httpapi.NotFound),
		api.OpenPairing:        pair,
	} {
		m.HandleRaw(httpapi.Raw(h), route)
	}
}

// handleHuddles registers the audio route, and advertises it unless it is disabled.
func (s *Service) handleHuddles(m *httpapi.Mux, authorizer *authz.Authorizer, deps Deps, log *slog.Logger) error {
	cfg := huddle.Config{
		Disabled: s.cfg.DisableHuddles || deps.Huddles == nil, AuthWindow: authWindow, RPCTimeout: s.cfg.RPCTimeout,
	}
	huddles, err := huddle.New(cfg, huddle.Deps{
		Log: log, Meter: deps.Meter, Bus: deps.Huddles, Ingest: ingestv1.NewHuddleServiceClient(deps.Ingest),
		Authz: authorizer, AccessLog: s.accessLog, Revocations: s.revocations, Revalidator: s.revalidator,
	})
	if err != nil {
		return fmt.Errorf("create gateway metrics: %w", err)
	}
	if !cfg.Disabled {
		s.relay.Info.Extensions = append(s.relay.Info.Extensions, huddle.Extension)
	}
	upgrader := huddle.Upgrader(s.relay.Upgrader)
	m.HandleRaw(httpapi.Raw(func(w http.ResponseWriter, r *http.Request) {
		//nolint:contextcheck // the socket outlives the request
		s.relay.ServeWebSocket(w, r, upgrader, huddles.Starter(r.PathValue("channel")))
	}), api.OpenHuddleAudio)
	return nil
}
