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

// sqlListedSeats returns the memberships of users $2, except in conversations.
var sqlListedSeats = stmt.Query2[tenant.ID, []nostr.PubKey, changedRow](`
SELECT m.channel_id, m.pubkey, m.role, `+position+` AS position FROM unnest($2::bytea[]) AS q (pubkey)
CROSS JOIN LATERAL (SELECT * FROM ingest.channel_members WHERE community_id = $1 AND pubkey = q.pubkey OFFSET 0) AS m
JOIN ingest.channels_by_id($1, m.channel_id) AS c ON c.type <> 'dm'`, stmt.Uses("channel_members_pubkey"))

// sqlBannedMembers omits owners, and those whom a linked group has added.
var sqlBannedMembers = stmt.Query2[tenant.ID, int64, nostr.PubKey](`
SELECT m.pubkey FROM ingest.channel_members m WHERE m.community_id = $1 AND m.channel_id = $2 AND NOT m.from_group
    AND m.role <> 'owner' AND NOT `+access.Listed("$1", "m.pubkey")+` AND NOT `+access.Retired("$1", "m.pubkey"),
	stmt.Uses("channel_members_pkey"))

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
// Nobody inherits a channel that loses its last owner. See access.StandsIn.
func RemoveFromAll(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) (bool, error) {
	pubkeys := nostr.ByteSlices(keys)
	hs, err := leaveChannels(ctx, tx, pubkeys, pubkeys)
	if err != nil {
		return false, err
	}
	return len(hs) > 0, emitMemberLists(ctx, tx, hs)
}

// DismissAgents is like RemoveFromAll for agents, but needs no emit budget. Store.SignMemberLists
// signs the new member lists.
func DismissAgents(ctx context.Context, tx *txn.Tx, agents []nostr.PubKey) error {
	_, err := leaveChannels(ctx, tx, nostr.ByteSlices(agents), [][]byte{})
	return err
}

// leaveChannels removes pubkeys, and the agents that owners brought, and returns the h values of
// the affected channels.
func leaveChannels(ctx context.Context, tx *txn.Tx, pubkeys, owners [][]byte) ([]string, error) {
	if err := tx.Run(ctx, "leave deleted channels", sqlLeaveHidden(tx.Community, pubkeys, owners)); err != nil {
		return nil, err
	}
	var seats []seat
	if err := sqlSeatsOf(tx.Community, pubkeys, owners).Each(ctx, tx.Conn, func(row seatsOfRow) error {
		seats = append(seats, seat{row.ChannelID, Member{Key: row.PubKey}})
		return nil
	}); err != nil {
		return nil, fmt.Errorf("read channel memberships: %w", err)
	}
	changes, err := deleteMembers(ctx, tx, seats)
	if err != nil {
		return nil, err
	}
	return recordInOrder(ctx, tx, changes)
}

// recordInOrder calls recordChanges, and returns the h values of the affected channels, oldest first.
func recordInOrder(ctx context.Context, tx *txn.Tx, changes []changedMember) ([]string, error) {
	affected, err := recordChanges(ctx, tx, changes)
	if err != nil {
		return nil, err
	}
	var hs []string
	for _, id := range slices.Sorted(maps.Keys(affected)) {
		hs = append(hs, affected[id])
	}
	return hs, nil
}

// Relist updates the member lists of the channels of keys, whose ban has begun or ended. Its requirements are
// those of RemoveFromAll.
func Relist(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) error {
	changes, err := collectChanges(ctx, tx, sqlListedSeats(tx.Community, keys))
	if err != nil {
		return err
	}
	hs, err := recordInOrder(ctx, tx, changes)
	if err != nil {
		return err
	}
	return emitMemberLists(ctx, tx, hs)
}

// removeBanned removes the banned members of a channel that becomes private. Other apps' lists do not show
// them to whoever makes that choice, so the end of a ban would let an outsider in. Owners stay, or an admin could
// take the channel this way.
func removeBanned(ctx context.Context, tx *txn.Tx, ch *Channel) error {
	banned, err := sqlBannedMembers(tx.Community, ch.ID).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find banned members: %w", err)
	}
	_, err = Remove(ctx, tx, ch, "banned", banned...)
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
	for _, h := range hs[:min(len(hs), MaxInlineChannels)] {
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
