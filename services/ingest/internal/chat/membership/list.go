package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// position orders a member in the list. See ingest.list_position.
const position = `ingest.list_position(role, added_at, pubkey)`

type listMembersRow struct {
	PubKey nostr.PubKey
	Role   string
	Last   []byte
}

// sqlListMembers lists owners, then admins, then members, each in order of joining. It reads the recent bans
// once, which saves a lookup for each member.
var sqlListMembers = stmt.Query2[tenant.ID, int, listMembersRow](`
SELECT pubkey, role, `+position+` AS last FROM ingest.community_members m
WHERE community_id + 0 = $1 AND m.pubkey NOT IN (SELECT b.pubkey FROM ingest.banned_pubkeys b
    WHERE b.community_id + 0 = $1 AND b.kept_since IS NOT NULL AND (b.expires_at > now()) IS NOT FALSE)
ORDER BY `+position+` LIMIT $2`, stmt.Uses("banned_pubkeys_kept", "community_members_order"))

var sqlListsDue = stmt.Query1[int, tenant.ID](`
SELECT id FROM ingest.communities WHERE members_due_at <= now() ORDER BY members_due_at LIMIT $1`,
	stmt.Uses("communities_members_due"), stmt.WallClock("only signs a list"))

// A second replica finds that the list is no longer due.
var sqlClaimList = stmt.Exec1[tenant.ID](`
UPDATE ingest.communities SET members_due_at = NULL WHERE id = $1 AND members_due_at <= now()`)

// sqlDeferList makes the list due if it shows position $3. Only the first change sets the due time, so
// later changes are signed together with it.
var sqlDeferList = stmt.Exec3[tenant.ID, float64, []byte](`
UPDATE ingest.communities SET members_due_at = now() + make_interval(secs => $2)
WHERE id = $1 AND members_due_at IS NULL AND (last_listed IS NULL OR $3 <= last_listed)`)

// Records that the list is current and was cut at position $2.
var sqlClearDue = stmt.Exec2[tenant.ID, []byte](`
UPDATE ingest.communities SET members_due_at = NULL, last_listed = $2
WHERE id = $1 AND (members_due_at IS NOT NULL OR last_listed IS DISTINCT FROM $2)`)

type entryRow struct {
	Role     policy.Role
	Position []byte
	HasBan   bool
}

var sqlEntry = stmt.Query2[tenant.ID, nostr.PubKey, entryRow](`
SELECT role, ` + position + ` AS position, ` + access.HasBan("$1", "$2") + ` AS has_ban
FROM ingest.community_members_by_pubkey($1, $2)`)

const (
	// maxListed keeps the member list, at up to 90 bytes per entry, within policy.MaxEmitBytes.
	maxListed = kind.MaxCommunityMembers
	// briefListed is the number of other members in an OwnList.
	briefListed = 16
)

// roleDescriptions is published as kind 33534.
var roleDescriptions = []struct {
	role               policy.Role
	label, description string
}{
	{policy.RoleOwner, "Owner", "Runs the community and appoints its admins."},
	{policy.RoleAdmin, "Admin", "Invites and removes members, and moderates."},
	{policy.RoleMember, "Member", "Reads and writes."},
	{policy.RoleGuest, "Guest", "Reads and writes only in the channels that they were added to."},
}

// Relist tells clients that a user's ban has begun or ended. The signed lists omit a banned user, so clients see
// that as leaving or joining. It needs an emit budget of policy.MaxEmitBytes.
func Relist(ctx context.Context, tx *txn.Tx, user nostr.PubKey) error {
	agents, _, err := agentsOf(ctx, tx, user)
	if err != nil {
		return err
	}
	if err := channel.Relist(ctx, tx, append(agents, user)); err != nil {
		return err
	}
	entry, err := sqlEntry(tx.Community, user).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return fmt.Errorf("read member: %w", err)
	case entry.HasBan:
		emitRemoved(tx, user)
	default:
		emitAdded(tx, user, entry.Role)
	}
	return updateList(ctx, tx, entry.Position)
}

func emitAdded(tx *txn.Tx, user nostr.PubKey, role policy.Role) {
	tx.Emit(txn.Draft{
		Kind: nostr.KindRelayMemberAdded, Tags: nostr.Tags{{"-"}, {"p", user.String()}, {"role", string(role)}},
	})
}

