package authstate

import "github.com/apiary-relay/apiary/pkg/access"

// Most of these queries take their keys as parallel arrays and return the 1-based ordinals of the
// keys that match.
var (
	// Returns the events that are stored, executed, banned or deleted. deleter is NULL for an event that
	// cannot be deleted. Indexes: events_id, commands_pkey, banned_events_pkey, tombstones_pkey.
	sqlEvents = `
SELECT n, stored, banned, deleted FROM (
    SELECT q.n,
        EXISTS (SELECT FROM ingest.events e WHERE e.community_id = q.community_id AND e.id = q.id OFFSET 0)
            OR q.command AND EXISTS (SELECT FROM ingest.commands c
                WHERE c.community_id = q.community_id AND c.id = q.id OFFSET 0) AS stored,
        EXISTS (SELECT FROM ingest.banned_events b
            WHERE b.community_id = q.community_id AND b.id = q.id OFFSET 0) AS banned,
        EXISTS (SELECT FROM ingest.tombstones t
            WHERE t.community_id = q.community_id AND t.id = q.id AND t.pubkey = q.deleter OFFSET 0) AS deleted
    FROM unnest($1::bigint[], $2::bytea[], $3::bytea[], $4::boolean[])
        WITH ORDINALITY AS q (community_id, id, deleter, command, n)
    OFFSET 0
) AS facts
WHERE stored OR banned OR deleted`

	// Index: vanished_pkey.
	sqlVanished = `
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[], $3::bigint[]) WITH ORDINALITY AS q (community_id, pubkey, created_at, n)
WHERE ` + access.Vanished("q.community_id", "q.pubkey", "q.created_at")

	// Index: community_hosts_pkey.
	sqlHosts = `
SELECT host, community_id FROM ingest.community_hosts WHERE host = ANY($1::text[]) AND community_id IS NOT NULL`

	// Index: address_tombstones_pkey.
	sqlAddressTombstones = `
SELECT q.n
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bigint[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, created_at, n)
WHERE EXISTS (SELECT FROM ingest.address_tombstones t
    WHERE t.community_id = q.community_id AND t.kind = q.kind AND t.pubkey = q.pubkey AND t.d = q.d
        AND q.created_at <= t.until OFFSET 0)`
)

// Finds addresses whose stored version wins over the given one (NIP-01). Index: addresses_pkey.
const sqlSuperseded = `
SELECT q.n
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, created_at, event_id, n)
WHERE EXISTS (SELECT FROM ingest.addresses a
    WHERE a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d
        AND (a.created_at > q.created_at OR a.created_at = q.created_at AND a.id < q.event_id) OFFSET 0)`
