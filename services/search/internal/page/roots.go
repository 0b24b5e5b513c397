package page

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

type rootsArgs struct {
	access.Reader
	Channel string
	Replies []nostr.ID
}

// sqlRoots returns the roots in a readable @channel of the threads that have or had @replies. A reply that a
// moderator has removed keeps its row, and one that its author has deleted leaves a tombstone. That can name
// the reply's parent in place of its root.
var sqlRoots = stmt.Query[rootsArgs, nostr.ID](access.ReaderCTE+`
SELECT DISTINCT c.id FROM unnest(@replies::bytea[]) AS q (id)
CROSS JOIN LATERAL (
    SELECT coalesce((
        SELECT t.thread_id FROM ingest.tombstones t
        WHERE t.community_id = @community AND t.id = q.id AND t.thread_id IS NOT NULL LIMIT 1
    ), (SELECT r.root_id FROM ingest.replies_by_id(@community, q.id) AS r)) AS id OFFSET 0
) AS named
LEFT JOIN ingest.replies_by_id(@community, named.id) AS parent ON true
CROSS JOIN ingest.reply_counts_by_id(@community, coalesce(parent.root_id, named.id)) AS c
WHERE `+access.ReaderAdmitted+` AND c.channel_id = (
    SELECT ch.id FROM ingest.channels_by_h(@community, @channel) AS ch WHERE `+access.ReadableChannel+`)`,
	stmt.Uses("tombstones_pkey"))

// readRoots selects the roots of Request.ThreadsOf for queueThreads, without adding them to the page.
func (b *builder) readRoots(ctx context.Context) error {
	if _, err := b.queryWithAccess(ctx); err != nil || !b.page.GetReadable() {
		return err
	}
	err := b.snapshot.Send(ctx, func(batch *pgx.Batch) {
		args := rootsArgs{Reader: b.Reader, Channel: b.Channel, Replies: b.ThreadsOf}
		sqlRoots(args).QueueAll(batch, func(roots []nostr.ID) error {
			b.roots = roots
			return nil
		})
	})
	if err != nil {
		return fmt.Errorf("read the roots of replies: %w", err)
	}
	return nil
}
