package trash

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// pageItems is the length of a page of the list.
const pageItems = 1000

// itemsOf returns a subquery with all items of a community.
func itemsOf(community string) string {
	return strings.ReplaceAll(`(
    SELECT 'channel' AS type, h AS id, id AS channel_id, deleted_at, deleted_by FROM ingest.channels
    WHERE community_id = COMMUNITY AND deleted_at IS NOT NULL
    UNION ALL
    SELECT 'message', encode(e.id, 'hex'), e.channel_id, b.decided_at, b.decided_by FROM ingest.events e
    CROSS JOIN ingest.banned_events_by_id(COMMUNITY, e.id) AS b WHERE e.community_id = COMMUNITY AND e.expires_at < 0
    UNION ALL
    SELECT 'file', encode(sha256, 'hex'), NULL, blocked_at, blocked_by FROM media.hidden_blobs
    WHERE community_id = COMMUNITY
    UNION ALL
    SELECT 'repository', name, channel_id, orphaned_at, orphaned_by FROM media.repositories
    WHERE community_id = COMMUNITY AND public.whole_community(community_id) AND orphaned_at IS NOT NULL
    OFFSET 0)`, "COMMUNITY", community)
}

// What itemsOf reads.
var (
	usesItems  = stmt.Uses("channels_deleted", "events_expiry")
	scansItems = stmt.ScansCommunity("blocked", "repositories")
)

type itemRow struct {
	api.TrashItem
	Position string
}

// sqlList omits the huddle chats that follow their channel.
var sqlList = stmt.Query3[tenant.ID, string, int, itemRow](`
SELECT i.type, i.id, i.deleted_at, p.position,
    coalesce(nullif(encode(i.deleted_by, 'hex'), repeat('0', 64)), '') AS deleted_by,
    coalesce((SELECT c.name FROM ingest.channels_by_id($1, i.channel_id) AS c), '') AS channel_name
FROM `+itemsOf("$1")+` AS i
CROSS JOIN LATERAL (SELECT encode(timestamptz_send(i.deleted_at), 'hex') || i.type || i.id) AS p (position)
WHERE ($2::text = '' OR p.position < $2) AND (i.type <> 'channel' OR i.deleted_by IS NOT NULL)
ORDER BY p.position DESC LIMIT $3`, usesItems, scansItems)

// dueItems ends a query for the items of community c that were deleted before $1. The period starts again when a
// legal hold ends. A huddle's chat waits for its channel, whose restore may not have reached it yet.
// Restoring an archive also sets hold_changed_at, so that the period starts again.
var dueItems = `FROM ` + itemsOf("c.id") + ` AS i
    WHERE NOT c.legal_hold AND greatest(i.deleted_at, c.hold_changed_at) < $1
        AND NOT public.is_backdated(greatest(i.deleted_at, c.hold_changed_at), $1)
        AND NOT (i.type = 'channel' AND i.deleted_by IS NULL AND EXISTS (
            SELECT FROM ingest.huddle_chats_by_channel_id(c.id, i.channel_id) AS chat
            CROSS JOIN ingest.channels_by_id(c.id, chat.parent_id) AS parent))`

var sqlDueCommunities = stmt.Query2[clock.Time, int, tenant.ID](`
SELECT c.id FROM ingest.communities c WHERE c.deleting_at IS NULL AND EXISTS (SELECT `+dueItems+` OFFSET 0)
ORDER BY random() LIMIT $2`, stmt.Scans("communities"), usesItems, scansItems)

var sqlDueItems = stmt.Query3[clock.Time, tenant.ID, int, api.TrashRef](`
SELECT due.* FROM ingest.communities_by_id($2) AS c
CROSS JOIN LATERAL (SELECT i.type, i.id `+dueItems+` LIMIT $3) AS due`, usesItems, scansItems)

// List implements api.ListTrash.
func (s *Server) List(ctx context.Context, _ httpapi.Caller, in api.TrashQuery) (api.TrashPage, error) {
	page := api.TrashPage{Items: []api.TrashItem{}}
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: in.Host})
	if err != nil {
		return page, err
	}
	rows, err := sqlList(community, in.Cursor, pageItems).All(ctx, s.DB.Pool)
	if err != nil {
		return page, fmt.Errorf("list trash: %w", err)
	}
	for _, row := range rows {
		page.Items = append(page.Items, row.TrashItem)
	}
	if len(rows) == pageItems {
		page.Next = rows[pageItems-1].Position
	}
	return page, nil
}

// Sweep erases up to limit items that were deleted before the given time, in each of up to limit communities. It
// returns their number, so 0 means that no work remains.
func (s *Server) Sweep(ctx context.Context, before clock.Time, limit int) (erased int, err error) {
	due, err := sqlDueCommunities(before, limit).All(ctx, s.DB.Pool)
	for _, community := range due {
		n, sweepErr := s.sweep(ctx, community, before, limit)
		erased += n
		err = errors.Join(err, sweepErr)
	}
	return erased, err
}

// sweep finds the items under the lock, so that it sees every restore and every new hold.
func (s *Server) sweep(ctx context.Context, community tenant.ID, before clock.Time, limit int) (int, error) {
	var items []api.TrashRef
	_, err := s.DB.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) (err error) {
		if items, err = sqlDueItems(before, community, limit).All(ctx, tx.Conn); err != nil {
			return err
		}
		for _, item := range items {
			// A repository or a huddle chat may have gone with its channel.
			if err := erase(ctx, tx, item); err != nil && !errors.Is(err, pgx.ErrNoRows) {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return 0, fmt.Errorf("empty the trash of community %d: %w", community, err)
	}
	return len(items), nil
}
