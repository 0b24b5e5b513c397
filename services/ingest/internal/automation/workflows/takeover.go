package workflows

import (
	"context"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/model/workflow"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

const takeoverWarning = "the workflow was another person's and is now yours; its stored secrets were deleted, " +
	"and its unfinished runs will be canceled"

// sqlExpireVersion expires event $2 unless key $3 has signed it. It then has another address, so a new version does
// not replace it. That is the case after a takeover, and after the owner has moved their account to key $3.
var sqlExpireVersion = stmt.Exec3[tenant.ID, string, nostr.PubKey](`
UPDATE ingest.events SET expires_at = ` + access.EraseNow + `
WHERE community_id = $1 AND id = decode($2, 'hex') AND pubkey <> $3`)

// sqlTakeOver remembers who received the webhook secret, which stays valid.
var sqlTakeOver = stmt.Exec2[uuid.UUID, nostr.PubKey](`
WITH cleared AS (DELETE FROM workflow.secrets WHERE definition = $1)
UPDATE workflow.definitions SET owner = $2, taken_over_at = now(), forwards_for = NULL, coauthors = '{}',
    issued_by = CASE WHEN secret_hash IS NOT NULL THEN coalesce(issued_by, owner) END
WHERE key = $1`,
	stmt.Uses("secrets_pkey"), stmt.CrossesCommunities("definitions"))

// mayTakeOver reports whether a save in ch can make its author the owner of another person's workflow. The save must
// name the version that it replaces, so that an ID which is reused by accident takes nothing.
func (row *currentRow) mayTakeOver(ch *channel.Channel, namesVersion bool) bool {
	return namesVersion && row.ChannelID == ch.ID && workflow.IsAdmin(string(ch.ActorRole))
}

// takeOver gives the workflow to the transaction's actor. It keeps the workflow's history and its webhook secret, which
// senders have. Whatever lets the workflow call another server with its previous owner's authority is dropped. That
// cannot be undone, so a session needs a recent sign-in.
func takeOver(ctx context.Context, tx *txn.Tx, row *currentRow) error {
	if err := tx.CheckSignIn(ctx, stepup.None); err != nil {
		return err
	}
	row.SigningKey = nil
	if err := tx.Run(ctx, "expire previous version", sqlExpireVersion(tx.Community, row.Version, tx.Actor)); err != nil {
		return err
	}
	return tx.Run(ctx, "take over workflow", sqlTakeOver(row.Key, tx.Actor))
}
