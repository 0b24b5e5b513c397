package channel

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// The chats of a channel's huddles follow it through the trash, where their deleted_by is NULL. A channel can
// have thousands, so a transaction moves one page and leaves the rest in ingest.chat_syncs (ADR 205).

// ChatPage is the number of finished huddles whose chats one transaction hides, restores or erases.
const ChatPage = 16

// chatRange selects the chats of a channel whose IDs are less than BeforeID.
type chatRange struct{ ParentID, BeforeID int64 }

func allChatsOf(ch *Channel) chatRange { return chatRange{ch.ID, math.MaxInt64} }

var sqlFinishedChats = stmt.Query3[tenant.ID, int64, int64, int64](`
SELECT channel_id FROM ingest.huddle_chats
WHERE community_id + 0 = $1::bigint AND parent_id + 0 = $2::bigint AND channel_id + 0 < $3::bigint
ORDER BY channel_id + 0 DESC LIMIT {{page}}`,
	stmt.Uses("huddle_chats_order"), stmt.Fragments(map[string]any{"page": ChatPage}))

type followerRow struct {
	H            string
	ParentErased bool
}

// sqlFollowers returns the chats whose state differs from that of channel $2, among chats $3 and those of
// its running huddles. It omits a chat that was deleted separately.
var sqlFollowers = stmt.Query3[tenant.ID, int64, []int64, followerRow](`
SELECT c.h, p.id IS NULL AS parent_erased FROM (
    SELECT unnest($3::bigint[])
    UNION
    SELECT channel_id FROM ingest.huddles
    WHERE community_id = $1 AND public.whole_community(community_id) AND parent_id = $2) AS chat (id)
CROSS JOIN ingest.channels_by_id($1, chat.id) AS c
LEFT JOIN ingest.channels_by_id($1, $2) AS p ON true
WHERE c.deleted_by IS NULL AND (p.id IS NULL OR (c.deleted_at IS NULL) <> (p.deleted_at IS NULL))`,
	stmt.ScansCommunity("huddles"))

// hasChats is true if channel $2 of community $1 is the parent of a running or finished huddle.
const hasChats = `(EXISTS (
        SELECT FROM ingest.huddle_chats WHERE community_id + 0 = $1::bigint AND parent_id + 0 = $2::bigint)
    OR EXISTS (
        SELECT FROM ingest.huddles
        WHERE community_id = $1 AND public.whole_community(community_id) AND parent_id = $2))`

var sqlQueueChats = stmt.Exec3[tenant.ID, int64, int64](`
INSERT INTO ingest.chat_syncs (community_id, parent_id, before_id)
SELECT $1::bigint, $2::bigint, $3::bigint WHERE `+hasChats+`
ON CONFLICT (community_id, parent_id) DO UPDATE SET before_id = excluded.before_id`,
	stmt.Uses("huddle_chats_order"), stmt.ScansCommunity("huddles"))

var sqlDequeueChats = stmt.Exec2[tenant.ID, int64](`
DELETE FROM ingest.chat_syncs WHERE community_id = $1 AND parent_id = $2`)

var sqlQueuedChats = stmt.Query1[tenant.ID, chatRange](`
SELECT parent_id, before_id FROM ingest.chat_syncs WHERE community_id = $1 LIMIT 1`,
	stmt.ScansCommunity("chat_syncs"))

// SyncQueuedChats makes one more page of chats follow their channel, if any are queued. If erased is nil, it only
// hides the chats of an erased channel. It requires the community lock.
func SyncQueuedChats(ctx context.Context, tx *txn.Tx, erased OnErase) error {
	queued, err := sqlQueuedChats(tx.Community).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil
	case err != nil:
		return fmt.Errorf("find queued huddle chats: %w", err)
	}
	return syncChats(ctx, tx, queued, erased)
}

// syncChats gives the newest page of r the state of its channel, and queues the rest. It emits no events, because
// they could exceed the budget of a command.
func syncChats(ctx context.Context, tx *txn.Tx, r chatRange, erased OnErase) error {
	page, err := sqlFinishedChats(tx.Community, r.ParentID, r.BeforeID).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("find huddle chats: %w", err)
	}
	progress := sqlDequeueChats(tx.Community, r.ParentID)
	if len(page) == ChatPage {
		progress = sqlQueueChats(tx.Community, r.ParentID, slices.Min(page))
	}
	if err := tx.Run(ctx, "queue huddle chats", progress); err != nil {
		return err
	}
	followers, err := sqlFollowers(tx.Community, r.ParentID, page).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read huddle chats: %w", err)
	}
	for _, row := range followers {
		if err := followParent(ctx, tx, row, erased); err != nil {
			return err
		}
	}
	return nil
}

func followParent(ctx context.Context, tx *txn.Tx, row followerRow, erased OnErase) error {
	chat, err := Read(ctx, tx.Reader, row.H)
	if err != nil {
		return err
	}
	switch {
	case !chat.Deleted:
		err = hide(ctx, tx, chat, nil)
	case !row.ParentErased:
		_, err = show(ctx, tx, row.H)
	}
	if err == nil && row.ParentErased && erased != nil {
		err = erase(ctx, tx, chat, erased)
	}
	if err != nil {
		return err
	}
	// A chat can have had huddles of its own.
	return tx.Run(ctx, "queue huddle chats", sqlQueueChats(tx.Community, chat.ID, math.MaxInt64))
}
