package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

type quotaUsageArgs struct {
	Community      tenant.ID
	Actor          nostr.PubKey
	Types          []string
	MemberLimit    int
	CommunityLimit int
}

type quotaUsageRow struct {
	ByMember    int
	Total       int
	IsModerator bool
}

// sqlQuotaUsage counts the channels of types @types created by user @actor together with its owner and
// agents (up to @member_limit), and in the whole community (up to @community_limit). Also returns
// whether the user is a moderator.
var sqlQuotaUsage = stmt.Query[quotaUsageArgs, quotaUsageRow](`
WITH member AS MATERIALIZED (
    SELECT coalesce((SELECT a.owner FROM ingest.agents a WHERE a.community_id = @community AND a.pubkey = @actor),
        @actor) AS key
), creator AS MATERIALIZED (
    SELECT key FROM member
    UNION ALL
    SELECT a.pubkey FROM ingest.agents a WHERE a.owner = (SELECT key FROM member) AND a.community_id = @community
)
SELECT
    (SELECT count(*) FROM (
        SELECT FROM creator CROSS JOIN unnest(@types::text[]) AS t (type)
        CROSS JOIN LATERAL (
            SELECT FROM ingest.channels c
            WHERE c.type = t.type AND c.community_id = @community AND c.created_by = creator.key
                AND c.deleted_at IS NULL LIMIT @member_limit
        ) AS c LIMIT @member_limit) AS created) AS by_member,
    (SELECT count(*) FROM (
        SELECT FROM unnest(@types::text[]) AS t (type)
        CROSS JOIN LATERAL (SELECT FROM ingest.channels c WHERE c.type = t.type AND c.community_id = @community
            AND public.whole_community(c.community_id) AND c.deleted_at IS NULL LIMIT @community_limit) AS c
        LIMIT @community_limit) AS created) AS total,
    `+access.Moderator("@community", "@actor")+` AS is_moderator`,
	stmt.Uses("agents_owner", "channels_creator"), stmt.ScansCommunity("channels"))

// Quota limits the number of channels or conversations, including archived ones but not deleted ones.
// Zero means unlimited.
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
	args := quotaUsageArgs{
		Community: tx.Community, Actor: tx.Actor, Types: types, MemberLimit: q.Member,
		CommunityLimit: q.Community,
	}
	row, err := sqlQuotaUsage(args).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("count %s: %w", noun, err)
	case q.Community > 0 && row.Total >= q.Community:
		return policy.Restricted(fmt.Sprintf("the community has reached its limit of %d %s", q.Community, noun)), nil
	case q.Member > 0 && row.ByMember >= q.Member && !row.IsModerator:
		return policy.Restricted(fmt.Sprintf("you and your agents have reached the limit of %d %s", q.Member, noun)), nil
	}
	return policy.Verdict{}, nil
}
