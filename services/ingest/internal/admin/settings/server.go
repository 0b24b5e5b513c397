package settings

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/admin/communities"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/declared"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/modlog"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlPendingRetention = stmt.Query1[tenant.ID, api.PendingRetention](`
SELECT extract(epoch FROM retention_starts_at)::bigint AS starts_at, previous_retention_days AS previous_days
FROM ingest.communities WHERE id = $1 AND retention_starts_at > public.confirmed_now()`)

// Server serves the settings to members and operators. It is safe for concurrent use.
type Server struct {
	DB          *events.Store
	Communities *communities.Store
}

// Handle registers the operations on settings.
func (s *Server) Handle(m *httpapi.Mux) {
	m.Handle(api.GetSettings, s.get)
	m.Handle(api.UpdateSettings, s.update)
	m.Handle(api.GetCommunitySettings, s.getForOperator)
	m.Handle(api.UpdateCommunitySettings, s.updateForOperator)
}

func (s *Server) get(ctx context.Context, c httpapi.Caller, _ api.Empty) (v api.SettingsView, err error) {
	err = s.DB.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		role, err := RoleOf(ctx, r)
		if err == nil {
			v, err = view(ctx, r, role)
		}
		return err
	})
	return v, err
}

func (s *Server) update(ctx context.Context, c httpapi.Caller, change api.Settings) (api.SettingsView, error) {
	_, err := membership.AsModerator(ctx, s.DB, c.Community, c.PubKey, stepup.None, func(tx *txn.Tx) error {
		role, err := RoleOf(ctx, tx.Reader)
		if err != nil || len(change.Present()) == 0 {
			return err
		}
		if err := Apply(ctx, tx, role, change); err != nil {
			return err
		}
		tx.Audit(audit.CommunityUpdated, Object(change))
		return modlog.Append(ctx, tx, modlog.Entry{Action: modlog.Describe})
	})
	if err != nil {
		return api.SettingsView{}, err
	}
	return s.get(ctx, c, api.Empty{})
}

func (s *Server) getForOperator(
	ctx context.Context, c httpapi.Caller, in api.HostQuery,
) (v api.SettingsView, err error) {
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: in.Host})
	if err != nil {
		return v, err
	}
	err = s.DB.Precheck(ctx, community, c.PubKey, func(r txn.Reader) (err error) {
		v, err = view(ctx, r, api.Operator)
		return err
	})
	return v, err
}

func (s *Server) updateForOperator(
	ctx context.Context, c httpapi.Caller, in api.HostSettings,
) (v api.SettingsView, err error) {
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: in.Host})
	if err == nil && len(in.Present()) > 0 {
		_, err = s.UpdateAsOperator(ctx, community, in.Settings)
	}
	if err != nil {
		return v, err
	}
	return s.getForOperator(ctx, c, in.HostQuery)
}

// UpdateAsOperator applies and audits a change, and returns the resulting ACL version.
func (s *Server) UpdateAsOperator(ctx context.Context, community tenant.ID, change api.Settings) (uint64, error) {
	return s.DB.Modify(ctx, community, httpapi.CallerFrom(ctx).PubKey, func(tx *txn.Tx) error {
		tx.Audit(audit.CommunityUpdated, Object(change))
		return Apply(ctx, tx, api.Operator, change)
	})
}

// RoleOf returns api.Owner, api.Moderator or api.Member for r's actor, whose access must be checked.
func RoleOf(ctx context.Context, r txn.Reader) (api.Caller, error) {
	switch role, err := r.ActiveRole(ctx, r.Actor); {
	case err != nil:
		return "", err
	case role == policy.RoleOwner:
		return api.Owner, nil
	case role.Moderates():
		return api.Moderator, nil
	}
	return api.Member, nil
}

func view(ctx context.Context, r txn.Reader, role api.Caller) (v api.SettingsView, err error) {
	if v.Settings, err = Read(ctx, r); err != nil {
		return v, err
	}
	switch pending, err := sqlPendingRetention(r.Community).One(ctx, r.Conn); {
	case err == nil:
		v.PendingRetention = &pending
	case !errors.Is(err, pgx.ErrNoRows):
		return v, fmt.Errorf("read pending retention: %w", err)
	}
	var parts declared.Parts
	if role != api.Member {
		parts, err = declared.Read(ctx, r)
	}
	v.DeclaredIn = parts.Source
	v.Editable = []string{}
	for _, field := range v.All() {
		switch {
		case parts.Has(field.Name):
			v.Declared = append(v.Declared, field.Name)
		case mayChange(role, field):
			v.Editable = append(v.Editable, field.Name)
		case field.Role == api.Operator && role == api.Member:
			field.Value.SetZero()
		}
	}
	if parts.Has(declared.SignIn) {
		v.Declared = append(v.Declared, declared.SignIn)
	}
	return v, err
}
