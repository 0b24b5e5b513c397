package authstate

import "github.com/apiary-relay/apiary/pkg/access"

// Most of these queries take their keys as parallel arrays and return the 1-based ordinals of the
// keys that match.
var (
	// Index: communities_pkey.
	sqlCommunities = `
SELECT id, access = 'closed', min_pow, unknown_kinds = 'registry-only', acl_version, archived_at IS NOT NULL,
    deleting_at IS NOT NULL, access = 'public'
FROM ingest.communities WHERE id = ANY($1::bigint[])`

	// Index: channels_h_key.
	sqlChannels = `
SELECT q.n, c.id, c.visibility = 'private', c.restricted, c.archived_at IS NOT NULL, c.previous_required, c.acl_version
FROM unnest($1::bigint[], $2::text[]) WITH ORDINALITY AS q (community_id, h, n)
JOIN ingest.channels c ON c.community_id = q.community_id AND c.h = q.h`

	// Checks membership in closed communities only. Indexes: community_members_pkey, agents_pkey.
	sqlMembers = `
SELECT q.n, ` + access.Guest("q.community_id", "q.pubkey") + ` AS guest,
    EXISTS (SELECT FROM ingest.communities c WHERE c.id = q.community_id AND c.access = 'closed' OFFSET 0)
        AND ` + access.Member("q.community_id", "q.pubkey") + ` AS member
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, pubkey, n)`

	// Indexes: channels_h_key, channel_members_pkey.
	sqlChannelMembers = `
SELECT q.n
FROM unnest($1::bigint[], $2::text[], $3::bytea[]) WITH ORDINALITY AS q (community_id, h, pubkey, n)
JOIN ingest.channels c ON c.community_id = q.community_id AND c.h = q.h
WHERE ` + access.InChannel("c.community_id", "c.id", "q.pubkey")

	// A community with an empty allow-list accepts every kind. Index: allowed_kinds_pkey.
	sqlDisallowedKinds = `
SELECT q.n
FROM unnest($1::bigint[], $2::integer[]) WITH ORDINALITY AS q (community_id, kind, n)
WHERE EXISTS (SELECT FROM ingest.allowed_kinds a WHERE a.community_id = q.community_id OFFSET 0)
    AND NOT EXISTS (SELECT FROM ingest.allowed_kinds a
        WHERE a.community_id = q.community_id AND a.kind = q.kind OFFSET 0)`

	// Indexes: banned_pubkeys_pkey, agents_pkey.
	sqlBannedPubKeys = `
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, pubkey, n)
WHERE ` + access.Banned("q.community_id", "q.pubkey")

	// Indexes: timeouts_pkey, agents_pkey.
	sqlTimedOut = `
SELECT q.n, ceil(extract(epoch FROM t.expires_at))::bigint
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, pubkey, n)
CROSS JOIN LATERAL (SELECT ` + access.TimedOutUntil("q.community_id", "q.pubkey") + ` AS expires_at OFFSET 0) AS t
WHERE t.expires_at IS NOT NULL`

	// Index: agents_pkey.
	sqlOwners = `
SELECT q.n, a.owner
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, pubkey, n)
CROSS JOIN LATERAL (SELECT a.owner FROM ingest.agents a
    WHERE a.community_id = q.community_id AND a.pubkey = q.pubkey AND NOT a.provisional OFFSET 0) AS a`

	// Index: banned_events_pkey.
	sqlBannedEvents = `
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, id, n)
WHERE EXISTS (SELECT FROM ingest.banned_events b WHERE b.community_id = q.community_id AND b.id = q.id OFFSET 0)`

	// Index: vanished_pkey.
	sqlVanished = `
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[], $3::bigint[]) WITH ORDINALITY AS q (community_id, pubkey, created_at, n)
WHERE ` + access.Vanished("q.community_id", "q.pubkey", "q.created_at")

	// Index: community_hosts_pkey.
	sqlHosts = `
SELECT host, community_id FROM ingest.community_hosts WHERE host = ANY($1::text[]) AND community_id IS NOT NULL`

	// Index: tombstones_pkey.
	sqlTombstones = `
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[], $3::bytea[]) WITH ORDINALITY AS q (community_id, id, pubkey, n)
WHERE EXISTS (SELECT FROM ingest.tombstones t
    WHERE t.community_id = q.community_id AND t.id = q.id AND t.pubkey = q.pubkey OFFSET 0)`

	// Index: address_tombstones_pkey.
	sqlAddressTombstones = `
SELECT q.n
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bigint[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, created_at, n)
WHERE EXISTS (SELECT FROM ingest.address_tombstones t
    WHERE t.community_id = q.community_id AND t.kind = q.kind AND t.pubkey = q.pubkey AND t.d = q.d
        AND q.created_at <= t.until OFFSET 0)`

	// Finds commands that were already executed, whether stored or not.
	// Indexes: event_ids_pkey, commands_pkey.
	sqlProcessed = `
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, id, n)
WHERE EXISTS (SELECT FROM ingest.event_ids i WHERE i.community_id = q.community_id AND i.id = q.id OFFSET 0)
    OR EXISTS (SELECT FROM ingest.commands c WHERE c.community_id = q.community_id AND c.id = q.id OFFSET 0)`
)

// Finds addresses whose stored version wins over the given one (NIP-01). Index: addresses_pkey.
const sqlSuperseded = `
SELECT q.n
FROM unnest($1::bigint[], $2::integer[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, created_at, event_id, n)
WHERE EXISTS (SELECT FROM ingest.addresses a
    WHERE a.community_id = q.community_id AND a.kind = q.kind AND a.pubkey = q.pubkey AND a.d = q.d
        AND (a.created_at > q.created_at OR a.created_at = q.created_at AND a.id < q.event_id) OFFSET 0)`
