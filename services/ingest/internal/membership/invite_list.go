package membership

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nostrpb"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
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

// ListInvites returns the invites that can still be claimed.
func (s *InviteServer) ListInvites(
	ctx context.Context, req *ingestv1.ListInvitesRequest,
) (*ingestv1.ListInvitesResponse, error) {
	actor, err := nostrpb.Fixed[nostr.PubKey](req.GetActor(), "actor")
	if err != nil {
		return nil, err
	}
	resp := &ingestv1.ListInvitesResponse{}
	err = s.Store.db.Precheck(ctx, req.GetCommunity(), actor, func(r txn.Reader) error {
		err := requireModerator(ctx, r)
		if err != nil {
			return err
		}
		rows, _ := r.Conn.Query(ctx, sqlListInvites, r.Community) // CollectRows reports the error
		resp.Invites, err = pgx.CollectRows(rows, scanOpenInvite)
		return err
	})
	if err != nil {
		return nil, inviteError(err)
	}
	return resp, nil
}

func scanOpenInvite(row pgx.CollectableRow) (*ingestv1.OpenInvite, error) {
	invite := &ingestv1.OpenInvite{}
	var hash []byte
	var expiresAt time.Time
	if err := row.Scan(&hash, &invite.Role, &invite.CreatedBy, &expiresAt, &invite.Uses, &invite.MaxUses); err != nil {
		return nil, fmt.Errorf("read invite: %w", err)
	}
	invite.Id = hex.EncodeToString(hash[:inviteIDBytes])
	invite.ExpiresAt = timestamppb.New(expiresAt)
	return invite, nil
}

// RevokeInvite deletes an invite. Those who have claimed it remain members.
func (s *InviteServer) RevokeInvite(
	ctx context.Context, req *ingestv1.RevokeInviteRequest,
) (*ingestv1.RevokeInviteResponse, error) {
	actor, err := nostrpb.Fixed[nostr.PubKey](req.GetActor(), "actor")
	if err != nil {
		return nil, err
	}
	id, err := hex.DecodeString(req.GetId())
	if err != nil || len(id) != inviteIDBytes {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("an invite ID has %d hex digits", 2*inviteIDBytes))
	}
	_, err = AsModerator(ctx, s.Store.db, req.GetCommunity(), actor, func(tx *txn.Tx) error {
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
	switch {
	case errors.Is(err, errNoSuchInvite):
		return nil, errNoSuchInvite
	case err != nil:
		return nil, inviteError(err)
	}
	return &ingestv1.RevokeInviteResponse{}, nil
}
