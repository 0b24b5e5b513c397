package events

import (
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/audit"
	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

var (
	// Returns the targets that the author may delete: events by the author or the author's agents, and
	// gift wraps addressed to the author (NIP-59). Deletions, vanish requests and NIP-29 commands are
	// permanent. body is NULL once the running total exceeds $4 bytes. Indexes: events_id,
	// agents_pkey.
	sqlDeletionTargets = `
SELECT q.n, e.community_id,
    CASE WHEN sum(e.size) OVER (ORDER BY q.n ROWS UNBOUNDED PRECEDING) <= $4 THEN e.body END
FROM unnest($1::bigint[], $2::bytea[], $3::bytea[]) WITH ORDINALITY AS q (community_id, id, pubkey, n)
CROSS JOIN LATERAL (SELECT e.* FROM ingest.events e WHERE e.community_id = q.community_id AND e.id = q.id OFFSET 0) AS e
WHERE e.kind NOT IN (5, 62) AND e.kind NOT BETWEEN 9000 AND 9022 AND (e.pubkey = q.pubkey
    OR e.kind = 1059 AND q.pubkey = ANY (e.audience)
    OR ` + access.Owns("e.community_id", "q.pubkey", "e.pubkey") + `)`

	// Returns the events among $3 whose channel user $2 can read, and whether $2 wrote them. If $4 is
	// true, the user has not authenticated and only public access counts.
	// Indexes: events_id, vanished_pkey, channels_pkey, channel_members_pkey.
	sqlVisibleTargets = `
SELECT q.id, e.kind, e.pubkey = $2 AND NOT $4
FROM unnest($3::bytea[]) AS q (id)
CROSS JOIN LATERAL (
    SELECT e.kind, e.pubkey, e.channel_id, e.created_at, e.expires_at FROM ingest.events e
    WHERE e.community_id = $1 AND e.id = q.id OFFSET 0
) AS e
WHERE ` + access.Live("$1", "e", access.DatabaseTime) + `
    AND (e.channel_id IS NULL AND (e.pubkey = $2 OR NOT ` + access.Guest("$1", "$2") + `)
        OR EXISTS (SELECT FROM ingest.channels c
            WHERE c.community_id = $1 AND c.id = e.channel_id AND (c.visibility = 'open' OR NOT $4)
                AND ` + access.SeesChannel("$1", "c", "$2") + ` OFFSET 0))`

	// Returns a row if one of the keys $3 is neither user $2 nor one of that user's agents.
	// Index: agents_pkey.
	sqlForeignAuthor = `
SELECT 1 FROM unnest($3::bytea[]) AS q (pubkey)
WHERE q.pubkey <> $2 AND NOT ` + access.Owns("$1", "$2", "q.pubkey") + `
LIMIT 1`

	// Returns the targeted addresses' versions created up to $6. body is NULL once the running total
	// exceeds $5 bytes.
	// Indexes: addresses_pkey, events_id.
	sqlDeletionTargetVersions = `
SELECT q.n, e.community_id,
    CASE WHEN sum(e.size) OVER (ORDER BY q.n ROWS UNBOUNDED PRECEDING) <= $5 THEN e.body END
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, n)
JOIN ingest.addresses a
    ON a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d
CROSS JOIN LATERAL (SELECT e.* FROM ingest.events e WHERE e.community_id = a.community_id AND e.id = a.id OFFSET 0) AS e
WHERE a.created_at <= $6`

	// Returns the channel of the first target that is stored and has a channel.
	// Targets given by ID come first. OFFSET 0 forces index lookups.
	// Indexes: events_id, addresses_pkey, channels_pkey.
	sqlDeletionChannel = `
SELECT c.h, c.id, c.visibility = 'private', c.archived_at IS NOT NULL, c.acl_version
FROM (
    SELECT false AS by_address, q.n, q.id FROM unnest($3::bytea[]) WITH ORDINALITY AS q (id, n)
    UNION ALL
    SELECT true, q.n, a.id
    FROM unnest($4::integer[], $2::bytea[], $5::bytea[]) WITH ORDINALITY AS q (kind, pubkey, d, n)
    CROSS JOIN LATERAL (
        SELECT a.id FROM ingest.addresses a
        WHERE a.community_id = $1 AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d OFFSET 0
    ) AS a
) AS t
CROSS JOIN LATERAL (
    SELECT e.channel_id FROM ingest.events e
    WHERE e.community_id = $1 AND e.id = t.id OFFSET 0
) AS e
CROSS JOIN LATERAL (
    SELECT c.* FROM ingest.channels c WHERE c.community_id = $1 AND c.id = e.channel_id OFFSET 0
) AS c
ORDER BY t.by_address, t.n LIMIT 1`

	// Index: tombstones_pkey.
	sqlInsertTombstones = `
INSERT INTO ingest.tombstones (community_id, id, pubkey, deletion_id)
SELECT community_id, id, pubkey, $4 FROM unnest($1::bigint[], $2::bytea[], $3::bytea[]) AS q (community_id, id, pubkey)
ON CONFLICT DO NOTHING`

	// A later deletion covers everything that an earlier one did. Index: address_tombstones_pkey.
	sqlInsertAddressTombstones = `
INSERT INTO ingest.address_tombstones (community_id, kind, pubkey, d, until, deletion_id)
SELECT community_id, kind, pubkey, d, $5, $6
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[]) AS q (community_id, kind, pubkey, d)
ON CONFLICT (community_id, kind, pubkey, d) DO UPDATE
SET until = excluded.until, deletion_id = excluded.deletion_id
WHERE address_tombstones.until < excluded.until`
)

// queueDeletionTargets reads the events that each deletion (NIP-09) will erase. It rejects a
// deletion whose targets exceed limit bytes, counted separately by ID and by address. The
// community lock keeps the result valid.
//
// Some clients hide whatever a delivered deletion names, so one is stored and published only if its
// author may delete every target. A forbidden target that the author can read rejects the request.
// A hidden target must look like a missing one, so both only cause the request to be withheld.
func queueDeletionTargets(b *pgx.Batch, deletions []*entry, limit int64) {
	for _, e := range deletions {
		queueDeletionChannel(b, e)
		collect := collectWithinLimit(
			func(_ int, st storedEvent) { e.erase = append(e.erase, st) },
			func() { e.verdict = policy.DeletionTooLarge(limit) },
		)
		if len(e.Deletion.IDs) > 0 {
			communities, ids, pubkeys := deletionColumns(e)
			genericplan.Queue(b, sqlDeletionTargets, communities, ids, pubkeys, limit).Query(collect)
			genericplan.Queue(b, sqlVisibleTargets, e.Community, e.Event.PubKey[:], ids, e.Forwarded).Query(e.authorizeIDs)
		}
		if len(e.Deletion.Addresses) > 0 {
			a := deletionAddresses(e)
			b.Queue(sqlDeletionTargetVersions, a.communities, a.kinds, a.pubkeys, a.ds, limit, e.Event.CreatedAt).Query(collect)
			b.Queue(sqlForeignAuthor, e.Community, e.Event.PubKey[:], a.pubkeys).Query(func(rows pgx.Rows) error {
				if rows.Next() {
					e.verdict = policy.NotDeletable
				}
				return rows.Err()
			})
		}
	}
}

// authorizeIDs compares the rows of sqlVisibleTargets with e.erase, which must hold the result of
// sqlDeletionTargets.
func (e *entry) authorizeIDs(rows pgx.Rows) error {
	e.withheld = len(e.erase)+e.Deletion.Absent < len(e.Deletion.IDs)
	deletable := make(map[nostr.ID]bool, len(e.erase))
	for _, st := range e.erase {
		deletable[st.id] = true
	}
	var id []byte
	var k nostr.Kind
	var own bool
	_, err := pgx.ForEachRow(rows, []any{&id, &k, &own}, func() error {
		if e.verdict.Accepted() && !deletable[nostr.ID(id)] && (own || kind.Of(k).Readers == kind.Public) {
			e.verdict = policy.NotDeletable
		}
		return nil
	})
	return err
}

// bypassesRestriction reports whether publishing a deletion would let a non-member post in a
// restricted channel. Former members may only announce deletions of their events in that channel.
func (e *entry) bypassesRestriction(st *policy.State) bool {
	_, tagged := e.Event.Channel()
	return tagged && st.IsReadOnly(e.Candidate) &&
		!slices.ContainsFunc(e.erase, func(target storedEvent) bool { return target.channel == e.Channel })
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

// queueDeletionChannel assigns a deletion without an h tag to its target's channel, so that the
// target's readers receive it. The author need not still be a member. The community lock
// covers the channel.
func queueDeletionChannel(b *pgx.Batch, e *entry) {
	if e.Channel != "" {
		return
	}
	a := deletionAddresses(e)
	_, ids, _ := deletionColumns(e)
	genericplan.Queue(b, sqlDeletionChannel, e.Community, a.pubkeys, ids, a.kinds, a.ds).Query(func(rows pgx.Rows) error {
		var h string
		var channel policy.Channel
		var acl int64
		_, err := pgx.ForEachRow(rows, []any{&h, &channel.ID, &channel.Private, &channel.Archived, &acl}, func() error {
			channel.ACLVersion = uint64(acl)
			moved := *e.Candidate
			moved.Channel = h
			e.Candidate = &moved
			e.channel = channel
			return nil
		})
		return err
	})
}

func queueTombstones(b *pgx.Batch, e *entry) {
	if len(e.Deletion.IDs) > 0 {
		communities, ids, pubkeys := deletionColumns(e)
		for _, st := range e.erase {
			if st.pubkey != e.Event.PubKey { // an agent must not resubmit what its owner deleted
				communities = append(communities, e.Community)
				ids = append(ids, bytesOf(st.id))
				pubkeys = append(pubkeys, bytesOf(st.pubkey))
			}
		}
		b.Queue(sqlInsertTombstones, communities, ids, pubkeys, e.Event.ID[:])
	}
	if len(e.Deletion.Addresses) > 0 {
		a := deletionAddresses(e)
		b.Queue(sqlInsertAddressTombstones, a.communities, a.kinds, a.pubkeys, a.ds, e.Event.CreatedAt, e.Event.ID[:])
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
