package moderation

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type formerAccessRow struct {
	FormerRole     policy.Role
	FormerChannels []channel.Former
	FormerGroups   []groups.Former
}

var sqlFormerAccess = stmt.Query2[tenant.ID, nostr.PubKey, formerAccessRow](`
SELECT former_role, former_channels, former_groups FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2`)

type keepFormerAccessArgs struct {
	Community tenant.ID
	Target    nostr.PubKey
	Role      policy.Role
	Channels  []channel.Former
	InGroups  []groups.Former
}

// sqlKeepFormerAccess skips agents, whose access must not outlast a change in their owner's.
var sqlKeepFormerAccess = stmt.Exec[keepFormerAccessArgs](`
UPDATE ingest.banned_pubkeys SET former_role = @role, former_channels = @channels, former_groups = @in_groups
WHERE community_id = @community AND pubkey = @target AND ` + access.OwnerOf("@community", "@target") + ` IS NULL`)

// liftedBan is the access that a deleted ban had taken from its user.
type liftedBan struct {
	PubKey   []byte
	Role     policy.Role
	Channels []channel.Former
	Groups   []groups.Former
}

// suspend is like ban, but records the target's memberships so that the end of the ban restores
// them. A moderator returns as a member, because any admin can lift a ban.
func suspend(ctx context.Context, tx *txn.Tx, s *Sanction) error {
	row, err := sqlFormerAccess(tx.Community, s.Target).One(ctx, tx.Conn)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return fmt.Errorf("read earlier ban: %w", err)
	}
	role, err := tx.Role(ctx, s.Target)
	if err != nil {
		return err
	}
	if role.Moderates() {
		role = policy.RoleMember
	}
	channels, err := channel.Memberships(ctx, tx, s.Target)
	if err != nil {
		return err
	}
	inGroups, err := groups.Memberships(ctx, tx, s.Target)
	if err != nil {
		return err
	}
	if err := ban(ctx, tx, s); err != nil {
		return err
	}
	return tx.Run(ctx, "record memberships", sqlKeepFormerAccess(keepFormerAccessArgs{
		Community: tx.Community, Target: s.Target, Role: cmp.Or(role, row.FormerRole),
		Channels: append(channels, row.FormerChannels...), InGroups: append(inGroups, row.FormerGroups...),
	}))
}

// liftBans runs a statement that deletes bans and returns them as liftedBan rows. It restores their
// users' access, and bumps the ACL version if there were any.
func liftBans(ctx context.Context, tx *txn.Tx, lift *stmt.Rows[liftedBan]) error {
	lifted, err := lift.All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("lift ban: %w", err)
	}
	for _, b := range lifted {
		if err := b.restore(ctx, tx); err != nil {
			return err
		}
		if err := tx.BumpACL(ctx, nostr.PubKey(b.PubKey)); err != nil {
			return err
		}
	}
	return nil
}

func (b liftedBan) restore(ctx context.Context, tx *txn.Tx) error {
	key := nostr.PubKey(b.PubKey)
	role, err := tx.Role(ctx, key) // the user can rejoin between a ban's expiry and its deletion
	if err != nil {
		return err
	}
	if role == "" && b.Role != "" {
		tx.Audit(audit.MemberAdded, audit.User(key).With("role", string(b.Role)).With("cause", "unban"))
		if _, err := membership.Upsert(ctx, tx, key, b.Role); err != nil {
			return err
		}
	}
	if err := groups.Rejoin(ctx, tx, key, b.Groups); err != nil {
		return err
	}
	return channel.Rejoin(ctx, tx, key, b.Channels)
}
