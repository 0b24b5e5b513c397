package events

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type deletionTargetsArgs struct {
	Communities []tenant.ID
	IDs         [][]byte
	PubKeys     [][]byte
	Limit       int64
}

// sqlDeletionTargets returns the targets that the author may delete: events by the author or the
// author's agents, and gift wraps addressed to the author (NIP-59). Deletions, vanish requests and
// NIP-29 commands are permanent. body is NULL once the running total exceeds @limit bytes.
var sqlDeletionTargets = stmt.Query[deletionTargetsArgs, Row](`
SELECT q.n, e.community_id, coalesce(c.h, '') AS channel,
    CASE WHEN sum(e.size) OVER (ORDER BY q.n ROWS UNBOUNDED PRECEDING) <= @limit THEN e.body END AS body
FROM unnest(@communities::bigint[], @ids::bytea[], @pubkeys::bytea[]) WITH ORDINALITY AS q (community_id, id, pubkey, n)
CROSS JOIN ingest.events_by_id(q.community_id, q.id) AS e
LEFT JOIN ingest.channels_by_id(e.community_id, e.channel_id) AS c ON true
WHERE e.kind NOT IN (5, 62) AND e.kind NOT BETWEEN 9000 AND 9022 AND (e.pubkey = q.pubkey
    OR e.kind = 1059 AND q.pubkey = ANY (e.audience)
    OR ` + access.Owns("e.community_id", "q.pubkey", "e.pubkey") + `)`)

type visibleTargetsArgs struct {
	Community tenant.ID
	PubKey    nostr.PubKey
	IDs       [][]byte
	Forwarded bool
}

type visibleTarget struct {
	ID   nostr.ID
	Kind nostr.Kind
	Own  bool
}

// sqlVisibleTargets returns the events among @ids whose channel user @pubkey can read, and whether
// @pubkey wrote them. If @forwarded is true, the user has not authenticated and only public access
// counts.
var sqlVisibleTargets = stmt.Query[visibleTargetsArgs, visibleTarget](`
SELECT q.id, e.kind, e.pubkey = @pubkey AND NOT @forwarded AS own
FROM unnest(@ids::bytea[]) AS q (id)
CROSS JOIN ingest.events_by_id(@community, q.id) AS e
WHERE ` + access.Live("@community", "e", access.DatabaseTime) + `
    AND (e.channel_id IS NULL AND (e.pubkey = @pubkey OR NOT ` + access.Guest("@community", "@pubkey") + `)
        OR EXISTS (SELECT FROM ingest.channels_by_id(@community, e.channel_id) AS c
            WHERE (c.visibility = 'open' OR NOT @forwarded)
                AND ` + access.SeesChannel("@community", "c", "@pubkey") + `))`)

// sqlForeignAuthor returns a row if one of the keys $3 is neither user $2 nor one of that user's agents.
var sqlForeignAuthor = stmt.Query3[tenant.ID, nostr.PubKey, [][]byte, int](`
SELECT 1 FROM unnest($3::bytea[]) AS q (pubkey)
WHERE q.pubkey <> $2 AND NOT ` + access.Owns("$1", "$2", "q.pubkey") + `
LIMIT 1`)

type deletionTargetVersionsArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys     [][]byte
	Ds          [][]byte
	Limit       int64
	CreatedAt   int64
}

// sqlDeletionTargetVersions returns the targeted addresses' versions created up to @created_at. body is
// NULL once the running total exceeds @limit bytes.
var sqlDeletionTargetVersions = stmt.Query[deletionTargetVersionsArgs, Row](`
SELECT q.n, e.community_id, coalesce(c.h, '') AS channel,
    CASE WHEN sum(e.size) OVER (ORDER BY q.n ROWS UNBOUNDED PRECEDING) <= @limit THEN e.body END AS body
FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, n)
CROSS JOIN ingest.addresses_by_key(q.community_id, q.kind, q.pubkey, q.d) AS a
CROSS JOIN ingest.events_by_id(a.community_id, a.id) AS e
LEFT JOIN ingest.channels_by_id(e.community_id, e.channel_id) AS c ON true
WHERE a.created_at <= @created_at`)

type insertTombstonesArgs struct {
	Communities []tenant.ID
	IDs         [][]byte
	PubKeys     [][]byte
	Threads     [][]byte
	Deletion    nostr.ID
}

var sqlInsertTombstones = stmt.Exec[insertTombstonesArgs](`
INSERT INTO ingest.tombstones (community_id, id, pubkey, deletion_id, thread_id)
SELECT community_id, id, pubkey, @deletion, thread_id FROM unnest(@communities::bigint[], @ids::bytea[],
    @pubkeys::bytea[], @threads::bytea[]) AS q (community_id, id, pubkey, thread_id)
ON CONFLICT DO NOTHING`)

type insertAddressTombstonesArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys     [][]byte
	Ds          [][]byte
	CreatedAt   int64
	Deletion    nostr.ID
}

// A later deletion covers everything that an earlier one did.
var sqlInsertAddressTombstones = stmt.Exec[insertAddressTombstonesArgs](`
INSERT INTO ingest.address_tombstones (community_id, kind, pubkey, d, until, deletion_id)
SELECT community_id, kind, pubkey, d, @created_at, @deletion
FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[]) AS q (community_id, kind,
    pubkey, d)
ON CONFLICT (community_id, kind, pubkey, d) DO UPDATE
SET until = excluded.until, deletion_id = excluded.deletion_id
WHERE address_tombstones.until < excluded.until`)

