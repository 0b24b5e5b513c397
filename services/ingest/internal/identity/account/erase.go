package account

import (
	"context"
	"fmt"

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
        shelved_from = NULL, `+endSession+`
    WHERE community_id = $1 AND pubkey = $2 RETURNING id)
DELETE FROM ingest.scim_members WHERE person = (SELECT id FROM erased) AND community_id = $1`,
	stmt.Uses("scim_members_person"))

// A sign-in stores its time and its session in one transaction, so both rows have the same time.
var sqlIsLatestSignIn = stmt.Query3[tenant.ID, nostr.PubKey, string, bool](`
SELECT EXISTS (SELECT FROM ingest.people p, ingest.credentials_by_id($1, $3) AS t
    WHERE p.community_id = $1 AND p.pubkey = $2 AND p.escrowed_key IS NOT NULL AND t.created_at = p.signed_in_at)`)

// IsLatestSignIn reports whether r.Actor has a key in escrow, and their latest company sign-in started the session
// with the given ID. Whoever holds only a copy of the key cannot start such a session.
func IsLatestSignIn(ctx context.Context, r txn.Reader, session string) (bool, error) {
	latest, err := sqlIsLatestSignIn(r.Community, r.Actor, session).One(ctx, r.Conn)
	if err != nil {
		return false, fmt.Errorf("read latest sign-in: %w", err)
	}
	return latest, nil
}

// Erase deletes the name, address, groups, SCIM user and escrowed key of the account that has key, if there is one.
// It keeps the account's identifiers, its key and whether it is active. Without them, the next sign-in would get a
// new account with a new key, and so escape a ban or a deactivation.
func Erase(ctx context.Context, tx *txn.Tx, key nostr.PubKey) error {
	if err := tx.Run(ctx, "erase earlier accounts", sqlEraseDetached(tx.Community, key)); err != nil {
		return err
	}
	return tx.Run(ctx, "erase account", sqlErase(tx.Community, key))
}
