package credential

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// RepeatRevocation repeats the revocation of a credential, if that exists. With signOut, it ends a session and keeps
// what the session has made. It authorizes nobody, and requires the community lock.
func RepeatRevocation(ctx context.Context, tx *txn.Tx, id string, signOut bool) error {
	issuer, err := sqlIssuerOf(tx.Community, id).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return fmt.Errorf("read credential: %w", err)
	case issuer.IsZero():
		return nil
	case !signOut:
		return Revoke(ctx, tx, issuer, Selection{ID: id})
	}
	tx.Audit(audit.TokenRevoked, object(id).With("reason", "signed_out"))
	tx.RecheckSessions(issuer)
	return tx.Run(ctx, "end session", sqlEndSession(tx.Community, id))
}