// queueDeletionTargets reads the events that each deletion (NIP-09) will erase. It rejects a
// deletion whose targets exceed limit bytes, counted separately by ID and by address. The
// community lock keeps the result valid.
//
// Some clients hide whatever a delivered deletion names, so one is stored and published only if its
// author may delete every target. A forbidden target that the author can read rejects the request.
// A hidden target must look like a missing one, so both only cause the request to be withheld.
// See transaction.address for who is told instead.
func queueDeletionTargets(b *pgx.Batch, deletions []*entry, limit int64) {
	for _, e := range deletions {
		queueTargetReaders(b, e)
		collect := collectWithinLimit(
			func(_ int, st storedEvent) { e.erase = append(e.erase, st) },
			func() { e.verdict = policy.DeletionTooLarge(limit) },
		)
		if len(e.Deletion.IDs) > 0 {
			communities, ids, pubkeys := deletionColumns(e)
			sqlDeletionTargets(deletionTargetsArgs{
				Communities: communities, IDs: ids, PubKeys: pubkeys, Limit: limit,
			}).QueueEach(b, collect)
			sqlVisibleTargets(visibleTargetsArgs{
				Community: e.Community, PubKey: e.Event.PubKey, IDs: ids, Forwarded: e.Forwarded,
			}).QueueAll(b, e.authorizeIDs)
		}
		if len(e.Deletion.Addresses) > 0 {
			a := deletionAddresses(e)
			sqlDeletionTargetVersions(deletionTargetVersionsArgs{
				Communities: a.communities, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds, Limit: limit,
				CreatedAt: e.Event.CreatedAt,
			}).QueueEach(b, collect)
			sqlForeignAuthor(e.Community, e.Event.PubKey, a.pubkeys).QueueEach(b, func(int) error {
				e.verdict = policy.NotDeletable
				return nil
			})
		}
	}
}

// authorizeIDs compares the rows of sqlVisibleTargets with e.erase, which must hold the result of
// sqlDeletionTargets.
func (e *entry) authorizeIDs(targets []visibleTarget) error {
	e.withheld = len(e.erase)+e.Deletion.Absent < len(e.Deletion.IDs)
	deletable := make(map[nostr.ID]bool, len(e.erase))
	for _, st := range e.erase {
		deletable[st.id] = true
	}
	for _, t := range targets {
		if e.verdict.Accepted() && !deletable[t.ID] && (t.Own || kind.Of(t.Kind).Readers == kind.Public) {
			e.verdict = policy.NotDeletable
		}
	}
	return nil
}

// bypassesRestriction reports whether publishing a deletion would let a non-member post in a
// restricted channel. Former members may only announce deletions of their events in that channel.
func (e *entry) bypassesRestriction(st *policy.State) bool {
	_, tagged := e.Event.Channel()
	return tagged && st.IsReadOnly(e.ValidatedEvent) && !e.erasesInChannel()
}

func (e *entry) erasesInChannel() bool {
	return slices.ContainsFunc(e.erase, func(target storedEvent) bool { return target.channel == e.Channel })
}

func deletionColumns(e *entry) (communities []tenant.ID, ids, pubkeys [][]byte) {
	for _, id := range e.Deletion.IDs {
		communities = append(communities, e.Community)
		ids = append(ids, bytesOf(id))
		pubkeys = append(pubkeys, e.Event.PubKey[:])
	}
	return communities, ids, pubkeys
}

func deletionAddresses(e *entry) *addressColumns {
	a := newAddressColumns(len(e.Deletion.Addresses))
	for _, at := range e.Deletion.Addresses {
		a.add(addressAt(e.Community, at.Author, at.Coordinate))
	}
	return a
}

func queueTombstones(b *pgx.Batch, e *entry) {
	if len(e.Deletion.IDs) > 0 {
		communities, ids, pubkeys := deletionColumns(e)
		threads := make([][]byte, len(ids))
		for _, st := range e.erase {
			if i := slices.Index(e.Deletion.IDs, st.id); i >= 0 {
				threads[i] = st.thread
			}
			if st.pubkey != e.Event.PubKey { // an agent must not resubmit what its owner deleted
				threads = append(threads, st.thread)
				communities = append(communities, e.Community)
				ids = append(ids, bytesOf(st.id))
				pubkeys = append(pubkeys, bytesOf(st.pubkey))
			}
		}
		sqlInsertTombstones(insertTombstonesArgs{
			Communities: communities, IDs: ids, PubKeys: pubkeys, Threads: threads, Deletion: e.Event.ID,
		}).Queue(b)
	}
	if len(e.Deletion.Addresses) > 0 {
		a := deletionAddresses(e)
		sqlInsertAddressTombstones(insertAddressTombstonesArgs{
			Communities: a.communities, Kinds: a.kinds, PubKeys: a.pubkeys, Ds: a.ds, CreatedAt: e.Event.CreatedAt,
			Deletion: e.Event.ID,
		}).Queue(b)
	}
}

// auditDeletion writes one audit record for each event that a deletion erases.
func (t *transaction) auditDeletion(e *entry) {
	seen := make(map[nostr.ID]bool, len(e.erase)) // an event can be targeted by both ID and address
	for _, st := range e.erase {
		if !seen[st.id] {
			seen[st.id] = true
			t.audit(e, audit.EventDeleted, audit.Event(st.id).In(st.channel))
		}
	}
}
