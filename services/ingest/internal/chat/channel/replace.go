package channel

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/nip19"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type queueKeyNoticesArgs struct {
	Community tenant.ID
	Old       nostr.PubKey
	New       nostr.PubKey
	Moderator nostr.PubKey
	Imported  bool
	Takeover  bool
}

type queueKeyNoticesRow struct {
	Channels      []int64
	Conversations []int64
}

// For each channel of key @old, queues a notice and makes the member list due now. Returns
// the IDs of those channels, and of the conversations among them.
var sqlQueueKeyNotices = stmt.Query[queueKeyNoticesArgs, queueKeyNoticesRow](`
WITH queued AS (
    INSERT INTO ingest.key_notices (community_id, channel_id, pubkey, replacement, actor, imported, takeover)
    SELECT @community, c.id, @old, @new, @moderator, @imported, @takeover FROM ingest.channels c
    WHERE c.community_id = @community AND c.id = ANY (ARRAY(
        SELECT m.channel_id FROM ingest.channel_members m WHERE m.community_id = @community AND m.pubkey = @old
        UNION ALL SELECT channel_id FROM ingest.hidden_members WHERE community_id = @community AND pubkey = @old))
    RETURNING channel_id
), due AS (
    UPDATE ingest.channels c SET members_due_at = least(members_due_at, now()) WHERE c.community_id = @community
        AND c.id = ANY (ARRAY(SELECT channel_id FROM queued))
    RETURNING c.id, c.type
)
SELECT ARRAY(SELECT id FROM due) AS channels, ARRAY(SELECT id FROM due WHERE type = 'dm') AS conversations`,
	stmt.Uses("channel_members_pubkey", "hidden_members_pubkey"))

// sqlRehashConversations recomputes participantsHash for conversations $2. One keeps its old hash if its
// participants already have another conversation, and remains usable by its ID.
var sqlRehashConversations = stmt.Exec2[tenant.ID, []int64](`
UPDATE ingest.channels c SET participants = q.hash
FROM (
    SELECT DISTINCT ON (hash) ids.id, (
        SELECT sha256(string_agg(m.pubkey, '' ORDER BY m.pubkey)) FROM ingest.channel_members m
        WHERE m.community_id = $1 AND m.channel_id = ids.id) AS hash
    FROM unnest($2::bigint[]) AS ids (id) ORDER BY hash, ids.id
) AS q
WHERE c.community_id = $1 AND c.id = ANY ($2) AND c.id = q.id
    AND NOT EXISTS (SELECT FROM ingest.channels o WHERE o.community_id = $1 AND o.participants = q.hash OFFSET 0)`,
	stmt.Uses("channel_members_pkey"))

type keyNoticeRow struct {
	PubKey, Replacement, Actor nostr.PubKey
	Imported, Takeover         bool
}

var sqlTakeKeyNotices = stmt.Query3[tenant.ID, int64, int, keyNoticeRow](`
DELETE FROM ingest.key_notices WHERE community_id = $1 AND channel_id = $2 AND pubkey = ANY (ARRAY(
    SELECT n.pubkey FROM ingest.key_notices n WHERE n.community_id = $1 AND n.channel_id = $2 LIMIT $3))
RETURNING pubkey, replacement, actor, imported, takeover`, stmt.Uses("key_notices_pkey"))

type currentKeysRow struct {
	Key, Current nostr.PubKey
}

var sqlCurrentKeys = stmt.Query2[tenant.ID, [][]byte, currentKeysRow](`
SELECT q.key, ` + access.CurrentKey("$1", "q.key") + ` AS current FROM unnest($2::bytea[]) AS q (key)`)

// The types of key notices.
const (
	keyReplaced    = "key_replaced"
	historyClaimed = "history_claimed"
	takenOver      = "taken_over"
)

// maxKeyNotices keeps one transaction's notices and member lists within policy.MaxEmitBytes.
const maxKeyNotices = 32

// ReplaceMember gives a replacement key the old key's place in every channel and conversation. A
// person can be in too many for one transaction to sign events in, so Store.SignMemberLists posts
// the announcements.
//
// It requires the community lock, and the old key must still own its agents.
func ReplaceMember(ctx context.Context, tx *txn.Tx, k command.Replacement) error {
	// Admins manage bots, and would gain their private channels.
	if err := tx.RejectBots(ctx, "access cannot be transferred from or to a bot", k.Old, k.New); err != nil {
		return err
	}
	args := queueKeyNoticesArgs{
		Community: tx.Community, Old: k.Old, New: k.New, Moderator: k.Moderator, Imported: k.Imported,
		Takeover: k.Takeover,
	}
	row, err := sqlQueueKeyNotices(args).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("queue key notices: %w", err)
	}
	if err := moveMember(ctx, tx, k, row.Channels); err != nil {
		return err
	}
	return tx.Run(ctx, "rehash conversations", sqlRehashConversations(tx.Community, row.Conversations))
}

