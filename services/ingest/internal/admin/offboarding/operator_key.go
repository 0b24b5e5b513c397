package offboarding

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type operatorKeyRow struct{ Recorded, Founder nostr.PubKey }

// The founder is the owner who was added in the transaction that created the community.
var sqlOperatorKey = stmt.Query1[tenant.ID, operatorKeyRow](`
SELECT c.operator_key AS recorded, (SELECT m.pubkey FROM ingest.community_members m
    WHERE m.community_id = $1 AND m.role = 'owner' AND m.added_at = c.created_at
        AND NOT `+access.HasBan("$1", "m.pubkey")+` LIMIT 1) AS founder
FROM ingest.communities c WHERE c.id = $1`, stmt.Uses("community_members_owners"))

var sqlSetOperatorKey = stmt.Exec2[tenant.ID, nostr.PubKey](`
UPDATE ingest.communities SET operator_key = $2 WHERE id = $1`)

var errBannedOperatorKey = httpapi.Reject(errcode.Conflict,
	"the new operator key is banned; move its file away, and restart to create another key")

// setOperatorKey compares the all-in-one's operator key with the one that the community was created
// for. If they differ, the current key takes over the old key's role, channels and agents, and the
// old key is removed. A copy of the old key file would otherwise remain an owner. The old key is
// not banned, and none of its channels is deleted, because a file that is missing by mistake looks
// the same as a deliberate replacement (P20).
//
// The record is in the database, so restoring a backup into another data directory transfers the
// role to that directory's key. The old key keeps any role that it was given by hand in another
// community.
func (s *Server) setOperatorKey(
	ctx context.Context, c httpapi.Caller, in api.MemberRef,
) (out api.OperatorKeyChange, err error) {
	key, err := nip19.ParsePubKey(in.PubKey)
	if err != nil {
		return out, fault.Wrap(fault.Invalid, "pubkey must be a public key", err)
	}
	err = s.operate(ctx, c, in.CommunityRef, func(tx *txn.Tx) (err error) {
		out, err = followOperatorKey(ctx, tx, key)
		return err
	})
	return out, err
}

func followOperatorKey(ctx context.Context, tx *txn.Tx, key nostr.PubKey) (out api.OperatorKeyChange, err error) {
	row, err := sqlOperatorKey(tx.Community).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return out, fmt.Errorf("read operator key: %w", err)
	case row.Recorded == key:
		return out, nil
	case row.Recorded.IsZero() && row.Founder != key:
		return api.OperatorKeyChange{Founder: row.Founder}, nil
	case !row.Recorded.IsZero():
		if out.Removed, err = handOver(ctx, tx, row.Recorded, key); err != nil {
			return out, err
		}
	}
	return out, tx.Run(ctx, "record operator key", sqlSetOperatorKey(tx.Community, key))
}

// handOver gives key the role, channels and agents of old, and removes old. It returns old, or the zero key if
// old had no role. It deletes no channel and bans no key, because the key's file may be missing by mistake (P20).
func handOver(ctx context.Context, tx *txn.Tx, old, key nostr.PubKey) (removed nostr.PubKey, err error) {
	role, err := tx.ActiveRole(ctx, old)
	if err != nil || role == "" {
		return removed, err
	}
	switch barred, err := tx.IsBarred(ctx, key); {
	case err != nil:
		return removed, err
	case barred:
		return removed, errBannedOperatorKey
	}
	before, err := tx.StoredRole(ctx, key)
	if err != nil {
		return removed, err
	}
	k := command.Replacement{Old: old, New: key, Takeover: true}
	if err := channel.ReplaceMember(ctx, tx, k); err != nil {
		return removed, err
	}
	if err := membership.Inherit(ctx, tx, k); err != nil {
		return removed, err
	}
	after, err := tx.StoredRole(ctx, key)
	if err != nil {
		return removed, err
	}
	if err := account.FollowOwnership(ctx, tx, key, before, after); err != nil {
		return removed, err
	}
	if err := account.FollowOwnership(ctx, tx, old, role, ""); err != nil {
		return removed, err
	}
	if _, err := membership.Kick(ctx, tx, old); err != nil {
		return removed, err
	}
	tx.Audit(audit.IdentityTakenOver, audit.User(old).With("successor", key.String()).With("cause", "operator_key"))
	return old, tx.BumpACL(ctx)
}
