package account

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlEraseDetached finds the accounts that a change of provider has left without a key by their address.
var sqlEraseDetached = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.people SET name = '', verified_email = '', groups = '{}'
WHERE community_id = $1 AND public.whole_community(community_id) AND pubkey IS NULL AND verified_email = (
    SELECT nullif(p.verified_email, '') FROM ingest.people p WHERE p.community_id = $1 AND p.pubkey = $2)`,
	stmt.ScansCommunity("people"))

var sqlErase = stmt.Exec2[tenant.ID, nostr.PubKey](`
WITH erased AS (
    UPDATE ingest.people SET name = '', verified_email = '', groups = '{}', escrowed_key = NULL, scim_id = NULL,
        user_name = NULL, scim_email = '', scim_attributes = '{}', signed_in_at = NULL, updated_at = now(),
        `+endSession+`
    WHERE community_id = $1 AND pubkey = $2 RETURNING id)
DELETE FROM ingest.scim_members WHERE person = (SELECT id FROM erased) AND community_id = $1`,
	stmt.Uses("scim_members_person"))

// Erase deletes the name, address, groups, SCIM user and escrowed key of the account that has key, if there is one.
// It keeps the account's identifiers, its key and whether it is active. Without them, the next sign-in would get a
// new account with a new key, and so escape a ban or a deactivation.
func Erase(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if err := tx.Run(ctx, "erase earlier accounts", sqlEraseDetached(tx.Community, key)); err != nil {
		return err
	}
	return tx.Run(ctx, "erase account", sqlErase(tx.Community, key))
}
