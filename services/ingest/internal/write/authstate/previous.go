package authstate

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type referencedArgs struct {
	Communities     []tenant.ID
	Hs              []string
	Lows            [][]byte
	Highs           [][]byte
	RestrictedKinds []nostr.Kind
}

// sqlReferenced finds the ID prefixes that match an event in their channel, ignoring kinds
// @restricted_kinds. Checks only channels that require previous tags. IDs are uniformly distributed, so
// each range holds few rows.
var sqlReferenced = stmt.Query[referencedArgs, int](`
SELECT q.n
FROM unnest(@communities::bigint[], @hs::text[], @lows::bytea[], @highs::bytea[])
    WITH ORDINALITY AS q (community_id, h, low, high, n)
JOIN ingest.channels_by_h(q.community_id, q.h) AS c ON c.previous_required
WHERE EXISTS (
    SELECT FROM (
        SELECT e.channel_id, e.kind FROM ingest.events e
        WHERE e.community_id = q.community_id AND e.id BETWEEN q.low AND q.high
            AND `+access.Live("q.community_id", "e", access.DatabaseTime)+`
        OFFSET 0
    ) AS e
    WHERE e.channel_id = c.id AND e.kind <> ALL (@restricted_kinds::integer[]))`, stmt.Uses("events_id"))

// restrictedKinds are the kinds that not every reader of a channel can see.
var restrictedKinds = kind.List(func(r kind.Rules) bool { return r.Readers != kind.Public })

// queueReferences resolves the events' previous tags (NIP-29).
func (q *query) queueReferences(b *pgx.Batch, st *policy.State) {
	var refs orderedSet[policy.ReferenceKey]
	for _, c := range q.all {
		if !c.IsChannelContent() || c.Import != nil {
			continue
		}
		list, _ := c.References()
		for _, r := range list {
			refs.add(policy.ReferenceKey{ChannelKey: c.ChannelKey(), Reference: r})
		}
	}
	if len(refs.list) == 0 {
		return
	}
	st.Referenced = make(map[policy.ReferenceKey]bool, len(refs.list))
	n := len(refs.list)
	communities := make([]tenant.ID, n)
	hs := make([]string, n)
	lows := make([][]byte, n)
	highs := make([][]byte, n)
	for i, r := range refs.list {
		communities[i] = r.Community
		hs[i] = r.H
		low := [32]byte{}
		high := [32]byte{}
		for j := range high {
			high[j] = 0xff
		}
		copy(low[:], r.Reference[:])
		copy(high[:], r.Reference[:])
		lows[i] = low[:]
		highs[i] = high[:]
	}
	sqlReferenced(referencedArgs{
		Communities: communities, Hs: hs, Lows: lows, Highs: highs, RestrictedKinds: restrictedKinds,
	}).
		QueueEach(b, forEachOrdinal(func(i int) { st.Referenced[refs.list[i]] = true }))
}
