package ingest

import (
	"context"
	"errors"
	"net/http"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	statusv1 "github.com/apiary-relay/apiary/proto/gen/apiary/status/v1"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/declaration"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/offboarding"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/settings"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/escrow"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/scim"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// ServeHTTP serves ingest's operations on its internal port.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.handler.ServeHTTP(w, r) }

func (s *Service) buildHandler(deps Deps) (http.Handler, error) {
	m := httpapi.NewMux(httpapi.Config{Service: api.Ingest, Log: deps.Log, Meter: deps.Meter, Classify: classify})
	s.members.Handle(m)
	s.moderation.Handle(m)
	s.credentials.Handle(m)
	s.oauth.Handle(m)
	(&escrow.Server{Server: s.credentials, EscrowedKey: s.accounts.EscrowedKey}).Handle(m)
	s.entrust.Handle(m)
	s.agents.Handle(m)
	s.bots.Handle(m)
	s.groups.Handle(m)
	s.channels.HandleInvites(m)
	s.oidc.Handle(m)
	s.retention.Handle(m)
	s.keyTransfers.Handle(m)
	s.names.Handle(m)
	s.holds.Handle(m)
	s.trash.Handle(m)
	s.repos.Handle(m)
	s.personalData.Handle(m)
	(&scim.Server{DB: s.store, Accounts: s.accounts, Groups: s.groups, Observe: s.metrics.recordSCIM}).Handle(m)
	(&settings.Server{DB: s.store, Communities: s.communities}).Handle(m)
	(&communities.Server{Store: s.communities, Announce: s.announce, WakePurge: s.deleted.Fire}).Handle(m)
	(&offboarding.Server{DB: s.store, Accounts: s.accounts, Communities: s.communities}).Handle(m)
	(&declaration.Server{DB: s.store, Communities: s.communities, SignIn: s.oidc}).Handle(m)
	m.Handle(api.GetStatus, func(ctx context.Context, _ httpapi.Caller, in api.StatusQuery) (api.Status, error) {
		return status(ctx, deps.Status, &statusv1.GetStatusRequest{Diagnose: in.Diagnose})
	})
	m.Handle(api.SendTestEmail, func(ctx context.Context, _ httpapi.Caller, e api.TestEmail) (api.Status, error) {
		return status(ctx, deps.Status, &statusv1.GetStatusRequest{Diagnose: true, Email: e.Address})
	})
	return m.Build()
}

func status(ctx context.Context, reporter *clusterstatus.Reporter, req *statusv1.GetStatusRequest) (api.Status, error) {
	if reporter == nil {
		return nil, fault.New(fault.NotFound, "")
	}
	resp, err := reporter.GetStatus(ctx, req)
	if err != nil {
		return nil, err
	}
	body, err := clusterstatus.JSON(resp)
	return api.Status(body), err
}

// classify gives a reason to the errors that any transaction can return.
func classify(err error) error {
	if errors.Is(err, txn.ErrNoCommunity) {
		return fault.Wrap(fault.NotFound, "community not found", err)
	}
	return txn.RPCError(err, "serve the request")
}
