package channel

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

var (
	// Removes users $2, and the agents that users $4 brought, from all channels except conversations,
	// and deletes their invites. For each affected channel, it bumps the ACL version, schedules a new
	// member list, and returns its keys.
	// Indexes: agents_owner, channel_members_pubkey, channel_invites_pkey, channels_pkey.
	sqlLeaveChannels = `
WITH agents AS (
    SELECT a.pubkey, a.owner FROM ingest.agents a WHERE a.owner = ANY ($4::bytea[]) AND a.community_id = $1
), deleted AS (
    DELETE FROM ingest.channel_members m
    USING ingest.channels c
    WHERE m.community_id = $1 AND m.pubkey = ANY ($2::bytea[] || ARRAY(SELECT pubkey FROM agents))
        AND (m.pubkey = ANY ($2) OR (m.pubkey, m.added_by) IN (SELECT pubkey, owner FROM agents))
        AND c.community_id = $1 AND c.id = m.channel_id AND c.type <> 'dm'
    RETURNING m.channel_id, m.pubkey
), invites AS (
    DELETE FROM ingest.channel_invites i
    USING deleted d WHERE i.community_id = $1 AND i.channel_id = d.channel_id AND i.created_by = d.pubkey
), left_channels AS (
    SELECT channel_id FROM deleted GROUP BY channel_id
), bumped AS (
    UPDATE ingest.channels c SET acl_version = acl_version + 1,
        members_due_at = coalesce(members_due_at, now() + make_interval(secs => $3))
    FROM left_channels l WHERE c.community_id = $1 AND c.id = l.channel_id
    RETURNING c.id, c.h
)
SELECT id, h FROM bumped ORDER BY id`

	// In each ownerless channel, promotes the longest-serving admin, or else the longest-serving
	// member. It passes over agents whose owners brought them and are in the channel.
	//
	// A guest of the community inherits only a private channel, and only if nobody else can. If that
	// channel went to a community owner instead, demoting its members would be a way to get in. An
	// imported author comes last.
	// Indexes: channel_members_pkey, agents_pkey, community_members_pkey, channels_pkey.
	sqlInheritChannels = `
UPDATE ingest.channel_members m SET role = 'owner', added_by = NULL
FROM unnest($2::bigint[]) AS q (channel_id)
CROSS JOIN LATERAL (
    SELECT successor.pubkey FROM ingest.channel_members successor
    WHERE successor.community_id = $1 AND successor.channel_id = q.channel_id AND successor.role IN ('admin', 'member')
        AND NOT EXISTS (SELECT FROM ingest.channel_members o
            WHERE o.community_id = $1 AND o.channel_id = q.channel_id AND o.role = 'owner')
        AND NOT EXISTS (SELECT FROM ingest.agents a
            JOIN ingest.channel_members o ON o.community_id = $1 AND o.channel_id = q.channel_id AND o.pubkey = a.owner
            WHERE a.community_id = $1 AND a.pubkey = successor.pubkey AND a.owner = successor.added_by)
        AND (NOT ` + access.Guest("$1", "successor.pubkey") + ` OR EXISTS (SELECT FROM ingest.channels c
            WHERE c.community_id = $1 AND c.id = q.channel_id AND c.visibility = 'private' OFFSET 0))
    ORDER BY ` + access.Retired("$1", "successor.pubkey") + `, ` + access.Guest("$1", "successor.pubkey") + `,
        successor.role, successor.added_at, successor.pubkey LIMIT 1
) AS next
WHERE m.community_id = $1 AND m.channel_id = q.channel_id AND m.pubkey = next.pubkey
RETURNING m.channel_id, m.pubkey`

	// Gives the channels that are still ownerless to a community owner not in $3. Skips empty private
	// channels.
	// Indexes: community_members_pkey, channels_pkey, channel_members_pkey.
	sqlAdoptChannels = `
INSERT INTO ingest.channel_members (community_id, channel_id, pubkey, role)
SELECT $1, c.id, o.pubkey, 'owner'
FROM unnest($2::bigint[]) AS q (channel_id)
JOIN ingest.channels c ON c.community_id = $1 AND c.id = q.channel_id
CROSS JOIN LATERAL (
    SELECT pubkey FROM ingest.community_members
    WHERE community_id = $1 AND role = 'owner' AND pubkey <> ALL ($3::bytea[]) ORDER BY pubkey LIMIT 1) AS o
WHERE NOT EXISTS (
        SELECT FROM ingest.channel_members m WHERE m.community_id = $1 AND m.channel_id = c.id AND m.role = 'owner')
    AND (c.visibility = 'open'
        OR EXISTS (SELECT FROM ingest.channel_members m WHERE m.community_id = $1 AND m.channel_id = c.id))
ON CONFLICT (community_id, channel_id, pubkey) DO UPDATE SET role = excluded.role, added_by = NULL
RETURNING channel_id, pubkey`

	// Returns the private channels in $2 that have no members.
	// Indexes: channels_pkey, channel_members_pkey.
	sqlAbandonedChannels = `
SELECT c.id, c.h
FROM unnest($2::bigint[]) AS q (channel_id)
JOIN ingest.channels c ON c.community_id = $1 AND c.id = q.channel_id AND c.visibility = 'private'
WHERE NOT EXISTS (SELECT FROM ingest.channel_members m WHERE m.community_id = $1 AND m.channel_id = c.id)
ORDER BY c.id`
)