// emitKeyNotices posts the notices that ReplaceMember queued, and reports whether there were any.
// Their tags let guests, who cannot read kind 8002, look up an author's current key.
func emitKeyNotices(ctx context.Context, tx *txn.Tx, ch *Channel) (bool, error) {
	rows, err := sqlTakeKeyNotices(tx.Community, ch.ID, maxKeyNotices).All(ctx, tx.Conn)
	if err != nil {
		return false, fmt.Errorf("take key notices: %w", err)
	}
	for _, row := range rows {
		n := notice{
			Type: keyReplaced, Target: row.PubKey.String(), Replacement: row.Replacement.String(),
		}
		if moderator := row.Actor; !moderator.IsZero() {
			n.Actor = moderator.String()
		}
		if row.Imported {
			n.Type = historyClaimed
		}
		if row.Takeover { // clients must not show the target's messages under another name
			n.Type = takenOver
		} else {
			tx.Emit(txn.Draft{Kind: nostr.KindSystemMessage, Channel: ch.H, Content: encode(n), Tags: nostr.Tags{
				{"h", ch.H}, {"p", n.Target}, {"replaced-by", n.Replacement}, {"transfer"},
			}})
		}
		// Every member of a large team claims a place in its open channels, which reveals nothing.
		if ch.Private || !row.Imported {
			tx.Emit(keyMessage(ch, n))
		}
		added := row.Replacement
		tx.Emit(notification(ch, nostr.KindMemberAdded, added, cmp.Or(row.Actor, added)))
	}
	return len(rows) > 0, nil
}

// keyMessage returns a key notice as an ordinary message, which every client shows and counts as
// unread. NIP-27 links without p tags notify nobody.
func keyMessage(ch *Channel, n notice) txn.Draft {
	link := func(hex string) string {
		key, _ := nostr.ParsePubKey(hex)
		npub, _ := nip19.Ref{Type: nip19.PubKey, PubKey: key}.Encode() // a key always encodes
		return "nostr:" + npub
	}
	d := txn.Draft{Kind: nostr.KindChat, Channel: ch.H, Tags: nostr.Tags{
		{"h", ch.H}, {kind.NoticeTag, n.Type}, {"target", n.Target}, {"replacement", n.Replacement},
	}}
	d.Content = link(n.Replacement) + " now has the place of " + link(n.Target) + " here. "
	switch {
	case n.Actor == "" && n.Type == keyReplaced:
		d.Content += "They hold both keys, and have moved their company account."
		return d
	case n.Actor == "":
		d.Content += "They verified the imported author's email address."
		return d
	case n.Type == takenOver:
		d.Content += "They are another person, who took over with the approval of two moderators."
	case n.Type == keyReplaced:
		d.Content += link(n.Actor) + " replaced the key."
	default:
		d.Content += link(n.Actor) + " assigned the imported author."
	}
	d.Tags = append(d.Tags, nostr.Tag{"actor", n.Actor})
	return d
}

// currentMembers returns members with each replaced key exchanged for its replacement.
func currentMembers(ctx context.Context, tx *txn.Tx, members map[nostr.PubKey]Role) (map[nostr.PubKey]Role, error) {
	current := make(map[nostr.PubKey]Role, len(members))
	query := sqlCurrentKeys(tx.Community, nostr.ByteSlices(slices.Collect(maps.Keys(members))))
	err := query.Each(ctx, tx.Conn, func(row currentKeysRow) error {
		if role := members[row.Key]; role.outranks(current[row.Current]) {
			current[row.Current] = role
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read current keys: %w", err)
	}
	return current, nil
}

// importedParticipants returns the participantsHash for an imported conversation. It is that of the
// listed keys if their current ones already have a conversation, as in sqlRehashConversations.
func importedParticipants(ctx context.Context, tx *txn.Tx, listed, current map[nostr.PubKey]Role) ([]byte, error) {
	keys := slices.Collect(maps.Keys(current))
	h, err := FindDirect(ctx, tx, keys)
	if h != "" {
		keys = slices.Collect(maps.Keys(listed))
	}
	return participantsHash(keys), err
}
