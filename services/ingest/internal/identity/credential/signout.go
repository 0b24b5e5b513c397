package credential

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlSignOutEverywhere = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.credentials SET expires_at = least(expires_at, public.confirmed_now()), signed_in = false, sid = NULL
WHERE community_id = $1 AND issuer = $2 AND signed_in`, stmt.Uses("credentials_issuer"))

var sqlMadeSince = stmt.Query3[tenant.ID, nostr.PubKey, time.Time, string](`
SELECT id FROM ingest.credentials WHERE community_id = $1 AND issuer = $2 AND created_at >= $3`,
	stmt.Uses("credentials_issuer"))

// SignOutEverywhere ends all sessions of issuer. Unlike Revoke, it keeps the tokens and agents that they have
// made. It requires the community lock.
func SignOutEverywhere(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey) error {
	tag, err := sqlSignOutEverywhere(tx.Community, issuer).Exec(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("end sessions: %w", err)
	}
	if tag.RowsAffected() > 0 {
		tx.RecheckSessions(issuer)
	}
	return nil
}

// RevokeSince is like Revoke for the credentials of issuer that were made at the given time or later.
func RevokeSince(ctx context.Context, tx *txn.Tx, issuer nostr.PubKey, since time.Time) error {
	ids, err := sqlMadeSince(tx.Community, issuer, since).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find recent credentials: %w", err)
	}
	for _, id := range ids {
		if err := Revoke(ctx, tx, issuer, Selection{ID: id}); err != nil {
			return err
		}
	}
	return nil
}
