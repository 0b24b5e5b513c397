package events

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// These statements take row locks, so their input must be sorted by key to avoid deadlocks.
const (
	// Returns the IDs that were new. Index: event_ids_pkey.
	sqlReserveIDs = `
INSERT INTO ingest.event_ids (community_id, id, created_at)
SELECT * FROM unnest($1::bigint[], $2::bytea[], $3::bigint[])
ON CONFLICT DO NOTHING
RETURNING community_id, id`

	// Returns the events whose address was new. ON CONFLICT DO UPDATE cannot return the old version,
	// so sqlLockAddresses reads it separately.
	// Index: addresses_pkey.
	sqlReserveAddresses = `
INSERT INTO ingest.addresses (community_id, kind, pubkey, d, created_at, id)
SELECT * FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bytea[])
ON CONFLICT DO NOTHING
RETURNING community_id, id`

	// Locks the address rows in input order and returns their current versions.
	// Index: addresses_pkey.
	sqlLockAddresses = `
SELECT q.n, a.created_at, a.id
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, n)
JOIN ingest.addresses a
    ON a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d
ORDER BY q.n
FOR UPDATE OF a`

	// Returns the stored event at each address. Indexes: addresses_pkey, events_time.
	sqlVersions = `
SELECT q.n, e.community_id, e.raw
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, n)
JOIN ingest.addresses a
    ON a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d
JOIN ingest.events e
    ON e.community_id = a.community_id AND e.created_at = a.created_at AND e.id = a.id`
)

// reserve inserts the unique keys of the accepted entries and reads the events that they replace or
// delete. All verdicts are final afterward.
func (t *transaction) reserve(ctx context.Context, conn *pgx.Conn) error {
	var plain, addressed, deletions []*entry
	var reactions reactionReservations
	b := &pgx.Batch{}
	for _, e := range t.accepted() {
		_, ok := e.Addressed()
		switch {
		case !e.IsStored():
			continue
		case ok:
			addressed = append(addressed, e)
		default:
			plain = append(plain, e)
		}
		if e.Deletion != nil {
			deletions = append(deletions, e)
		}
		if e.Vanish != nil {
			queueVanishing(b, e)
		}
		if e.Reaction != nil {
			reactions.entries = append(reactions.entries, e)
		}
	}
	queueReserveIDs(b, plain)
	addresses := newAddressReservations(addressed)
	addresses.queue(b)
	reactions.queue(b)
	t.queueReplies(b, plain)
	queueDeletionTargets(b, deletions, t.cfg.MaxEraseBytes)
	if b.Len() > 0 {
		// These statements can block on other transactions, and time-limited access can expire meanwhile.
		b.Queue(sqlClock).QueryRow(func(row pgx.Row) error { return row.Scan(&t.authorizedAt) })
	}
	if err := conn.SendBatch(ctx, b).Close(); err != nil {
		return fmt.Errorf("reserve IDs: %w", err)
	}
	for _, e := range plain {
		if !e.reserved {
			e.verdict = policy.Duplicate
		}
	}
	reactions.resolve()
	if err := addresses.resolve(t); err != nil {
		return err
	}
	for _, e := range t.entries {
		if e.mustCommit && !e.verdict.Accepted() {
			return txn.ErrConflict // the locks should prevent this; roll back the command's writes
		}
	}
	return nil
}

// queueReserveIDs reserves the IDs of entries without an address. For the others, the address row
// detects duplicates.
func queueReserveIDs(b *pgx.Batch, entries []*entry) {
	if len(entries) == 0 {
		return
	}
	sorted := slices.Clone(entries)
	slices.SortFunc(sorted, compareIDs)
	b.Queue(sqlReserveIDs, idColumns(sorted)...).Query(markReserved(sorted))
}

func compareIDs(a, b *entry) int {
	return cmp.Or(cmp.Compare(a.Community, b.Community), bytes.Compare(a.Event.ID[:], b.Event.ID[:]))
}

// idColumns returns the parameters of sqlReserveIDs.
func idColumns(entries []*entry) []any {
	communities := make([]int64, len(entries))
	ids := make([][]byte, len(entries))
	created := make([]int64, len(entries))
	for i, e := range entries {
		communities[i] = e.Community
		ids[i] = e.Event.ID[:]
		created[i] = e.Event.CreatedAt
	}
	return []any{communities, ids, created}
}

func markReserved(entries []*entry) func(pgx.Rows) error {
	byKey := make(map[policy.EventKey]*entry, len(entries))
	for _, e := range entries {
		byKey[e.Key()] = e
	}
	return func(rows pgx.Rows) error {
		var community int64
		var id []byte
		_, err := pgx.ForEachRow(rows, []any{&community, &id}, func() error {
			if e := byKey[policy.EventKey{Community: community, ID: nostr.ID(id)}]; e != nil {
				e.reserved = true
			}
			return nil
		})
		return err
	}
}

// addressReservations holds entries sorted by address, and in parallel what is stored at each
// address.
type addressReservations struct {
	entries []*entry
	current []*version      // from the locked address row, or nil if there is none
	events  [][]storedEvent // the stored event, if any
}

type version struct {
	createdAt int64
	id        nostr.ID
}

func newAddressReservations(entries []*entry) *addressReservations {
	slices.SortFunc(entries, func(a, b *entry) int {
		return compareAddresses(addressOf(a.Community, a.Event), addressOf(b.Community, b.Event))
	})
	return &addressReservations{entries, make([]*version, len(entries)), make([][]storedEvent, len(entries))}
}

func (c *addressReservations) queue(b *pgx.Batch) {
	if len(c.entries) == 0 {
		return
	}
	a := newAddressColumns(len(c.entries))
	created := make([]int64, len(c.entries))
	ids := make([][]byte, len(c.entries))
	for i, e := range c.entries {
		a.add(addressOf(e.Community, e.Event))
		created[i] = e.Event.CreatedAt
		ids[i] = e.Event.ID[:]
	}
	b.Queue(sqlReserveAddresses, a.communities, a.kinds, a.pubkeys, a.ds, created, ids).Query(markReserved(c.entries))
	b.Queue(sqlLockAddresses, a.communities, a.kinds, a.pubkeys, a.ds).Query(func(rows pgx.Rows) error {
		var n, createdAt int64
		var id []byte
		_, err := pgx.ForEachRow(rows, []any{&n, &createdAt, &id}, func() error {
			c.current[n-1] = &version{createdAt, nostr.ID(id)}
			return nil
		})
		return err
	})
	b.Queue(sqlVersions, a.communities, a.kinds, a.pubkeys, a.ds).Query(collectStored(func(i int, st storedEvent) {
		c.events[i] = append(c.events[i], st)
	}))
}

// resolve decides whether each entry wins its address.
func (c *addressReservations) resolve(t *transaction) error {
	for i, e := range c.entries {
		current := c.current[i]
		switch {
		case current == nil:
			return txn.ErrConflict // the row was deleted between the insert and the lock
		case e.reserved:
		case current.id == e.Event.ID:
			e.verdict = policy.Duplicate
		case !newer(e.Event.CreatedAt, e.Event.ID, current.createdAt, current.id):
			e.verdict = policy.Superseded
		default:
			e.erase = append(e.erase, c.events[i]...)
			t.winners = append(t.winners, e)
		}
	}
	return nil
}
