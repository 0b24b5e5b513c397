package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type reactionArgs struct {
	Communities                   []tenant.ID
	Targets, PubKeys, Emojis, IDs [][]byte
}

// sqlReserveReactions returns the reactions that were new.
var sqlReserveReactions = stmt.Query[reactionArgs, policy.EventKey](`
INSERT INTO ingest.reactions (community_id, target_id, pubkey, emoji, id)
SELECT * FROM unnest(@communities::bigint[], @targets::bytea[], @pubkeys::bytea[], @emojis::bytea[], @ids::bytea[])
ON CONFLICT DO NOTHING
RETURNING community_id AS community, id`)

var sqlEraseReactions = stmt.Exec[reactionArgs](`
DELETE FROM ingest.reactions r
USING unnest(@communities::bigint[], @targets::bytea[], @pubkeys::bytea[], @emojis::bytea[], @ids::bytea[])
    AS q (community_id, target_id, pubkey, emoji, id)
WHERE r.ctid = (SELECT ctid FROM ingest.reactions WHERE community_id = q.community_id AND target_id = q.target_id
    AND pubkey = q.pubkey AND emoji = q.emoji AND id = q.id)`)

// reactionRow is a row of ingest.reactions.
type reactionRow struct {
	policy.Reaction
	community tenant.ID
	pubkey    nostr.PubKey
	id        nostr.ID
}

func reactionColumns(list []reactionRow) reactionArgs {
	communities := make([]tenant.ID, len(list))
	targets := make([][]byte, len(list))
	pubkeys := make([][]byte, len(list))
	emojis := make([][]byte, len(list))
	ids := make([][]byte, len(list))
	for i, r := range list {
		communities[i] = r.community
		targets[i] = bytesOf(r.Target)
		pubkeys[i] = bytesOf(r.pubkey)
		emojis[i] = []byte(r.Emoji)
		ids[i] = bytesOf(r.id)
	}
	return reactionArgs{Communities: communities, Targets: targets, PubKeys: pubkeys, Emojis: emojis, IDs: ids}
}

// reactionReservations enforces one reaction per target, author and emoji. It covers only reactions
// whose target is stored.
type reactionReservations struct {
	entries  []*entry
	inserted map[policy.EventKey]bool
}

func (c *reactionReservations) queue(b *pgx.Batch) {
	if len(c.entries) == 0 {
		return
	}
	list := make([]reactionRow, len(c.entries))
	for i, e := range c.entries {
		list[i] = reactionRow{*e.Reaction, e.Community, e.Event.PubKey, e.Event.ID}
	}
	c.inserted = make(map[policy.EventKey]bool, len(list))
	sqlReserveReactions(reactionColumns(list)).QueueEach(b, func(key policy.EventKey) error {
		c.inserted[key] = true
		return nil
	})
}

// resolve rejects repeated reactions.
func (c *reactionReservations) resolve() {
	for _, e := range c.entries {
		if e.verdict.Accepted() && !c.inserted[e.Key()] {
			e.verdict = policy.ReactionExists
		}
	}
}

func queueEraseReactions(b *pgx.Batch, list []storedEvent) {
	var reactions []reactionRow
	for _, st := range list {
		if st.reaction != nil {
			reactions = append(reactions, *st.reaction)
		}
	}
	if len(reactions) > 0 {
		sqlEraseReactions(reactionColumns(reactions)).Queue(b)
	}
}
