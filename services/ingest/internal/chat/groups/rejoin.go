package groups

import (
	"context"
	"fmt"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlManualMemberships = stmt.Query2[tenant.ID, nostr.PubKey, Former](`
SELECT m.handle, g.created_at, m.added_by IS NOT DISTINCT FROM m.pubkey AS self_added, m.added_by, m.added_at
FROM ingest.group_members m
JOIN ingest.groups_by_handle($1, m.handle) AS g ON g.source = 'manual'
WHERE m.pubkey = $2 AND m.community_id = $1`, stmt.Uses("group_members_pubkey"))

type rejoinArgs struct {
	Community       tenant.ID
	Key             nostr.PubKey
	Former          []Former
	MaxGroupMembers int
}

// sqlRejoin adds user @key to groups @former, unless they were deleted or have @max_group_members
// members. Returns their handles.
var sqlRejoin = stmt.Query[rejoinArgs, string](`
INSERT INTO ingest.group_members (community_id, handle, pubkey, added_by, added_at)
SELECT @community, g.handle, @key, CASE WHEN q.self_added THEN @key::bytea ELSE decode(q.added_by, 'base64') END,
    q.added_at
FROM jsonb_to_recordset(@former::jsonb)
    AS q (handle text, created_at timestamptz, self_added boolean, added_by text, added_at timestamptz)
JOIN ingest.groups_by_handle(@community, q.handle) AS g ON g.created_at = q.created_at
WHERE `+access.RoleOf("@community", "@key")+` <> ''
    AND `+memberCount+` < @max_group_members
ON CONFLICT DO NOTHING
RETURNING handle`, stmt.Uses("group_members_pkey"))

// sqlLeftChannels returns the linked channels that user $2 has left or was removed from.
var sqlLeftChannels = stmt.Query2[tenant.ID, nostr.PubKey, int64](`
SELECT g.channel_id FROM ingest.group_grants g
WHERE g.pubkey = $2 AND g.community_id = $1 AND NOT `+access.InChannel("$1", "g.channel_id", "$2"),
	stmt.Uses("group_grants_pubkey"))

type keepOutArgs struct {
	Community     tenant.ID
	Key           nostr.PubKey
	Former        []Former
	MaxQueuedKeys int
}

// sqlKeepOut keeps links from adding user @key to the channels in @former again. The sync ends a grant
// that no link calls for any more.
var sqlKeepOut = stmt.Exec[keepOutArgs](`
WITH granted AS (
    INSERT INTO ingest.group_grants (community_id, channel_id, pubkey)
    SELECT @community, c.id, @key FROM jsonb_to_recordset(@former::jsonb) AS q (left_channel bigint)
    CROSS JOIN ingest.channels_by_id(@community, q.left_channel) AS c
    WHERE ` + access.RoleOf("@community", "@key") + ` <> ''
    ON CONFLICT DO NOTHING RETURNING channel_id
)
INSERT INTO ingest.group_syncs AS s (community_id, channel_id, pubkeys)
SELECT @community, channel_id, ARRAY[@key::bytea] FROM granted
` + mergeQueued)

// Former is a membership of a manual group that Rejoin can restore.
type Former struct {
	Handle string `json:"handle"`
	// CreatedAt tells the group from a later one with the same handle.
	CreatedAt time.Time `json:"created_at"`
	// SelfAdded still holds if the key is replaced during the ban.
	SelfAdded bool      `json:"self_added"`
	AddedBy   []byte    `json:"added_by"`
	AddedAt   time.Time `json:"added_at"`
	// LeftChannel is set instead of the other fields for a linked channel that the user must not rejoin.
	LeftChannel int64 `json:"left_channel,omitzero" db:"-"`
}

// Memberships returns a user's manual groups, and the linked channels that the user has left. The
// result is never nil.
func Memberships(ctx context.Context, tx *txn.Tx, key nostr.PubKey) ([]Former, error) {
	list, err := sqlManualMemberships(tx.Community, key).All(ctx, tx.Conn)
	if err != nil {
		return nil, fmt.Errorf("read group memberships: %w", err)
	}
	if err := sqlLeftChannels(tx.Community, key).Each(ctx, tx.Conn, func(id int64) error {
		list = append(list, Former{LeftChannel: id})
		return nil
	}); err != nil {
		return nil, fmt.Errorf("read left channels: %w", err)
	}
	return list, nil
}

// Rejoin restores the manual groups of a user whose ban has ended, and gives them the groups that the
// provider now names. The next run of Store.Sweep updates the channels.
func Rejoin(ctx context.Context, tx *txn.Tx, key nostr.PubKey, former []Former) error {
	former = append([]Former{}, former...) // nil would be NULL
	args := keepOutArgs{Community: tx.Community, Key: key, Former: former, MaxQueuedKeys: maxQueuedKeys}
	err := tx.Run(ctx, "keep out of left channels", sqlKeepOut(args))
	if err != nil {
		return err
	}
	handles, err := sqlRejoin(rejoinArgs{
		Community: tx.Community, Key: key, Former: former, MaxGroupMembers: api.MaxGroupMembers,
	}).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("rejoin groups: %w", err)
	}
	for _, handle := range handles {
		if err := recordChange(ctx, tx, audit.GroupMemberAdded, handle, []nostr.PubKey{key}); err != nil {
			return err
		}
	}
	_, err = followProvider(ctx, tx, key)
	return err
}
