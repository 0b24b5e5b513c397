package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/workflow"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

const (
	sqlSettings = `SELECT outgoing_webhooks FROM workflow.communities WHERE id = $1`
	sqlSuspend  = `UPDATE workflow.definitions SET suspended = $2 WHERE key = $1`
)

// Settings returns a community's workflow settings. Ingest changes them (kind 9033).
func (e *Engine) Settings(ctx context.Context, community int64) (s workflow.Settings, err error) {
	err = e.db.QueryRow(ctx, sqlSettings, community).Scan(&s.OutgoingWebhooks)
	if errors.Is(err, pgx.ErrNoRows) {
		err = fault.New(fault.NotFound, "community not found")
	}
	return s, err
}

// State returns what the workflow's definition does not show.
func (h *History) State(ctx context.Context) (workflow.State, error) {
	state := workflow.State{Suspended: h.suspended, Secrets: []workflow.Secret{}}
	if !h.isOwner {
		return state, nil
	}
	rows, _ := h.engine.db.Query(ctx, sqlListSecrets, h.key)
	secrets, err := pgx.CollectRows(rows, pgx.RowToStructByName[workflow.Secret])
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
		return fault.New(fault.Restricted, "only channel admins may disable or enable a workflow")
	}
	action := "workflow.enabled"
	if suspended {
		action = "workflow.disabled"
	}
	h.suspended = suspended
	return h.change(ctx, action, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, sqlSuspend, h.key, suspended)
		return err
	})
}

func (h *History) auditRecord(action string) *busv1.AuditRecord {
	return &busv1.AuditRecord{
		Community: h.community, Actor: h.user[:], Action: action, Channel: h.channel,
		ObjectType: "workflow", ObjectId: h.id.String(),
	}
}
