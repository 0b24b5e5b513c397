package events

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/names"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type versionsArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys     [][]byte
	Ds          [][]byte
}

// sqlVersions returns the stored event at each address.
var sqlVersions = stmt.Query[versionsArgs, Row](`
SELECT q.n, q.community_id, e.body, ` + access.Hidden("e") + ` AS hidden
FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, n)
CROSS JOIN ingest.addresses_by_key(q.community_id, q.kind, q.pubkey, q.d) AS a
CROSS JOIN ingest.events_by_id(q.community_id, a.id) AS e`)

type putAddressesArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys     [][]byte
	Ds          [][]byte
	Created     []int64
	IDs         [][]byte
}

var sqlPutAddresses = stmt.Exec[putAddressesArgs](`
INSERT INTO ingest.addresses (community_id, kind, pubkey, d, created_at, id)
SELECT * FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[], @created::bigint[],
    @ids::bytea[])
ON CONFLICT (community_id, kind, pubkey, d) DO UPDATE SET created_at = excluded.created_at, id = excluded.id`)

// reserve rejects the accepted entries that repeat or lose to a stored event, and reads the events
// that the others replace or delete. It adds reactions to their table, and counts replies.
func (t *transaction) reserve(ctx context.Context, conn *pgx.Conn) error {
	var regular, addressed, deletions []*entry
	var reactions reactionReservations
	b := &pgx.Batch{}
	for _, e := range t.accepted() {
		_, ok := e.Addressed()
		switch {
		case !e.IsStored():
			continue
		case t.state.Stored[e.Key()]:
			e.verdict = policy.Duplicate
			continue
		case ok:
			addressed = append(addressed, e)
		default:
			regular = append(regular, e)
		}
		if e.Deletion != nil {
			deletions = append(deletions, e)
		}
		if e.Event.Kind == nostr.KindMetadata && e.Import == nil {
			names.QueueCheck(b, e.Community, e.Event, func(v policy.Verdict) { e.verdict = v })
		}
		if e.Vanish != nil {
			queueVanishing(b, e)
		}
		if e.Reaction != nil {
			reactions.entries = append(reactions.entries, e)
		}
	}
	if err := queueVersions(b, addressed); err != nil {
		return err
	}
	reactions.queue(b)
	queueRevisions(b, regular)
	t.queueReplies(b, regular)
	queueDeletionTargets(b, deletions, t.cfg.MaxEraseBytes)
	if b.Len() == 0 {
		return nil
	}
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("read affected events: %w", err)
	}
	reactions.resolve()
	if slices.ContainsFunc(t.entries, func(e *entry) bool { return e.mustCommit && !e.verdict.Accepted() }) {
		return txn.ErrConflict // roll back the command's writes
	}
	return nil
}

// queueVersions compares each entry with the event that is stored at its address. It returns
// txn.ErrConflict if two commands emitted the same address, so that their batch is split.
func queueVersions(b *pgx.Batch, entries []*entry) error {
	if len(entries) == 0 {
		return nil
	}
	a := newAddressColumns(len(entries))
	seen := make(map[address]bool, len(entries))
	for _, e := range entries {
		at := addressOf(e.Community, e.Event)
		if seen[at] {
			return txn.ErrConflict
		}
		seen[at] = true
		a.add(at)
	}
	current := make([]nostr.ID, len(entries))
	compare := collectStored(func(i int, stored storedEvent) {
		current[i] = stored.id
		if e := entries[i]; Newer(e.Event.CreatedAt, e.Event.ID, stored.createdAt, stored.id) {
			e.erase = append(e.erase, stored)
		} else {
			e.verdict = policy.Superseded
		}
	})
	sqlVersions(versionsArgs{
		Communities: a.communities, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds,
	}).QueueAll(b, func(rows []Row) error {
		for _, row := range rows {
			if err := compare(row); err != nil {
				return err
			}
			if row.Hidden { // its author sees no version
				current[row.N-1] = nostr.ID{}
			}
		}
		for i, e := range entries {
			if e.Event.Kind == nostr.KindEmojiSet && e.Import == nil && expectsAnother(e, current[i]) {
				e.verdict = policy.Invalid("conflict: emoji set changed since it was loaded").WithCode(errcode.StaleVersion)
			}
		}
		return nil
	})
	return nil
}

// queueAddresses points addresses at the entries that have one, and erases the versions they replace.
func queueAddresses(b *pgx.Batch, entries []*entry) {
	a := newAddressColumns(0)
	var created []int64
	var ids [][]byte
	var replaced []storedEvent
	for _, e := range entries {
		if _, ok := e.Addressed(); ok {
			a.add(addressOf(e.Community, e.Event))
			created = append(created, e.Event.CreatedAt)
			ids = append(ids, e.Event.ID[:])
			replaced = append(replaced, e.erase...)
		}
		if e.Event.Kind == nostr.KindMetadata {
			names.QueuePut(b, e.Community, e.Event)
		}
	}
	if len(ids) > 0 {
		sqlPutAddresses(putAddressesArgs{
			Communities: a.communities, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds, Created: created, IDs: ids,
		}).Queue(b)
		queueErase(b, replaced, false)
	}
}
