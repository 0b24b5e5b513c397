package authstate

import (
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Most of these queries take their keys as parallel arrays and return the 1-based ordinals of the keys
// that match.

type eventsArgs struct {
	Communities []tenant.ID
	IDs         [][]byte
	Deleters    [][]byte
	Commands    []bool
}

type eventsRow struct {
	N       int64
	Stored  bool
	Banned  bool
	Deleted bool
}

// sqlEvents returns the events that are stored, executed, banned or deleted. deleter is NULL for an
// event that cannot be deleted.
var sqlEvents = stmt.Query[eventsArgs, eventsRow](`
SELECT n, stored, banned, deleted FROM (
    SELECT q.n,
        EXISTS (SELECT FROM ingest.events_by_id(q.community_id, q.id))
            OR q.command AND EXISTS (SELECT FROM ingest.commands_by_id(q.community_id, q.id)) AS stored,
        EXISTS (SELECT FROM ingest.banned_events_by_id(q.community_id, q.id)) AS banned,
        EXISTS (SELECT FROM ingest.tombstones_by_key(q.community_id, q.id, q.deleter)) AS deleted
    FROM unnest(@communities::bigint[], @ids::bytea[], @deleters::bytea[], @commands::boolean[])
        WITH ORDINALITY AS q (community_id, id, deleter, command, n)
    OFFSET 0
) AS facts
WHERE stored OR banned OR deleted`)

var sqlVanished = stmt.Query3[[]int64, [][]byte, []int64, int](`
SELECT q.n
FROM unnest($1::bigint[], $2::bytea[], $3::bigint[]) WITH ORDINALITY AS q (community_id, pubkey, created_at, n)
WHERE ` + access.Vanished("q.community_id", "q.pubkey", "q.created_at"))

type hostsRow struct {
	Host        string
	CommunityID tenant.ID
}

var sqlHosts = stmt.Query1[[]string, hostsRow](`
SELECT host, community_id FROM ingest.community_hosts WHERE host = ANY($1::text[]) AND num_nulls(community_id) = 0`,
	stmt.CrossesCommunities("community_hosts"))

type versionArgs struct {
	Communities []tenant.ID
	Kinds       []int32
	PubKeys, Ds [][]byte
	Created     []int64
}

var sqlAddressTombstones = stmt.Query[versionArgs, int](`
SELECT q.n
FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[], @created::bigint[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, created_at, n)
WHERE EXISTS (SELECT FROM ingest.address_tombstones_by_key(q.community_id, q.kind, q.pubkey, q.d) AS t
    WHERE q.created_at <= t.until)`)

type supersededArgs struct {
	versionArgs
	IDs [][]byte
}

// sqlSuperseded finds addresses whose stored version wins over the given one (NIP-01).
var sqlSuperseded = stmt.Query[supersededArgs, int](`
SELECT q.n
FROM unnest(@communities::bigint[], @kinds::integer[], @pubkeys::bytea[], @ds::bytea[], @created::bigint[],
    @ids::bytea[])
    WITH ORDINALITY AS q (community_id, kind, pubkey, d, created_at, event_id, n)
WHERE EXISTS (SELECT FROM ingest.addresses_by_key(q.community_id, q.kind, q.pubkey, q.d) AS a
    WHERE a.created_at > q.created_at OR a.created_at = q.created_at AND a.id < q.event_id)`)
