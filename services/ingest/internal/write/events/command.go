package events

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/command"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// A conflict can only be an expired row that has not been pruned.
var sqlRecordCommand = stmt.Exec3[tenant.ID, nostr.ID, time.Time](`
INSERT INTO ingest.commands (community_id, id, expires_at) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`)

var sqlPruneCommands = stmt.Exec2[clock.Time, int](`
DELETE FROM ingest.commands WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM ingest.commands
    WHERE expires_at < $1 ORDER BY expires_at LIMIT $2
    FOR UPDATE SKIP LOCKED))`, stmt.Uses("commands_expiry"), stmt.CrossesCommunities("commands"))

// execute runs the batch's commands and vanish hooks in order.
func (t *transaction) execute(ctx context.Context, conn *pgx.Conn) error {
	for _, e := range t.entries { // does not visit the emitted events that the loop appends
		if e.Command == nil && e.Vanish == nil {
			continue
		}
		tx := t.newTx(conn)
		tx.Community = e.Community
		tx.Actor = e.Actor()
		tx.Origin = e.Origin
		tx.SelfSigned = e.SelfSigned
		tx.Event = e.Event
		tx.Channel = e.Channel
		if err := t.executeEntry(ctx, tx, e); err != nil {
			return fmt.Errorf("execute kind %d: %w", e.Event.Kind, err)
		}
	}
	return nil
}

func (t *transaction) executeEntry(ctx context.Context, tx *txn.Tx, e *entry) (err error) {
	switch {
	case e.verdict == policy.Processed:
		e.replay, err = t.cfg.Commands.Replay(ctx, tx, e.ValidatedEvent)
		return err
	case !e.verdict.Accepted():
		return nil
	case e.Vanish != nil:
		if err := t.cfg.Commands.Vanish(ctx, tx); err != nil {
			return err
		}
		return t.applyEffects(ctx, tx, e.Traceparent, policy.ConversationEmitBytes)
	case e.Command.NeedsKey && tx.Key == nil:
		e.verdict = policy.NoKey
		return nil
	}
	if e.verdict, err = t.cfg.Commands.Execute(ctx, tx, e.ValidatedEvent); err != nil || !e.verdict.Accepted() {
		return err
	}
	e.mustCommit = true
	e.channel = t.state.Channels[e.ChannelKey()] // the command may have created or changed it
	return t.applyEffects(ctx, tx, e.Traceparent, e.Command.EmitBytes)
}

// executeDeletions runs the deletion hook on the targets that reserve has found, and decides who is told.
func (t *transaction) executeDeletions(ctx context.Context, conn *pgx.Conn) (err error) {
	for _, e := range t.entries {
		if e.Deletion == nil || !e.verdict.Accepted() {
			continue
		}
		if _, tagged := e.Event.Channel(); tagged && e.Import == nil && !t.state.SeesChannel(e.ValidatedEvent) {
			// Authors can delete their events in a channel that they have left, or that was deleted.
			e.withheld = true
			if !e.erasesInChannel() {
				e.verdict = policy.NotChannelMember
				continue
			}
		}
		if len(e.erase) == 0 && e.Import == nil && t.state.Communities[e.Community].Full {
			e.verdict = policy.StorageFull // it would only add to the log
			continue
		}
		groups := e.groupTargets()
		if len(groups) > policy.MaxDeletionAudiences && e.Import == nil {
			e.verdict = policy.TooManyAudiences
			continue
		}
		var targets []command.Address
		for _, st := range e.erase {
			if at := st.address; at != nil {
				targets = append(targets, command.Address{Kind: at.kind, Author: at.pubkey, D: []byte(at.d)})
			}
		}
		if slices.ContainsFunc(targets, func(at command.Address) bool { return at.Kind == nostr.KindSendLater }) {
			e.verdict = policy.Invalid("a scheduled message cannot be deleted; cancel it instead")
			continue
		}
		tx := t.newTx(conn)
		tx.Community = e.Community
		tx.Actor = e.Actor()
		tx.Origin = e.Origin
		tx.SelfSigned = e.SelfSigned
		if e.verdict, err = t.cfg.Commands.Delete(ctx, tx, targets); err != nil {
			return fmt.Errorf("execute deletion: %w", err)
		}
		for i, st := range e.erase {
			if e.verdict.Accepted() {
				if err := journalRemoval(ctx, tx, st, false); err != nil {
					return err
				}
			}
			e.erase[i].hidden = slices.ContainsFunc(tx.Effects.Hidden, func(ev *nostr.Event) bool { return ev.ID == st.id })
		}
		if err := t.applyHiding(ctx, tx); err != nil {
			return err
		}
		if err := t.address(ctx, tx, e, groups); err != nil {
			return err
		}
	}
	return nil
}

// queueRecordCommand records the ID of an unstored command for as long as it could be resubmitted.
func queueRecordCommand(b *pgx.Batch, e *entry) {
	expires := time.Unix(e.Event.CreatedAt, 0).Add(policy.CommandRetention)
	sqlRecordCommand(e.Community, e.Event.ID, expires).Queue(b)
}

// PruneCommands deletes up to limit command IDs that expired before the given time and returns the
// number deleted.
func (s *Store) PruneCommands(ctx context.Context, before clock.Time, limit int) (int, error) {
	return s.Prune(ctx, "prune command IDs", sqlPruneCommands(before, limit))
}
