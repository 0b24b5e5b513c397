package moderation

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/clock"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/membership"
	"github.com/apiary-relay/apiary/services/ingest/internal/identity/account"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// dueBans ends a query for the bans of a community that have had no end since before $1, and have removed nothing yet.
func dueBans(community string) string {
	return `FROM ingest.banned_pubkeys b WHERE b.community_id + 0 = ` + community + `
    AND b.expires_at IS NULL AND b.kept_since < $1 AND NOT public.is_backdated(b.kept_since, $1)`
}

var sqlCommunitiesWithLeavers = stmt.Query2[clock.Time, int, tenant.ID](`
SELECT c.id FROM ingest.communities c WHERE c.deleting_at IS NULL AND EXISTS (SELECT `+dueBans("c.id")+` OFFSET 0)
ORDER BY random() LIMIT $2`, stmt.Scans("communities"), stmt.Uses("banned_pubkeys_kept"))

var sqlNextLeaver = stmt.Query2[clock.Time, tenant.ID, nostr.PubKey](`
SELECT b.pubkey `+dueBans("$2")+` LIMIT 1`, stmt.Uses("banned_pubkeys_kept"))

// sqlMemberAgents returns the agents of owner $2 that are members in their own right.
var sqlMemberAgents = stmt.Query2[tenant.ID, nostr.PubKey, nostr.PubKey](`
SELECT a.pubkey FROM ingest.agents a CROSS JOIN ingest.community_members_by_pubkey($1, a.pubkey) AS m
WHERE a.owner = $2 AND a.community_id = $1`, stmt.Uses("agents_owner"))

// sqlSeats returns the channels that a removal takes from key $2, such as "general:member plans:owner". It has
// their IDs and no names, because the audit log shows admins only that much of a private channel (P5).
var sqlSeats = stmt.Query2[tenant.ID, nostr.PubKey, string](`
SELECT coalesce(string_agg(c.h || ':' || m.role, ' ' ORDER BY c.id), '') AS seats
FROM (SELECT channel_id, role FROM ingest.channel_members WHERE community_id = $1 AND pubkey = $2
    UNION ALL
    SELECT channel_id, role FROM ingest.hidden_members WHERE community_id = $1 AND pubkey = $2) AS m
JOIN ingest.channels_by_id($1, m.channel_id) AS c ON c.type <> 'dm'`,
	stmt.Uses("channel_members_pubkey", "hidden_members_pubkey"))

var sqlRecordRemoval = stmt.Exec3[tenant.ID, nostr.PubKey, policy.Role](`
UPDATE ingest.banned_pubkeys SET kept_since = NULL, former_rank = coalesce(nullif($3::text, ''), former_rank)
WHERE community_id = $1 AND pubkey = $2`)

// RemoveLeavers ends the role and memberships of one key in each of up to limit communities, and returns the number
// of communities. The key's ban must have had no end since before the given time. The ban stays (ADR 176).
func (s *Store) RemoveLeavers(ctx context.Context, before clock.Time, limit int) (int, error) {
	communities, err := sqlCommunitiesWithLeavers(before, limit).All(ctx, s.db.Pool)
	if err != nil {
		return 0, fmt.Errorf("find leavers: %w", err)
	}
	var failures error // a community that is moving must not delay the others
	for _, community := range communities {
		_, err := s.db.Modify(ctx, community, nostr.PubKey{}, func(tx *txn.Tx) error {
			return removeNextLeaver(ctx, tx, before)
		})
		if err != nil && !errors.Is(err, txn.ErrNoCommunity) {
			failures = errors.Join(failures, fmt.Errorf("remove leaver: %w", err))
		}
	}
	return len(communities), failures
}

// removeNextLeaver also removes the agents that are members. They share the ban, and a person who returns could
// otherwise read through them.
func removeNextLeaver(ctx context.Context, tx *txn.Tx, before clock.Time) error {
	leaver, err := sqlNextLeaver(before, tx.Community).One(ctx, tx.Conn)
	switch {
	case errors.Is(err, pgx.ErrNoRows): // the ban was lifted before the lock
		return nil
	case err != nil:
		return fmt.Errorf("read ban: %w", err)
	}
	agents, err := sqlMemberAgents(tx.Community, leaver).All(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read agents: %w", err)
	}
	var rank policy.Role
	for _, key := range append(agents, leaver) {
		role, err := tx.StoredRole(ctx, key)
		if err != nil {
			return err
		}
		if membership.IsHigher(role, rank) {
			rank = role
		}
		if err := removeKey(ctx, tx, key, role); err != nil {
			return err
		}
	}
	return tx.Run(ctx, "record removal", sqlRecordRemoval(tx.Community, leaver, rank))
}

func removeKey(ctx context.Context, tx *txn.Tx, key nostr.PubKey, role policy.Role) error {
	if err := account.FollowOwnership(ctx, tx, key, role, ""); err != nil {
		return err
	}
	seats, err := sqlSeats(tx.Community, key).One(ctx, tx.Conn)
	if err != nil {
		return fmt.Errorf("read seats: %w", err)
	}
	// A removal by someone else would end the channels' invites. Those are all newer than the ban.
	tx.Actor = key
	err = membership.Remove(ctx, tx, key)
	tx.Actor = nostr.PubKey{}
	if role != "" || seats != "" { // a revoked agent has no membership
		tx.Audit(audit.MemberRemoved, audit.User(key).With("cause", "ban").With("role", string(role)).With("seats", seats))
	}
	return err
}
