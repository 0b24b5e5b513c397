package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// Clients keep the messages that they have loaded, and apply live events to them. A change that no event describes
// raises its channel's history version in the same transaction. AnnounceChanges then tells the subscribers (ADR 390).

// cause says why a channel's history has changed. It is the value of a tag of kind 20080.
type cause string

const (
	causeAdded   cause = "added"   // a restore or an import
	causeRemoved cause = "removed" // an expiry, retention, or a removal that has no notice
	causeErased  cause = "erased"  // the erasure of a person
)

// announcePage is the number of channels that one transaction announces.
const announcePage = 100

// shownKinds are the kinds that a client draws in a channel, or that change how it draws another event.
var shownKinds = append(kind.Messages(),
	nostr.KindReaction, nostr.KindMessageEdit, nostr.KindSystemMessage, nostr.KindCanvas, nostr.KindForumVote,
	nostr.KindApprovalRequested, nostr.KindApprovalGranted, nostr.KindApprovalDenied, nostr.KindWorkflowFailed,
	nostr.KindWorkflowCanceled, nostr.KindHuddleStarted, nostr.KindHuddleJoined, nostr.KindHuddleEnded)

type raiseHistoryArgs struct {
	Community tenant.ID
	IDs       []nostr.ID
	Kinds     []nostr.Kind
	Cause     string
}

// sqlRaiseHistory raises the versions of the channels of stored events. It skips an event that only some of the
// channel's readers can read, because the others would learn of it. It also skips one that is hidden or waits to
// be erased, which readers have dropped already. Requires the community lock.
var sqlRaiseHistory = stmt.Exec[raiseHistoryArgs](`
UPDATE ingest.channels SET history_version = history_version + 1,
    history_changes = array_append(array_remove(history_changes, @cause::text), @cause::text)
WHERE ctid = ANY (ARRAY(
    SELECT (SELECT ctid FROM ingest.channels WHERE community_id = @community AND id = e.channel_id)
    FROM unnest(@ids::bytea[]) AS q (id) CROSS JOIN ingest.events_by_id(@community, q.id) AS e
    WHERE e.kind = ANY (@kinds::integer[]) AND e.audience IS NULL AND ` + access.Unexpired("e", access.EraseNow) + `))`)

// queueRaiseHistory records a change to events of one community, which must be stored and not hidden when the
// statement runs. The caller must call Config.OnHistoryChange after the commit.
func queueRaiseHistory(b *pgx.Batch, why cause, list ...storedEvent) {
	if len(list) == 0 {
		return
	}
	args := raiseHistoryArgs{Community: list[0].community, Kinds: shownKinds, Cause: string(why)}
	for _, st := range list {
		args.IDs = append(args.IDs, st.id)
	}
	sqlRaiseHistory(args).Queue(b)
}

// raiseHistory is queueRaiseHistory for a transaction.
func (t *transaction) raiseHistory(b *pgx.Batch, why cause, list ...storedEvent) {
	queueRaiseHistory(b, why, list...)
	t.committed = append(t.committed, t.cfg.OnHistoryChange)
}

// raiseImported records an import, whose events are not delivered live. It follows the append.
func (t *transaction) raiseImported(b *pgx.Batch, stored []*entry) {
	lists := map[tenant.ID][]storedEvent{}
	for _, e := range stored {
		if e.channel.ID != 0 {
			lists[e.Community] = append(lists[e.Community], storedEvent{community: e.Community, id: e.Event.ID})
		}
	}
	for _, list := range lists {
		t.raiseHistory(b, causeAdded, list...)
	}
}

// mayAnnounce is true if channel c has had no notice for ten seconds. A sweep changes a channel many times a second,
// and each notice makes tabs fetch a page.
const mayAnnounce = `(c.history_announced_at BETWEEN now() - interval '10 seconds' AND now()) IS NOT TRUE`

type changedCommunity struct {
	Community tenant.ID
	Due       bool
}

// An archived community has no subscribers, and may be fenced.
var sqlChangedCommunities = stmt.Query1[int, changedCommunity](`
SELECT c.community_id AS community, bool_or(`+mayAnnounce+`) AS due FROM ingest.channels c
WHERE c.history_changes IS NOT NULL
    AND (SELECT k.archived_at IS NULL FROM ingest.communities k WHERE k.id = c.community_id)
GROUP BY c.community_id ORDER BY due DESC LIMIT $1`,
	stmt.Uses("channels_history_changed"), stmt.CrossesCommunities("channels"))

type changedChannel struct {
	ID         int64
	H          string
	ACLVersion uint64
	Causes     []string
}

var sqlTakeChanges = stmt.Query2[tenant.ID, int, changedChannel](`
WITH due AS MATERIALIZED (
    SELECT c.ctid AS address, c.id, c.h, c.acl_version, c.history_changes AS causes FROM ingest.channels c
    WHERE c.community_id = $1 AND c.history_changes IS NOT NULL AND `+mayAnnounce+` ORDER BY c.id LIMIT $2
), taken AS (
    UPDATE ingest.channels SET history_changes = NULL, history_announced_at = now()
    WHERE ctid = ANY (ARRAY(SELECT address FROM due))
)
SELECT id, h, acl_version, causes FROM due`,
	stmt.Uses("channels_history_changed"), stmt.WallClock("only spaces notices"))

// AnnounceChanges publishes a notice in each channel whose history has changed since its last one. It is a
// lifecycle.Step, which continues while any channel waits for its turn.
func (s *Store) AnnounceChanges(ctx context.Context) (more bool, err error) {
	if !s.CanSign() {
		return false, nil
	}
	waiting, err := sqlChangedCommunities(announcePage).All(ctx, s.Pool)
	if err != nil {
		return false, fmt.Errorf("find changed channels: %w", err)
	}
	for _, c := range waiting {
		if c.Due {
			err = errors.Join(err, s.announceChanges(ctx, c.Community))
		}
	}
	if len(waiting) > 0 && !waiting[0].Due {
		lifecycle.Sleep(ctx, time.Second)
	}
	return len(waiting) > 0, err
}

func (s *Store) announceChanges(ctx context.Context, community tenant.ID) error {
	err := s.transact(ctx, func(t *transaction, tx *txn.Tx) error {
		if err := tx.Enter(ctx, community); err != nil {
			return err
		}
		return sqlTakeChanges(community, announcePage).Each(ctx, tx.Conn, func(ch changedChannel) error {
			return t.addNotice(tx, ch)
		})
	})
	if err != nil && !errors.Is(err, txn.ErrNoCommunity) {
		return fmt.Errorf("announce changed channels: %w", err)
	}
	return nil
}

// addNotice signs a notice. It goes into the log, so that fanout finds it without NATS, but is not stored.
func (t *transaction) addNotice(tx *txn.Tx, ch changedChannel) error {
	ev := &nostr.Event{Kind: nostr.KindHistoryChanged, CreatedAt: tx.Now, Tags: nostr.Tags{{"h", ch.H}}}
	for _, why := range slices.Sorted(slices.Values(ch.Causes)) {
		ev.Tags = append(ev.Tags, nostr.Tag{"cause", why})
	}
	if err := ev.Sign(tx.Key); err != nil {
		return fmt.Errorf("sign notice: %w", err)
	}
	e := &entry{
		ValidatedEvent: &policy.ValidatedEvent{Channel: ch.H, Event: ev},
		channel:        policy.Channel{ID: ch.ID, ACLVersion: ch.ACLVersion},
	}
	e.Community = tx.Community
	e.Raw = ev.AppendJSON(nil)
	t.notices = append(t.notices, e)
	return nil
}
