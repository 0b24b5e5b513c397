package events

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// mayUnhide reports whether e is a new message for the people in a conversation that one of them may have hidden.
func (e *entry) mayUnhide() bool {
	if !e.channel.MaybeHidden || e.Import != nil || !kind.IsMessage(e.Event.Kind) {
		return false
	}
	audience, _ := e.Event.Tags.First("audience")
	return audience != "agents"
}

// unhide brings back the conversations of the accepted messages (NIP-DV). It shares their transaction, because
// Buzz's apps read the list of hidden conversations again when a message arrives. It must run after reserve,
// which can still reject a message.
//
// The batch has reserved no space for the new lists. In the rare case that they make it too large for the bus,
// fanout reads it from the log.
func (t *transaction) unhide(ctx context.Context, conn *pgx.Conn) error {
	if t.cfg.Commands == nil || t.cfg.Commands.Unhide == nil {
		return nil
	}
	txs := map[tenant.ID]*txn.Tx{}
	for _, e := range t.accepted() {
		if !e.mayUnhide() {
			continue
		}
		tx := txs[e.Community]
		if tx == nil {
			tx = t.newTx(conn)
			tx.Community = e.Community
			txs[e.Community] = tx
		}
		if err := t.cfg.Commands.Unhide(ctx, tx, e.channel.ID, e.Event.PubKey); err != nil {
			return err
		}
	}
	earlier := len(t.entries)
	for _, tx := range txs {
		if err := t.sign(ctx, tx, "", math.MaxInt); err != nil {
			return err
		}
	}
	lists := t.entries[earlier:]
	if len(lists) == 0 {
		return nil
	}
	for _, e := range t.entries[:earlier] {
		isSameList := func(l *entry) bool { return l.Community == e.Community && l.Event.DTag() == e.Event.DTag() }
		if e.mustCommit && e.Event.Kind == nostr.KindHiddenConversations && slices.ContainsFunc(lists, isSameList) {
			return txn.ErrConflict // a command has emitted it too, so split the batch
		}
	}
	b := &pgx.Batch{}
	if err := queueVersions(b, lists); err != nil {
		return err
	}
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("read lists of hidden conversations: %w", err)
	}
	return nil
}
