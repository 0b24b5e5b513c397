package membership

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/httpapi"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// inviteIDBytes is the length of the prefix of a code's hash that identifies its invite.
const inviteIDBytes = 8

// Both statements scan at most MaxInvites rows. They leave out an operator's invite for a new owner,
// so that an admin cannot obstruct it.
var (
	// Indexes: invites_pkey, community_members_pkey, agents_pkey, banned_pubkeys_pkey.
	sqlListInvites = `
SELECT i.code_hash, i.role, i.created_by, i.expires_at, i.uses, coalesce(i.max_uses, 0)
FROM ingest.invites i
WHERE i.community_id = $1 AND i.role <> 'owner' AND i.expires_at > now() AND coalesce(i.uses < i.max_uses, true)
    AND ` + access.Moderator("$1", "i.created_by") + `
ORDER BY i.expires_at DESC, i.code_hash`

	// Index: invites_pkey.
	sqlRevokeInvite = `
DELETE FROM ingest.invites
WHERE community_id = $1 AND role <> 'owner' AND substring(code_hash FOR octet_length($2::bytea)) = $2`
)

var errNoSuchInvite = fault.New(fault.NotFound, "invite not found")

// ListInvites implements api.ListInvites.
func (s *Store) ListInvites(ctx context.Context, c httpapi.Caller, _ api.Empty) (list api.InviteList, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		err := requireModerator(ctx, r)
		if err != nil {
			return err
		}
		rows, _ := r.Conn.Query(ctx, sqlListInvites, r.Community) // CollectRows reports the error
		list.Invites, err = pgx.CollectRows(rows, scanOpenInvite)
		return err
	})
	return list, err
}

func scanOpenInvite(row pgx.CollectableRow) (invite api.Invite, err error) {
	var hash, creator []byte
	var expiresAt time.Time
	if err := row.Scan(&hash, &invite.Role, &creator, &expiresAt, &invite.Uses, &invite.MaxUses); err != nil {
		return invite, fmt.Errorf("read invite: %w", err)
	}
	invite.ID = hex.EncodeToString(hash[:inviteIDBytes])
	invite.CreatedBy = nostr.PubKey(creator)
	invite.ExpiresAt = expiresAt.Unix()
	return invite, nil
}

// RevokeInvite implements api.RevokeInvite.
func (s *Store) RevokeInvite(ctx context.Context, c httpapi.Caller, in api.InviteRef) (out api.Empty, err error) {
	id, err := hex.DecodeString(in.ID)
	if err != nil || len(id) != inviteIDBytes {
		return out, fault.New(fault.Invalid, fmt.Sprintf("an invite ID has %d hex digits", 2*inviteIDBytes))
	}
	_, err = AsModerator(ctx, s.db, c.Community, c.PubKey, func(tx *txn.Tx) error {
		tag, err := tx.Conn.Exec(ctx, sqlRevokeInvite, tx.Community, id)
		if err != nil {
			return fmt.Errorf("revoke invite: %w", err)
		}
		if tag.RowsAffected() == 0 {
			return errNoSuchInvite
		}
		tx.Audit(audit.InviteRevoked, audit.Object{Type: "invite", ID: hex.EncodeToString(id)})
		return nil
	})
	return out, err
}