const (
	// maxInlineChannels is the maximum number of channels whose member lists RemoveFromAll signs in
	// its own transaction. Store.SignMemberLists signs the rest.
	maxInlineChannels = 16
	// eventBytes is the approximate JSON size of an event without tags or content.
	eventBytes = 512
)

// RemoveFromAll removes users who are leaving the community from all of its channels, together with
// the agents that they brought, and reports whether they were in any. Conversations keep their
// participants. It requires the community lock and an emit budget of policy.MaxEmitBytes.
//
// A channel that loses its last owner passes to a remaining admin or member, or else to a community
// owner. An empty private channel is deleted, because it would be unreadable and still occupy its
// ID.
func RemoveFromAll(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) (bool, error) {
	pubkeys := keyBytes(keys)
	hs, err := leaveChannels(ctx, tx, pubkeys, pubkeys)
	if err != nil {
		return false, err
	}
	return len(hs) > 0, emitMemberLists(ctx, tx, hs[:min(len(hs), maxInlineChannels)])
}

// DismissAgents is like RemoveFromAll for agents, but needs no emit budget. Store.SignMemberLists
// signs the new member lists.
func DismissAgents(ctx context.Context, tx *txn.Tx, agents []nostr.PubKey) error {
	_, err := leaveChannels(ctx, tx, keyBytes(agents), [][]byte{})
	return err
}

func keyBytes(keys []nostr.PubKey) [][]byte {
	list := make([][]byte, len(keys))
	for i, key := range keys {
		list[i] = key[:]
	}
	return list
}

// leaveChannels removes pubkeys, and the agents that owners brought, and returns the h values of
// the affected channels.
func leaveChannels(ctx context.Context, tx *txn.Tx, pubkeys, owners [][]byte) ([]string, error) {
	rows, err := tx.Conn.Query(ctx, sqlLeaveChannels, tx.Community, pubkeys, policy.MemberListDelay.Seconds(), owners)
	if err != nil {
		return nil, fmt.Errorf("leave channels: %w", err)
	}
	var ids []int64
	var hs []string
	hByID := map[int64]string{}
	var id int64
	var h string
	_, err = pgx.ForEachRow(rows, []any{&id, &h}, func() error {
		hs = append(hs, h)
		ids = append(ids, id)
		hByID[id] = h
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("leave channels: %w", err)
	}
	if len(ids) > 0 {
		// An imported channel may never have had an owner, so it does not matter who left.
		if err := assignOwners(ctx, tx, hByID, sqlInheritChannels, tx.Community, ids); err != nil {
			return nil, fmt.Errorf("promote new channel owners: %w", err)
		}
		if err := assignOwners(ctx, tx, hByID, sqlAdoptChannels, tx.Community, ids, pubkeys); err != nil {
			return nil, fmt.Errorf("assign channels to community owner: %w", err)
		}
		if err := dropAbandoned(ctx, tx, ids); err != nil {
			return nil, err
		}
	}
	return hs, nil
}

// assignOwners runs a statement that returns (channel_id, pubkey) for each new owner, and audits
// the promotions.
func assignOwners(ctx context.Context, tx *txn.Tx, hByID map[int64]string, query string, args ...any) error {
	rows, err := tx.Conn.Query(ctx, query, args...)
	if err != nil {
		return err
	}
	var id int64
	var pubkey []byte
	_, err = pgx.ForEachRow(rows, []any{&id, &pubkey}, func() error {
		owner := audit.User(nostr.PubKey(pubkey)).In(hByID[id])
		tx.Audit(audit.ChannelMemberSet, owner.With("role", string(RoleOwner)).With("cause", "succession"))
		return nil
	})
	return err
}

// dropAbandoned deletes the empty private channels among channels.
func dropAbandoned(ctx context.Context, tx *txn.Tx, channels []int64) error {
	type abandoned struct {
		ID int64
		H  string
	}
	rows, err := tx.Conn.Query(ctx, sqlAbandonedChannels, tx.Community, channels)
	if err != nil {
		return fmt.Errorf("find abandoned channels: %w", err)
	}
	list, err := pgx.CollectRows(rows, pgx.RowToStructByPos[abandoned])
	if err != nil {
		return fmt.Errorf("find abandoned channels: %w", err)
	}
	for _, c := range list {
		if err := dropChannel(ctx, tx, c.ID); err != nil {
			return err
		}
		tx.Audit(audit.ChannelDeleted, audit.Channel(c.H).With("cause", "abandoned"))
	}
	return nil
}

// emitMemberLists emits the channels' member lists until the budget runs out. It skips long lists.
func emitMemberLists(ctx context.Context, tx *txn.Tx, hs []string) error {
	if tx.Key == nil {
		return nil
	}
	budget := policy.MaxEmitBytes / 2 // leaves space for envelopes and the caller's events
	for _, h := range hs {
		ch, err := Load(ctx, tx, h, nostr.PubKey{})
		if err != nil {
			return err
		}
		if !ch.Exists || ch.Members > policy.MaxInlineMembers {
			continue
		}
		budget -= ch.Members*txn.MemberBytes + 3*eventBytes
		if budget < 0 {
			return nil
		}
		if err := emitSnapshot(ctx, tx, ch, membersPart); err != nil {
			return err
		}
	}
	return nil
}