func emitRemoved(tx *txn.Tx, user nostr.PubKey) {
	tx.Emit(txn.Draft{Kind: nostr.KindRelayMemberRemoved, Tags: nostr.Tags{{"-"}, {"p", user.String()}}})
}

// updateList emits the member list after a change at the given position. It defers a long list to
// Store.SignMemberLists, unless the change is beyond its end.
func updateList(ctx context.Context, tx *txn.Tx, changed []byte) error {
	if tx.Key == nil {
		return nil
	}
	list, last, err := memberTags(ctx, tx.Reader, policy.MaxInlineMembers+1)
	if err != nil {
		return err
	}
	if last != nil {
		return tx.Run(ctx, "defer member list", sqlDeferList(tx.Community, policy.MemberListDelay.Seconds(), changed))
	}
	emitList(tx, list)
	return tx.Run(ctx, "clear pending member list", sqlClearDue(tx.Community, nil))
}

// memberTags returns a member tag for each of up to limit members. If it reaches the limit, it also returns
// the last one's position.
func memberTags(ctx context.Context, r txn.Reader, limit int) (list nostr.Tags, last []byte, err error) {
	if err := sqlListMembers(r.Community, limit).Each(ctx, r.Conn, func(row listMembersRow) error {
		last = row.Last
		list = append(list, nostr.Tag{"member", row.PubKey.String(), row.Role})
		return nil
	}); err != nil {
		return nil, nil, fmt.Errorf("list members: %w", err)
	}
	if len(list) < limit {
		return list, nil, nil
	}
	return list, last, nil
}

// OwnList returns the tags of a kind 13534 that names the first few members and those of keys that are
// members, or nil if none of keys is.
func OwnList(ctx context.Context, r txn.Reader, keys []nostr.PubKey) (nostr.Tags, error) {
	var own nostr.Tags
	for _, key := range keys {
		role, err := r.ActiveRole(ctx, key)
		if err != nil {
			return nil, err
		}
		if role != "" {
			own = append(own, nostr.Tag{"member", key.String(), string(role)})
		}
	}
	if len(own) == 0 {
		return nil, nil
	}
	first, _, err := memberTags(ctx, r, briefListed)
	own = slices.DeleteFunc(own, func(t nostr.Tag) bool {
		return slices.ContainsFunc(first, func(listed nostr.Tag) bool { return listed.Value() == t.Value() })
	})
	return slices.Concat(nostr.Tags{{"-"}}, first, own), err
}

// emitList emits the member list (kind 13534) and, once per community, the role descriptions.
func emitList(tx *txn.Tx, list nostr.Tags) {
	tx.Emit(txn.Draft{Kind: nostr.KindRelayMembers, Tags: append(nostr.Tags{{"-"}}, list...)})
	for _, r := range roleDescriptions {
		tx.Emit(txn.Draft{Kind: nostr.KindRelayRole, Once: true, Tags: nostr.Tags{
			{"-"}, {"d", string(r.role)}, {"label", r.label}, {"description", r.description},
		}})
	}
}

// SignMemberLists signs up to limit deferred member lists that are due and returns the number
// found.
func (s *Store) SignMemberLists(ctx context.Context, limit int) (int, error) {
	if !s.db.CanSign() {
		return 0, nil
	}
	due, err := sqlListsDue(limit).All(ctx, s.db.Pool)
	for _, community := range due {
		err = errors.Join(err, s.db.Transact(ctx, func(tx *txn.Tx) error {
			switch err := tx.Enter(ctx, community); {
			case errors.Is(err, txn.ErrNoCommunity):
				return tx.Run(ctx, "cancel member list", sqlClearDue(community, nil))
			case err != nil:
				return err
			}
			tag, err := sqlClaimList(community).Exec(ctx, tx.Conn)
			if err != nil || tag.RowsAffected() == 0 {
				return err
			}
			list, last, err := memberTags(ctx, tx.Reader, maxListed)
			if err != nil {
				return err
			}
			emitList(tx, list)
			return tx.Run(ctx, "record end of member list", sqlClearDue(community, last))
		}))
	}
	if err != nil {
		return 0, fmt.Errorf("sign community member lists: %w", err)
	}
	return len(due), nil
}
