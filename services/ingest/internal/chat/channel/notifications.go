package channel

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// notificationPage is the number of queued notifications that one transaction signs. People's messages wait for it.
const notificationPage = 50

type queueNotificationsArgs struct {
	Community      tenant.ID
	ChannelID      int64
	Actor          nostr.PubKey
	Added, Removed []nostr.PubKey
}

// sqlQueueNotifications keeps only a user's latest notification, which bounds the queue.
var sqlQueueNotifications = stmt.Exec[queueNotificationsArgs](`
INSERT INTO ingest.member_notifications (community_id, channel_id, pubkey, added, actor)
SELECT @community, @channel_id, q.pubkey, bool_or(q.added), @actor FROM (
    SELECT unnest(@added::bytea[]), true UNION ALL SELECT unnest(@removed::bytea[]), false) AS q (pubkey, added)
GROUP BY q.pubkey
ON CONFLICT (community_id, channel_id, pubkey) DO UPDATE SET added = excluded.added, actor = excluded.actor`)

// sqlNotifyingCommunities reads the communities only if some notification is queued.
var sqlNotifyingCommunities = stmt.Query1[int, tenant.ID](`
SELECT c.id FROM ingest.communities c
WHERE EXISTS (SELECT FROM ingest.member_notifications) AND c.deleting_at IS NULL
    AND EXISTS (SELECT FROM ingest.member_notifications n WHERE n.community_id = c.id OFFSET 0)
ORDER BY random() LIMIT $1`, stmt.Scans("communities", "member_notifications"))

type notificationRow struct {
	H             string
	Type          Type
	PubKey, Actor nostr.PubKey
	Added         bool
}

// sqlTakeNotifications deletes up to $2 notifications, and returns those that are still true. Another would arrive
// after the notification of the later change, and clients believe the last one.
var sqlTakeNotifications = stmt.Query2[tenant.ID, int, notificationRow](`
WITH taken AS (
    DELETE FROM ingest.member_notifications WHERE ctid = ANY (ARRAY(
        SELECT ctid FROM ingest.member_notifications WHERE community_id = $1 LIMIT $2))
    RETURNING channel_id, pubkey, actor, added
)
SELECT ch.h, ch.type, taken.pubkey, taken.actor, taken.added FROM taken
CROSS JOIN ingest.channels_by_id($1, taken.channel_id) AS ch
WHERE taken.added = (`+access.InChannel("$1", "taken.channel_id", "taken.pubkey")+`)`,
	stmt.ScansCommunity("member_notifications"))

// Notify tells users that tx.Actor has added them to ch (kind 44100) or removed them (kind 44101). Each needs an
// event of their own, so Notify leaves more than MaxNotified of them to Store.SendNotifications. Access never
// depends on these events.
func Notify(ctx context.Context, tx *txn.Tx, ch *Channel, added, removed []nostr.PubKey) error {
	if len(added)+len(removed) > MaxNotified {
		return NotifyLater(ctx, tx, ch, added, removed)
	}
	for _, key := range removed {
		notify(tx, ch, nostr.KindMemberRemoved, key)
	}
	for _, key := range added {
		notify(tx, ch, nostr.KindMemberAdded, key)
	}
	return nil
}

// NotifyLater is like Notify, but leaves all of the events to Store.SendNotifications.
func NotifyLater(ctx context.Context, tx *txn.Tx, ch *Channel, added, removed []nostr.PubKey) error {
	if tx.Key == nil {
		return nil
	}
	return tx.Run(ctx, "queue notifications", sqlQueueNotifications(queueNotificationsArgs{
		Community: tx.Community, ChannelID: ch.ID, Actor: tx.Actor, Added: added, Removed: removed,
	}))
}

// SendNotifications signs one page of queued notifications in each of up to limit communities. It returns the
// number of communities, so 0 means that no work remains.
func (s *Store) SendNotifications(ctx context.Context, limit int) (int, error) {
	if !s.db.CanSign() {
		return 0, nil
	}
	communities, err := sqlNotifyingCommunities(limit).All(ctx, s.db.Pool)
	for _, community := range communities {
		_, pageErr := s.db.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return emitNotifications(ctx, tx)
		})
		if !errors.Is(pageErr, txn.ErrNoCommunity) {
			err = errors.Join(err, pageErr)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("notify members: %w", err)
	}
	return len(communities), nil
}

func emitNotifications(ctx context.Context, tx *txn.Tx) error {
	return sqlTakeNotifications(tx.Community, notificationPage).Each(ctx, tx.Conn, func(row notificationRow) error {
		kind := nostr.KindMemberRemoved
		if row.Added {
			kind = nostr.KindMemberAdded
		}
		tx.Emit(notification(&Channel{H: row.H, Type: row.Type}, kind, row.PubKey, row.Actor))
		return nil
	})
}
