package groups

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// journalMembers records a bulk change, whose audit record names nobody.
func journalMembers(ctx context.Context, tx *txn.Tx, handle string, keys []nostr.PubKey, added bool) error {
	acts := make([]journal.Act, len(keys))
	for i, key := range keys {
		acts[i] = journal.Act{Kind: journal.Ungroup, Target: key.String(), Scope: handle, Reversed: added}
	}
	return tx.Journal(ctx, acts...)
}

// RepeatUnlinking repeats an Unlink that a restored database has lost. It requires the community lock.
func RepeatUnlinking(ctx context.Context, tx *txn.Tx, handle, h string) error {
	ch, err := channel.Read(ctx, tx.Reader, h)
	if err != nil || !ch.Exists {
		return err
	}
	tx.Audit(audit.GroupUnlinked, object(handle).In(h))
	if err := tx.Run(ctx, "unlink group", sqlUnlink(tx.Community, ch.ID, handle)); err != nil {
		return err
	}
	if err := tx.Run(ctx, "queue channel", sqlQueueChannel(tx.Community, ch.ID)); err != nil {
		return err
	}
	return finishRemovals(ctx, tx)
}

// RepeatDeletion repeats a Drop that a restored database has lost. It requires the community lock.
func RepeatDeletion(ctx context.Context, tx *txn.Tx, handle string) error {
	if err := Drop(ctx, tx, handle); err != nil {
		return err
	}
	return finishRemovals(ctx, tx)
}
