package membership

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// RepeatRevocation repeats the revocation of an invite. It authorizes nobody, and requires the community lock.
func RepeatRevocation(ctx context.Context, tx *txn.Tx, id string) error {
	prefix, err := parseInviteID(id)
	if err != nil {
		return err
	}
	tx.Audit(audit.InviteRevoked, audit.Object{Type: "invite", ID: id})
	return tx.Run(ctx, "revoke invite", sqlRevokeInvite(tx.Community, prefix).Command)
}
