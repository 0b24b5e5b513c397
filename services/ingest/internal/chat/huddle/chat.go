package huddle

import (
	"context"
	"fmt"
	"uuid"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// sqlFinishRoom deletes huddle $2, and remembers its parent for as long as its backing channel exists.
var sqlFinishRoom = stmt.Exec2[tenant.ID, uuid.UUID](`
WITH r AS (DELETE FROM ingest.huddles WHERE community_id = $1 AND id = $2 RETURNING channel_id, parent_id)
INSERT INTO ingest.huddle_chats (community_id, channel_id, parent_id)
SELECT $1, r.channel_id, r.parent_id FROM r
WHERE EXISTS (SELECT FROM ingest.channels_by_id($1, r.channel_id))
ON CONFLICT (community_id, channel_id) WHERE channel_id IS NOT NULL DO UPDATE SET parent_id = excluded.parent_id`)

type strayReadersRow struct {
	H      string
	PubKey nostr.PubKey
}

// sqlStrayReaders returns the members who cannot see the parent, for the chats that depend on channels
// $2 and the chats of guests $3. A bot stays while the user who added it can. Unlike sqlUnentitled, it
// ignores admission, because nobody can join again after a lease is restored. For the same reason, it skips a
// deleted parent until that is restored.
var sqlStrayReaders = stmt.Query3[tenant.ID, []int64, [][]byte, strayReadersRow](`
WITH chats AS (
    SELECT channel_id, parent_id FROM ingest.huddle_chats WHERE community_id = $1 AND parent_id = ANY (ARRAY(
        SELECT p.id FROM unnest($2::bigint[]) AS q (id)
        JOIN ingest.channels_by_id($1, q.id) AS p ON p.deleted_at IS NULL))
    UNION
    SELECT channel_id, parent_id FROM unnest($2 || ARRAY(
        SELECT unnest(ARRAY(SELECT channel_id FROM ingest.channel_members WHERE community_id = $1 AND pubkey = q.key))
        FROM unnest($3::bytea[]) AS q (key))
    ) AS wanted (key)
    CROSS JOIN ingest.huddle_chats_by_channel_id($1, wanted.key) AS chat
)
SELECT (SELECT b.h FROM ingest.channels b WHERE b.community_id = $1 AND b.id = chats.channel_id) AS h, m.pubkey
FROM chats
JOIN ingest.channels_by_id($1, chats.parent_id) AS p ON p.deleted_at IS NULL
CROSS JOIN LATERAL (
    SELECT m.pubkey, m.role, m.added_by FROM ingest.channel_members m
    WHERE m.community_id = $1 AND m.channel_id = chats.channel_id OFFSET 0) AS m
WHERE NOT `+access.SeesChannel("$1", "p", "m.pubkey")+`
    AND NOT (m.role = 'bot' AND m.added_by IS NOT NULL AND `+access.SeesChannel("$1", "p", "m.added_by")+`)`,
	stmt.Uses("channel_members_pkey", "channel_members_pubkey", "huddle_chats_parent"))

// dropReaders ends the access to finished huddles' chats that tx has left without a source.
func dropReaders(ctx context.Context, tx *txn.Tx) error {
	changed := tx.Effects.Access
	if len(changed.Channels) == 0 && len(changed.Guests) == 0 {
		return nil
	}
	strays := map[string][]nostr.PubKey{}
	query := sqlStrayReaders(tx.Community, changed.Channels, changed.Guests)
	if err := query.Each(ctx, tx.Conn, func(row strayReadersRow) error {
		strays[row.H] = append(strays[row.H], row.PubKey)
		return nil
	}); err != nil {
		return fmt.Errorf("check readers of huddle chats: %w", err)
	}
	for h, keys := range strays {
		ch, err := channel.Load(ctx, tx, h, nostr.PubKey{})
		if err != nil {
			return err
		}
		if _, err := channel.Remove(ctx, tx, ch, "huddle", keys...); err != nil {
			return err
		}
	}
	return nil
}
