package engine

import (
	"context"
	"fmt"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// sqlSuspend returns whether the session that made the workflow was revoked, which suspends it too.
var sqlSuspend = stmt.Query2[uuid.UUID, bool, bool](`
UPDATE workflow.definitions SET suspended = $2 WHERE key = $1 RETURNING workflow.is_revoked(community_id, made_by)`,
	stmt.CrossesCommunities("definitions"))

var errMakerRevoked = fault.New(fault.Restricted,
	"the session that saved this workflow was revoked, or its owner was removed; "+
		"its owner can keep it under Sessions, or save it again")

// State returns what the workflow's definition does not show.
func (h *History) State(ctx context.Context) (api.WorkflowState, error) {
	state := api.WorkflowState{Suspended: h.suspended, Secrets: []api.WorkflowSecret{}}
	if !h.isOwner {
		return state, nil
	}
	secrets, err := sqlListSecrets(h.key).All(ctx, h.engine.db)
	if err != nil {
		return state, fmt.Errorf("list secrets: %w", err)
	}
	state.Secrets = secrets
	return state, nil
}

// Suspend disables the workflow regardless of its definition, or reverses that. It requires an
// admin of the channel or the community. While the workflow is suspended, its runs are canceled when
// they next advance.
func (h *History) Suspend(ctx context.Context, suspended bool) error {
	if !h.mayStop || !suspended && !h.manages {
		return fault.New(fault.Restricted, "only channel admins may disable or enable a workflow").
			WithCode(errcode.ChannelAdminRequired)
	}
	if err := h.checkSignIn(ctx); err != nil {
		return err
	}
	action := "workflow.enabled"
	if suspended {
		action = "workflow.disabled"
	}
	h.suspended = suspended
	return h.change(ctx, action, func(tx pgx.Tx) error {
		revoked, err := sqlSuspend(h.key, suspended).One(ctx, tx)
		if revoked && !suspended {
			return errMakerRevoked
		}
		return err
	})
}

func (h *History) auditRecord(action string) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(h.community), Actor: h.user[:], Action: action, Channel: h.channel,
		ObjectType: "workflow", ObjectId: h.id.String(),
	}
}
