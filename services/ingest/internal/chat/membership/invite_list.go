package membership

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// inviteID returns the first half of a code's hash, in the form of a UUID, which Buzz's apps require.
func inviteID(hash []byte) string { return uuid.UUID(hash).String() }

// parseInviteID returns the prefix of a hash. Earlier releases have left IDs of 16 hex digits in the audit log and in
// the journal.
func parseInviteID(id string) ([]byte, error) {
	prefix, err := hex.DecodeString(strings.ReplaceAll(id, "-", ""))
	if err != nil || len(prefix) != 8 && len(prefix) != 16 {
		return nil, fault.New(fault.Invalid, "an invite's ID is a UUID")
	}
	return prefix, nil
}

// Both statements scan at most MaxInvites rows. They leave out an operator's invite for a new owner, so
// that an admin cannot obstruct it.

var sqlListInvites = stmt.Query2[tenant.ID, nostr.PubKey, api.Invite](`
SELECT encode(substr(i.code_hash, 1, 16), 'hex')::uuid::text AS id, i.role, i.created_by,
    floor(extract(epoch FROM i.created_at))::bigint AS created_at, 'active' AS status, NULL::bigint AS revoked_at,
    floor(extract(epoch FROM i.expires_at))::bigint AS expires_at, i.uses, i.uses AS use_count, i.max_uses,
    (SELECT array_agg(ch.h ORDER BY ch.h) FROM unnest(i.channels) AS named (id)
        CROSS JOIN ingest.channels_by_id($1, named.id) AS ch WHERE `+access.SeesChannel("$1", "ch", "$2")+`) AS channels
FROM ingest.invites i
WHERE i.community_id = $1 AND public.whole_community(i.community_id) AND i.role <> 'owner' AND i.expires_at > now()
    AND coalesce(i.uses < i.max_uses, true)
    AND `+access.Moderator("$1", "i.created_by")+`
ORDER BY i.created_at DESC, i.expires_at DESC, i.code_hash`, stmt.ScansCommunity("invites"))

var sqlRevokeInvite = stmt.Query2[tenant.ID, []byte, []byte](`
DELETE FROM ingest.invites
WHERE community_id = $1 AND public.whole_community(community_id) AND role <> 'owner'
    AND substring(code_hash FOR octet_length($2::bytea)) = $2
RETURNING code_hash`, stmt.ScansCommunity("invites"))

// ListInvites implements api.ListInvites.
func (s *Store) ListInvites(ctx context.Context, c httpapi.Caller, _ api.Empty) (list api.InviteList, err error) {
	err = s.db.Precheck(ctx, c.Community, c.PubKey, func(r txn.Reader) error {
		err := requireModerator(ctx, r)
		if err != nil {
			return err
		}
		list.Invites, err = sqlListInvites(r.Community, r.Actor).All(ctx, r.Conn)
		return err
	})
	return list, err
}

// RevokeInvite implements api.RevokeInvite.
func (s *Store) RevokeInvite(ctx context.Context, c httpapi.Caller, in api.InviteRef) (api.Empty, error) {
	_, err := s.revokeInviteLink(ctx, c, api.InviteSelector{ID: in.ID})
	if fault.ReasonOf(err) == fault.NotFound {
		err = fault.New(fault.NotFound, "invite not found")
	}
	return api.Empty{}, err
}

func (s *Store) revokeInviteLink(
	ctx context.Context, c httpapi.Caller, in api.InviteSelector,
) (out api.RevokedInvite, err error) {
	prefix := policy.HashInviteCode(in.Code)
	if in.Code == "" {
		if prefix, err = parseInviteID(in.ID); err != nil {
			return out, err
		}
	}
	_, err = AsModerator(ctx, s.db, c.Community, c.PubKey, stepup.Revocation, func(tx *txn.Tx) error {
		hash, err := sqlRevokeInvite(tx.Community, prefix).One(ctx, tx.Conn)
		switch {
		case errors.Is(err, pgx.ErrNoRows):
			return fault.New(fault.NotFound, "invite_not_found") // Buzz's apps show no other text
		case err != nil:
			return fmt.Errorf("revoke invite: %w", err)
		}
		out = api.RevokedInvite{ID: inviteID(hash), RevokedAt: tx.Now}
		tx.Audit(audit.InviteRevoked, InviteObject(hash))
		return nil
	})
	return out, err
}
