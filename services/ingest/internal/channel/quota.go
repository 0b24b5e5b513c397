package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/txn"
)

// Counts the channels of types $3 created by user $2 together with its owner and agents (up to $4),
// and in the whole community (up to $5). Also returns whether the user is a moderator.
// Indexes: agents_pkey, agents_owner, community_members_pkey, channels_creator.
var sqlQuotaUsage = `
WITH member AS MATERIALIZED (
    SELECT coalesce((SELECT a.owner FROM ingest.agents a WHERE a.community_id = $1 AND a.pubkey = $2), $2) AS key
), creator AS MATERIALIZED (
    SELECT key FROM member
    UNION ALL
    SELECT a.pubkey FROM member JOIN ingest.agents a ON a.owner = member.key AND a.community_id = $1
)
SELECT
    (SELECT count(*) FROM (
        SELECT FROM creator CROSS JOIN unnest($3::text[]) AS t (type)
        CROSS JOIN LATERAL (
            SELECT FROM ingest.channels c
            WHERE c.type = t.type AND c.community_id = $1 AND c.created_by = creator.key LIMIT $4
        ) AS c LIMIT $4) AS created),
    (SELECT count(*) FROM (
        SELECT FROM unnest($3::text[]) AS t (type)
        CROSS JOIN LATERAL (SELECT FROM ingest.channels c WHERE c.type = t.type AND c.community_id = $1 LIMIT $5) AS c
        LIMIT $5) AS created),
    ` + access.Moderator("$1", "$2")

// Quota limits the number of channels or conversations, including archived ones. Zero means
// unlimited.
type Quota struct {
	// Member limits the number created by one user and that user's agents combined. Community owners
	// and admins are exempt.
	Member int
	// Community limits the total per community.
	Community int
}

// Check rejects the creation of another channel of the given types if a quota is reached. noun
// names the resource in messages. The caller must hold a lock that serializes these creations.
func (q Quota) Check(ctx context.Context, tx *txn.Tx, noun string, types ...string) (policy.Verdict, error) {
	if q == (Quota{}) {
		return policy.Verdict{}, nil
	}
	var byMember, total int
	var isModerator bool
	err := tx.Conn.QueryRow(ctx, sqlQuotaUsage, tx.Community, tx.Actor[:], types, q.Member, q.Community).
		Scan(&byMember, &total, &isModerator)
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("count %s: %w", noun, err)
	case q.Community > 0 && total >= q.Community:
		return policy.Restricted(fmt.Sprintf("the community has reached its limit of %d %s", q.Community, noun)), nil
	case q.Member > 0 && byMember >= q.Member && !isModerator:
		return policy.Restricted(fmt.Sprintf("you and your agents have reached the limit of %d %s", q.Member, noun)), nil
	}
	return policy.Verdict{}, nil
}
