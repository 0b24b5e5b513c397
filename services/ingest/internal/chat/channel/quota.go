package channel

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// SQL expressions for what counts toward Quota.Community in c, a row of ingest.communities.
const (
	// CountedChannels reads the index channels_named.
	CountedChannels = `(SELECT count(*) FROM ingest.channels ch
    WHERE ch.community_id = c.id AND ch.participants IS NULL AND ch.deleted_at IS NULL)`

	// CountedConversations is 0 for a closed community, where the quota per member is a bound. It reads the
	// index channels_participants only until a trigger has stored the count.
	CountedConversations = `CASE WHEN c.access = 'closed' THEN 0 ELSE coalesce(c.conversation_count,
    (SELECT count(*) FROM ingest.channels ch WHERE ch.community_id = c.id AND ch.participants IS NOT NULL)) END`
)

type quotaUsageArgs struct {
	Community   tenant.ID
	Actor       nostr.PubKey
	Types       []string
	MemberLimit int
}

type quotaUsageRow struct {
	ByMember  int
	Total     int
	Moderates bool
	Bot       bool
}

// sqlQuotaUsage counts the channels of types @types in the whole community, and those created by user
// @actor together with its owner and agents (up to @member_limit).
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
            SELECT FROM ingest.channels ch
            WHERE ch.type = t.type AND ch.community_id = @community AND ch.created_by = creator.key
                AND ch.deleted_at IS NULL LIMIT @member_limit
        ) AS ch LIMIT @member_limit) AS created) AS by_member,
    CASE WHEN 'dm' = ANY (@types::text[]) THEN `+CountedConversations+` ELSE `+CountedChannels+` END AS total,
    (`+access.Moderator("@community", "@actor")+`) IS TRUE AS moderates,
    `+access.Bot("@community", "@actor")+` AS bot
FROM ingest.communities_by_id(@community) AS c`,
	stmt.Uses("agents_owner", "channels_creator", "channels_named", "channels_participants"))

// Quota limits the number of channels or conversations, including archived ones but not deleted ones.
// Zero means unlimited.
type Quota struct {
	// Member limits the number created by one user and that user's agents combined. Community owners
	// and admins are exempt, and so are bots.
	Member int
	// Community limits the total per community, except for a closed community's conversations.
	Community int
}

// Check rejects the creation of another channel of the given types if a quota is reached. noun
// names the resource in messages. The caller must hold a lock that serializes these creations.
func (q Quota) Check(ctx context.Context, tx *txn.Tx, noun string, types ...string) (policy.Verdict, error) {
	if q == (Quota{}) {
		return policy.Verdict{}, nil
	}
	args := quotaUsageArgs{Community: tx.Community, Actor: tx.Actor, Types: types, MemberLimit: q.Member}
	row, err := sqlQuotaUsage(args).One(ctx, tx.Conn)
	switch {
	case err != nil:
		return policy.Verdict{}, fmt.Errorf("count %s: %w", noun, err)
	case q.Community > 0 && row.Total >= q.Community:
		return policy.Restricted(fmt.Sprintf("the community has reached its limit of %d %s", q.Community, noun)).
			WithCode(errcode.QuotaReached), nil
	case q.Member == 0, row.ByMember < q.Member, row.Bot:
		return policy.Verdict{}, nil
	case row.Moderates:
		return policy.Verdict{}, tx.CheckSignIn(ctx, stepup.None)
	}
	return policy.Restricted(fmt.Sprintf("you and your agents have reached the limit of %d %s", q.Member, noun)).
		WithCode(errcode.QuotaReached), nil
}
