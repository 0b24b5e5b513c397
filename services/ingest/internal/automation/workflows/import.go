package workflows

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Import saves the workflow of a kind 30620 that another relay authorized. secretHash is the SHA-256 of
// its webhook secret, if it has one. Import returns a *txn.RejectedError for an invalid definition.
func Import(ctx context.Context, tx *txn.Tx, ev *nostr.Event, channel int64, secretHash []byte, disabled bool) error {
	s, v := parseSave(&policy.ValidatedEvent{Event: ev})
	if !v.Accepted() {
		return &txn.RejectedError{Verdict: v}
	}
	key := uuid.New()
	args := currentArgs{Community: tx.Community, ID: s.id, PubKey: ev.PubKey, Channel: channel}
	current := currentRow{Key: key}
	err := sqlCurrent(args).Scan(ctx, tx.Conn, &current)
	key = current.Key
	stored := secrets{webhookHash: current.SecretHash, signingKey: current.SigningKey}
	switch {
	case err != nil && !errors.Is(err, pgx.ErrNoRows):
		return fmt.Errorf("read workflow: %w", err)
	case current.Foreign:
		return &txn.RejectedError{Verdict: policy.Restricted("another workflow has this ID here")}
	case len(secretHash) > 0:
		stored.webhookHash = secretHash
	}
	stored.generate(s.definition)
	s.definition.Enabled = s.definition.Enabled && !disabled
	h, _ := ev.Channel()
	tx.Audit(audit.WorkflowSaved, audit.Object{Type: "workflow", ID: s.id.String()}.In(h))
	return s.store(ctx, tx, ev, key, channel, stored)
}
