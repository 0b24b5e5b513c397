package trash

import (
	"context"
	"errors"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/automation/repos"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlSyncingCommunities = stmt.Query1[int, tenant.ID](`
SELECT c.id FROM (SELECT DISTINCT community_id FROM ingest.chat_syncs) AS s
JOIN ingest.communities_by_id(s.community_id) AS c ON c.deleting_at IS NULL
ORDER BY random() LIMIT $1`, stmt.Scans("chat_syncs"))

// SyncChats makes a page of huddle chats follow their deleted, restored or erased channel, in each of up to limit
// communities. It returns the number of communities, so 0 means that no work remains.
func (s *Server) SyncChats(ctx context.Context, limit int) (int, error) {
	due, err := sqlSyncingCommunities(limit).All(ctx, s.DB.Pool)
	for _, community := range due {
		_, syncErr := s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			held, err := sqlUnderHold(community).One(ctx, tx.Conn)
			switch {
			case err != nil:
				return fmt.Errorf("check for a legal hold: %w", err)
			case held: // Sweep erases the chats after the hold
				return channel.SyncQueuedChats(ctx, tx, nil)
			}
			return channel.SyncQueuedChats(ctx, tx, repos.EraseWithChannel)
		})
		err = errors.Join(err, syncErr)
	}
	return len(due), err
}
