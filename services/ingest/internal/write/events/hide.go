package events

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/journal"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlRead = stmt.Query2[tenant.ID, nostr.ID, commitlog.JSON](`
SELECT body FROM ingest.events WHERE community_id = $1 AND id = $2`)

// Read returns a stored event, even a hidden one, or nil if there is none. It checks no access.
func Read(ctx context.Context, r txn.Reader, id nostr.ID) (*nostr.Event, error) {
	body, err := sqlRead(r.Community, id).One(ctx, r.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read event: %w", err)
	}
	return wire.DecodeEvent(body, wire.Limits{})
}

type setHiddenArgs struct {
	Community tenant.ID
	ID        nostr.ID
	// Target is the event that ID depends on, if any.
	Target *nostr.ID
	Kinds  []nostr.Kind
	Hidden bool
	Now    int64
}

// sqlSetHidden hides or shows an event and its newest dependents of @kinds, and returns the counts of the threads
// that this changes. Replies and attachments repeat their event's expiry. A summary's time must rise by more than
// the number of replies that no longer count as expired.
var sqlSetHidden = stmt.Query[setHiddenArgs, replyCount](`
WITH changed AS (
    UPDATE ingest.events e SET expires_at = ingest.expiry(e.expires_at, @hidden)
    WHERE e.ctid = ANY (ARRAY(
        SELECT ctid FROM ingest.events WHERE community_id = @community AND id = @id
        UNION ALL
        SELECT (SELECT ctid FROM ingest.events WHERE community_id = @community AND seq = d.seq)
        FROM unnest(@kinds::integer[]) AS k (kind) CROSS JOIN LATERAL (
            SELECT t.seq FROM ingest.event_tags t
            WHERE t.key = ingest.index_key(@community, 'e', ingest.tag_key(@id)) AND t.community_id = @community
                AND t.kind = k.kind
            ORDER BY t.ord DESC LIMIT 1000) AS d))
        AND (@hidden OR NOT EXISTS (SELECT FROM ingest.banned_events_by_id(@community, e.id))
            AND NOT EXISTS (SELECT FROM ingest.events_by_id(@community, @target) AS x WHERE `+access.Hidden("x")+`))
    RETURNING e.id
), files AS (
    UPDATE ingest.attachments SET expires_at = ingest.expiry(expires_at, @hidden) WHERE ctid = ANY (ARRAY(
        SELECT unnest(ARRAY(SELECT ctid FROM ingest.attachments WHERE community_id = @community AND event_id = c.id))
        FROM changed c))
), replies AS (
    UPDATE ingest.replies SET expires_at = ingest.expiry(expires_at, @hidden) WHERE ctid = ANY (ARRAY(
        SELECT (SELECT ctid FROM ingest.replies WHERE community_id = @community AND id = c.id) FROM changed c))
    RETURNING root_id
)
UPDATE ingest.reply_counts SET summary_at = greatest(@now::bigint, summary_at + 1 + (SELECT count(*) FROM replies))
WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM ingest.reply_counts WHERE community_id = @community AND id = r.root_id) FROM replies r))
RETURNING community_id AS community, id, replies, descendants, summary_at`,
	stmt.Uses("event_tags_key", "attachments_event"))

// sqlReindex fires the trigger that makes search index an event again.
var sqlReindex = stmt.Exec2[tenant.ID, nostr.ID](`
UPDATE ingest.events SET expires_at = expires_at WHERE community_id = $1 AND id = $2`)

// applyHiding applies the calls of tx.Hide and tx.Show.
func (t *transaction) applyHiding(ctx context.Context, tx *txn.Tx) error {
	for i, ev := range slices.Concat(tx.Effects.Hidden, tx.Effects.Shown) {
		if err := t.setHidden(ctx, tx, ev, i < len(tx.Effects.Hidden)); err != nil {
			return fmt.Errorf("hide or show event: %w", err)
		}
	}
	for _, ev := range slices.Concat(tx.Effects.Hidden, tx.Effects.Erased) {
		if err := journalRemoval(ctx, tx, newStoredEvent(tx.Community, ev), false); err != nil {
			return err
		}
	}
	for _, ev := range tx.Effects.Shown {
		if err := journalRemoval(ctx, tx, newStoredEvent(tx.Community, ev), true); err != nil {
			return err
		}
	}
	return nil
}

// journalRemoval records the removal of a workflow's definition, which stops the workflow. The audit record of a
// removed event does not say what the event was.
func journalRemoval(ctx context.Context, tx *txn.Tx, st storedEvent, reversed bool) error {
	if st.address == nil || st.address.kind != nostr.KindWorkflow {
		return nil
	}
	return tx.Journal(ctx, journal.Act{
		Kind: journal.DeleteWorkflow, Target: st.address.d, Scope: st.channel, Reversed: reversed,
	})
}

func (t *transaction) setHidden(ctx context.Context, tx *txn.Tx, ev *nostr.Event, hidden bool) error {
	st := newStoredEvent(tx.Community, ev)
	if hidden && kind.Of(ev.Kind).Sender == kind.Relay { // no system message announces this removal
		b := &pgx.Batch{}
		t.raiseHistory(b, causeRemoved, st)
		if err := tx.Conn.SendBatch(ctx, b).Close(); err != nil {
			return err
		}
	}
	threads, err := sqlSetHidden(setHiddenArgs{
		Community: tx.Community, ID: ev.ID, Target: st.target, Kinds: policy.DependentKinds, Hidden: hidden, Now: tx.Now,
	}).All(ctx, tx.Conn)
	if err != nil {
		return err
	}
	b := &pgx.Batch{}
	queueExpireDependents(b, []storedEvent{st}) // those beyond the statement's limit
	if hidden {
		queuePinsDue(b, st)
	} else {
		t.raiseHistory(b, causeAdded, st)
	}
	switch {
	case ev.Kind == nostr.KindMessageEdit && st.target != nil:
		sqlReindex(tx.Community, *st.target).Queue(b)
	case ev.Kind == nostr.KindMetadata && hidden:
		names.QueueForget(b, tx.Community, ev.PubKey)
	case ev.Kind == nostr.KindMetadata:
		names.QueuePut(b, tx.Community, ev)
	}
	if t.cfg.Key != nil && len(threads) > 0 {
		c := threads[0] // an event and its dependents share a thread
		t.recordThread(c.EventKey, c.Replies, c.Descendants, c.SummaryAt)
		t.queueThreads(b, []policy.EventKey{c.EventKey})
	}
	return tx.Conn.SendBatch(ctx, b).Close()
}
