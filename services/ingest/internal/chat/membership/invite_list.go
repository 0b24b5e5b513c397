package membership

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// inviteIDBytes is the length of the prefix of a code's hash that identifies its invite.
const inviteIDBytes = 8

// Both statements scan at most MaxInvites rows. They leave out an operator's invite for a new owner, so
// that an admin cannot obstruct it.

var sqlListInvites = stmt.Query3[tenant.ID, int, nostr.PubKey, api.Invite](`
SELECT encode(substr(i.code_hash, 1, $2), 'hex') AS id, i.role, i.created_by,
    floor(extract(epoch FROM i.expires_at))::bigint AS expires_at, i.uses, coalesce(i.max_uses, 0) AS max_uses,
    (SELECT array_agg(ch.h ORDER BY ch.h) FROM unnest(i.channels) AS named (id)
        CROSS JOIN ingest.channels_by_id($1, named.id) AS ch WHERE `+access.SeesChannel("$1", "ch", "$3")+`) AS channels
FROM ingest.invites i
WHERE i.community_id = $1 AND public.whole_community(i.community_id) AND i.role <> 'owner' AND i.expires_at > now()
    AND coalesce(i.uses < i.max_uses, true)
    AND `+access.Moderator("$1", "i.created_by")+`
ORDER BY i.expires_at DESC, i.code_hash`, stmt.ScansCommunity("invites"))

var sqlRevokeInvite = stmt.Exec2[tenant.ID, []byte](`
DELETE FROM ingest.invites
WHERE community_id = $1 AND public.whole_community(community_id) AND role <> 'owner'
    AND substring(code_hash FOR octet_length($2::bytea)) = $2`,
	stmt.ScansCommunity("invites"))

var errNoSuchInvite = fault.New(fault.NotFound, "invite not found")

// ListInvites implements api.ListInvites.
func (s *Store) ListInvites(ctx context.Context, c httpapi.Caller, _ api.Empty) (list api.InviteList, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		err := requireModerator(ctx, r)
		if err != nil {
			return err
		}
		list.Invites, err = sqlListInvites(r.Community, inviteIDBytes, r.Actor).All(ctx, r.Conn)
		return err
	})
	return list, err
}

// RevokeInvite implements api.RevokeInvite.
func (s *Store) RevokeInvite(ctx context.Context, c httpapi.Caller, in api.InviteRef) (out api.Empty, err error) {
	id, err := hex.DecodeString(in.ID)
	if err != nil || len(id) != inviteIDBytes {
		return out, fault.New(fault.Invalid, fmt.Sprintf("an invite ID has %d hex digits", 2*inviteIDBytes))
	}
	_, err = AsModerator(ctx, s.db, c.Community, c.PubKey, stepup.Revocation, func(tx *txn.Tx) error {
		tag, err := sqlRevokeInvite(tx.Community, id).Exec(ctx, tx.Conn)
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
