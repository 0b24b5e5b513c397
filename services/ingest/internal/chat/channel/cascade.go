package channel

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type seatsOfRow struct {
	ChannelID int64
	PubKey    nostr.PubKey
}

// sqlSeatsOf returns the memberships of users $2, and of the agents that users $3 brought, except in
// conversations.
var sqlSeatsOf = stmt.Query3[tenant.ID, [][]byte, [][]byte, seatsOfRow](`
WITH agents AS (
    SELECT a.pubkey, a.owner FROM ingest.agents a WHERE a.owner = ANY ($3::bytea[]) AND a.community_id = $1
)
SELECT m.channel_id, m.pubkey FROM unnest($2::bytea[] || ARRAY(SELECT pubkey FROM agents)) AS q (pubkey)
CROSS JOIN LATERAL (SELECT * FROM ingest.channel_members WHERE community_id = $1 AND pubkey = q.pubkey OFFSET 0) AS m
WHERE (m.pubkey = ANY ($2) OR (m.pubkey, m.added_by) IN (SELECT pubkey, owner FROM agents))
    AND (SELECT c.type FROM ingest.channels c WHERE c.community_id = $1 AND c.id = m.channel_id) <> 'dm'`,
	stmt.Uses("agents_owner", "channel_members_pubkey"))

// Selects the admins and members m who can inherit channel c. It passes over agents whose owners brought
// them and are in the channel.
var selectHeirs = `SELECT m.pubkey ` + membersOf("c.id") + ` AND m.role IN ('admin', 'member')
        AND NOT EXISTS (SELECT FROM ingest.agents_by_pubkey(@community, m.pubkey) AS a
            WHERE a.owner = m.added_by AND ` + access.InChannel("@community", "c.id", "a.owner") + `)`

type ownerlessArgs struct {
	Community tenant.ID
	Channels  []int64
	Leaving   [][]byte
}

type ownerlessRow struct {
	ID        int64
	Abandoned bool
	Heir      []byte
}

// For each of channels @channels that has no owner, returns whether it is private and empty, and its
// next owner, if any. That is the longest-serving admin, or else the longest-serving member, or else a
// community owner who is not in @leaving.
//
// A guest of the community inherits only a private channel, and only if nobody else can. If that channel
// went to a community owner instead, demoting its members would be a way to get in. An imported author
// comes last.
var sqlOwnerless = stmt.Query[ownerlessArgs, ownerlessRow](`
SELECT c.id, c.visibility = 'private' AND NOT EXISTS (SELECT `+membersOf("c.id")+` OFFSET 0) AS abandoned, coalesce(
    (`+selectHeirs+` AND NOT `+access.Guest("@community", "m.pubkey")+`
        AND NOT `+access.Retired("@community", "m.pubkey")+`
    ORDER BY `+position+` LIMIT 1),
    (`+selectHeirs+` AND (c.visibility = 'private' OR NOT `+access.Guest("@community", "m.pubkey")+`)
    ORDER BY `+access.Retired("@community", "m.pubkey")+`, `+access.Guest("@community", "m.pubkey")+`,
        `+position+` LIMIT 1),
    (SELECT m.pubkey FROM ingest.community_members m
    WHERE m.community_id + 0 = @community AND `+position+` < '\x01' AND m.pubkey <> ALL (@leaving::bytea[])
    ORDER BY m.pubkey LIMIT 1)) AS heir
FROM unnest(@channels::bigint[]) AS q (id)
CROSS JOIN ingest.channels_by_id(@community, q.id) AS c
WHERE NOT EXISTS (SELECT `+ownersOf("c.id")+` OFFSET 0)`,
	stmt.Uses("channel_members_order", "community_members_order"))

const (
	// MaxInlineChannels is the maximum number of channels whose member lists RemoveFromAll signs in
	// its own transaction. Store.SignMemberLists signs the rest.
	MaxInlineChannels = 16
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
	return len(hs) > 0, emitMemberLists(ctx, tx, hs[:min(len(hs), MaxInlineChannels)])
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
	var seats []seat
	if err := sqlSeatsOf(tx.Community, pubkeys, owners).Each(ctx, tx.Conn, func(row seatsOfRow) error {
		seats = append(seats, seat{row.ChannelID, Member{Key: row.PubKey}})
		return nil
	}); err != nil {
		return nil, fmt.Errorf("read channel memberships: %w", err)
	}
	changes, err := deleteMembers(ctx, tx, seats)
	if err != nil || len(changes) == 0 {
		return nil, err
	}
	affected, err := recordChanges(ctx, tx, changes)
	if err != nil {
		return nil, err
	}
	var hs []string
	for _, id := range slices.Sorted(maps.Keys(affected)) {
		hs = append(hs, affected[id])
	}
	// An imported channel may never have had an owner, so it does not matter who left.
	return hs, settleOwnerless(ctx, tx, affected, pubkeys)
}

// settleOwnerless gives each of channels that has no owner a new one who is not among leaving. It deletes
// the empty private ones instead.
func settleOwnerless(ctx context.Context, tx *txn.Tx, channels map[int64]string, leaving [][]byte) error {
	args := ownerlessArgs{Community: tx.Community, Channels: slices.Sorted(maps.Keys(channels)), Leaving: leaving}
	list, err := sqlOwnerless(args).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find ownerless channels: %w", err)
	}
	var heirs []seat
	for _, c := range list {
		switch {
		case c.Abandoned:
			if err := dropChannel(ctx, tx, c.ID); err != nil {
				return err
			}
			tx.Audit(audit.ChannelDeleted, audit.Channel(channels[c.ID]).With("cause", "abandoned"))
		case c.Heir != nil:
			heir := Member{Key: nostr.PubKey(c.Heir), Role: RoleOwner}
			heirs = append(heirs, seat{c.ID, heir})
			auditMember(tx, channels[c.ID], heir, "succession")
		}
	}
	changes, err := putMembers(ctx, tx, heirs, true)
	if err != nil {
		return err
	}
	_, err = recordChanges(ctx, tx, changes)
	return err
}

// emitMemberLists emits the channels' member lists until the budget runs out. It skips long lists.
// A notice tells the clients that do not follow lists. It names nobody, because the user may have vanished.
func emitMemberLists(ctx context.Context, tx *txn.Tx, hs []string) error {
	if tx.Key == nil {
		return nil
	}
	budget := policy.MaxEmitBytes / 2 // leaves space for envelopes and the caller's events
	// One transaction can remove many keys, such as a leaver and their agents.
	for _, earlier := range tx.Effects.Drafts {
		budget -= len(earlier.Tags)*txn.MemberBytes + 2*eventBytes
	}
	for _, h := range hs {
		ch, err := Load(ctx, tx, h, nostr.PubKey{})
		if err != nil {
			return err
		}
		if !ch.Exists || ch.Members > policy.MaxInlineMembers {
			continue
		}
		budget -= ch.Members*txn.MemberBytes + 4*eventBytes
		if budget < 0 {
			return nil
		}
		EmitNotice(tx, ch, notice{Type: "members_changed"})
		if err := emitSnapshot(ctx, tx, ch, membersPart); err != nil {
			return err
		}
	}
	return nil
}
