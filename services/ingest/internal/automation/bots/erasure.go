package bots

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// maxErasureNotices keeps an erasure's notices within a third of policy.MaxEmitBytes.
const maxErasureNotices = 50

type erasedWorkflows struct {
	Key   int64
	H     string
	Count int
}

// sqlErasedWorkflows counts the enabled workflows of keys $2 in up to $3 channels, starting with the most affected.
var sqlErasedWorkflows = stmt.Query3[tenant.ID, []nostr.PubKey, int, erasedWorkflows](`
SELECT d.channel_id AS key, d.h, count(*) FROM workflow.live_definitions d
WHERE d.community_id = $1 AND public.whole_community(d.community_id) AND array_position($2::bytea[], d.owner) > 0
    AND d.enabled AND EXISTS (SELECT FROM ingest.channels_by_id($1, d.channel_id) AS ch
        WHERE ch.archived_at IS NULL AND ch.type <> 'dm')
GROUP BY 1, 2 ORDER BY 3 DESC, 1 LIMIT $3`, stmt.ScansCommunity("definitions"))

// AnnounceErasure tells channels that they lose the workflows of a person who is about to be erased. The definitions
// are the person's events, so Announce would find nothing later. It names neither them nor the person. It requires the
// community lock.
func AnnounceErasure(ctx context.Context, tx *txn.Tx, keys []nostr.PubKey) error {
	channels, err := sqlErasedWorkflows(tx.Community, keys, maxErasureNotices).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("count workflows: %w", err)
	}
	for _, ch := range channels {
		text := fmt.Sprintf("%d workflows of this channel have been deleted, because their owner was erased.", ch.Count)
		if ch.Count == 1 {
			text = "1 workflow of this channel has been deleted, because its owner was erased."
		}
		admins, err := sqlChannelAdmins(tx.Community, ch.Key, maxTold).All(ctx, tx.Conn)
		if err != nil {
			return fmt.Errorf("list channel's admins: %w", err)
		}
		if err := emitNotice(ctx, tx, ch.H, text, admins...); err != nil {
			return err
		}
	}
	return nil
}
