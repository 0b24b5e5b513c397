package moderation

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/groups"
	"github.com/apiary-relay/apiary/services/ingest/internal/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

var (
	// Index: banned_pubkeys_pkey.
	sqlFormerAccess = `
SELECT former_role, former_channels, former_groups FROM ingest.banned_pubkeys WHERE community_id = $1 AND pubkey = $2`

	// Skips agents, whose access must not outlast a change in their owner's.
	// Indexes: banned_pubkeys_pkey, agents_pkey.
	sqlKeepFormerAccess = `
UPDATE ingest.banned_pubkeys SET former_role = $3, former_channels = $4, former_groups = $5
WHERE community_id = $1 AND pubkey = $2 AND ` + access.OwnerOf("$1", "$2") + ` IS NULL`
)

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
	var formerRole policy.Role
	var formerChannels []channel.Former
	var formerGroups []groups.Former
	err := tx.Conn.QueryRow(ctx, sqlFormerAccess, tx.Community, s.Target[:]).
		Scan(&formerRole, &formerChannels, &formerGroups)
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
	return tx.Exec(ctx, "record memberships", sqlKeepFormerAccess, tx.Community, s.Target[:],
		cmp.Or(role, formerRole), append(channels, formerChannels...), append(inGroups, formerGroups...))
}

// liftBans runs a statement that deletes bans and returns them as liftedBan rows. It restores their
// users' access, and bumps the ACL version if there were any.
func liftBans(ctx context.Context, tx *txn.Tx, query string, args ...any) error {
	rows, _ := tx.Conn.Query(ctx, query, args...) // rows reports the error
	lifted, err := pgx.CollectRows(rows, pgx.RowToStructByPos[liftedBan])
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
