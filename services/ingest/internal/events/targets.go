package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/services/ingest/internal/genericplan"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Takes locks $1 in modes $2, plus shared locks on the channels of events ($3, $4), all in
// ascending order. Returns each key and whether it was granted. If $5 is true, shared locks are not
// waited for. The key expression must match txn.ChannelLock. OFFSET 0 forces lookups by
// event_ids_pkey, events_time and channels_pkey.
const sqlLockWithTargets = `
SELECT key, CASE
    WHEN exclusive THEN pg_advisory_xact_lock(key)::text = ''
    WHEN $5 THEN pg_try_advisory_xact_lock_shared(key)
    ELSE pg_advisory_xact_lock_shared(key)::text = '' END
FROM (
    SELECT key, bool_or(exclusive) AS exclusive
    FROM (
        SELECT key, exclusive FROM unnest($1::bigint[], $2::boolean[]) AS l (key, exclusive)
        UNION ALL
        SELECT 2::bigint << 56
            | ('x' || encode(substr(sha256(int8send(c.community_id) || convert_to(c.h, 'UTF8')), 1, 7),
                'hex'))::bit(56)::bigint,
            false
        FROM unnest($3::bigint[], $4::bytea[]) AS q (community_id, id)
        CROSS JOIN LATERAL (
            SELECT i.created_at FROM ingest.event_ids i WHERE i.community_id = q.community_id AND i.id = q.id OFFSET 0
        ) AS i
        CROSS JOIN LATERAL (
            SELECT e.channel_id FROM ingest.events e
            WHERE e.community_id = q.community_id AND e.created_at = i.created_at AND e.id = q.id OFFSET 0
        ) AS e
        CROSS JOIN LATERAL (
            SELECT c.community_id, c.h FROM ingest.channels c
            WHERE c.community_id = q.community_id AND c.id = e.channel_id OFFSET 0
        ) AS c
    ) AS each_lock (key, exclusive)
    GROUP BY key ORDER BY key
) AS sorted`

// Takes those of the shared locks $1 that are available. Returns the same columns as
// sqlLockWithTargets.
const sqlTryLock = `SELECT key, pg_try_advisory_xact_lock_shared(key) FROM unnest($1::bigint[]) AS key`

// inheritingEntries returns the entries that inherit their target's channel.
func (t *transaction) inheritingEntries() []*entry {
	var list []*entry
	for _, e := range t.entries {
		if e.InheritsChannel() {
			list = append(list, e)
		}
	}
	return list
}

// queueLocks takes locks, plus the locks of the channels that entries inherit.
func (t *transaction) queueLocks(b *pgx.Batch, locks txn.Locks) {
	inheriting := t.inheritingEntries()
	if len(inheriting) == 0 && !t.noWait {
		locks.Queue(b)
		return
	}
	communities := make([]int64, len(inheriting))
	ids := make([][]byte, len(inheriting))
	for i, e := range inheriting {
		communities[i] = e.Community
		ids[i] = bytesOf(e.Reaction.Target)
	}
	keys, exclusive := locks.Columns()
	t.locked = make(map[int64]bool, len(keys)+len(inheriting))
	var query *pgx.QueuedQuery
	if len(inheriting) > 0 {
		query = genericplan.Queue(b, sqlLockWithTargets, keys, exclusive, communities, ids, t.noWait)
	} else {
		query = b.Queue(sqlTryLock, keys)
	}
	query.Query(func(rows pgx.Rows) error {
		var key int64
		var granted bool
		_, err := pgx.ForEachRow(rows, []any{&key, &granted}, func() error {
			t.locked[key] = granted
			return nil
		})
		return err
	})
}

// resolveTargets assigns replies to their threads and reactions to their targets' channels. It
// returns txn.ErrConflict if a target was stored after queueLocks ran, because that target's
// channel is not locked. With noWait, any missing lock skips the community instead.
func (t *transaction) resolveTargets() error {
	for _, e := range t.entries {
		inherits := e.InheritsChannel()
		if len(e.Targets()) > 0 {
			e.Candidate = policy.ResolveTargets(e.Candidate, &t.state)
		}
		switch {
		case t.noWait && !t.holdsLocks(e):
			t.skipped[e.Community] = true
		case inherits && !t.holdsLocks(e):
			return txn.ErrConflict
		}
	}
	return nil
}

func (t *transaction) holdsLocks(e *entry) bool {
	return t.locked[txn.CommunityLock(e.Community)] && (e.Channel == "" || t.locked[txn.ChannelLock(e.ChannelKey())])
}
