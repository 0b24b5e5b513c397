package engine

import (
	"context"
	"fmt"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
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
	stored, err := sqlListSecrets(h.key).All(ctx, h.engine.db)
	if err != nil {
		return state, fmt.Errorf("list secrets: %w", err)
	}
	values, err := h.engine.openSecrets(ctx, h.key, stored)
	for _, s := range stored {
		if _, opens := values[s.Name]; opens {
			state.Secrets = append(state.Secrets, s.WorkflowSecret)
		}
	}
	return state, err
}

type hiddenRow struct {
	Key uuid.UUID
	H   string
}

// sqlBotsWorkflows returns the bots' workflows with ID $2, if user $3 moderates the community.
var sqlBotsWorkflows = stmt.Query3[tenant.ID, uuid.UUID, nostr.PubKey, hiddenRow](`
SELECT key, h FROM workflow.live_definitions
WHERE community_id = $1 AND id = $2 AND workflow.is_bot($1, owner) AND workflow.moderates($1, $3)`,
	stmt.Uses("definitions_id"))

// SuspendHidden lets an admin of the community disable a bot's workflow in a channel that they cannot read. A leaver
// can know its secret, and the channel can have lost all of its own admins. Anyone else gets ErrNotFound.
func (e *Engine) SuspendHidden(
	ctx context.Context, community tenant.ID, id uuid.UUID, user nostr.PubKey,
) (none api.WorkflowState, _ error) {
	rows, err := sqlBotsWorkflows(community, id, user).All(ctx, e.db)
	if err != nil {
		return none, fmt.Errorf("read workflow: %w", err)
	}
	if len(rows) == 0 {
		return none, ErrNotFound
	}
	for _, row := range rows {
		h := &History{engine: e, key: row.Key, id: id, user: user, community: community, channel: row.H, mayStop: true}
		if err := h.Suspend(ctx, true); err != nil {
			return none, err
		}
	}
	return api.WorkflowState{Suspended: true, Secrets: []api.WorkflowSecret{}}, nil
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
	action := audit.WorkflowEnabled
	if suspended {
		action = audit.WorkflowDisabled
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

func (h *History) auditRecord(action audit.Action) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: int64(h.community), Actor: h.user[:], Action: string(action), Channel: h.channel,
		ObjectType: "workflow", ObjectId: h.id.String(),
	}
}
