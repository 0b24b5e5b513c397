package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
)

// Limits on a CommunitySummary.
const (
	// MaxMemberCount is the cap on the member count.
	MaxMemberCount = 100_000
	maxHosts       = 100
)

// CommunitySummary is an entry in the operator's list of communities.
type CommunitySummary struct {
	// ID is the surrogate key. It increases with creation order.
	ID tenant.ID
	// Name is shown to clients (NIP-11).
	Name string
	// Closed is true when only members may read and write.
	Closed bool
	// Public is true when public data needs no authentication.
	Public bool
	// Created is the creation time.
	Created time.Time
	// Hosts lists the primary host, then the aliases in alphabetical order; at most 100.
	Hosts []string
	// Members is the member count, capped at MaxMemberCount.
	Members uint32
	// Archived is the time of archival, or nil for an active community.
	Archived *time.Time
	// Deleting is true while the community's data is being purged.
	Deleting bool
	// UUID is the public identifier.
	UUID string
}

// communities selects up to $2 communities with IDs greater than $1.
//
// Index: communities_pkey, community_hosts_community, community_members_pkey.
const communities = `
SELECT c.id, c.name, c.access = 'closed', c.access = 'public', c.created_at,
    ARRAY(SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id
        ORDER BY h.is_primary DESC, h.host LIMIT $3),
    (SELECT count(*) FROM (SELECT FROM ingest.community_members m WHERE m.community_id = c.id LIMIT $4) AS counted),
    c.archived_at, c.deleting_at IS NOT NULL, c.uuid::text
FROM ingest.communities c WHERE c.id > $1 ORDER BY c.id LIMIT $2`

// Communities returns up to limit communities with IDs greater than after, oldest first.
func (s *Store) Communities(ctx context.Context, after tenant.ID, limit int) (list []CommunitySummary, err error) {
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, communities, int64(after), limit, maxHosts, MaxMemberCount)
		if err != nil {
			return fmt.Errorf("list communities: %w", err)
		}
		list, err = pgx.CollectRows(rows, pgx.RowToStructByPos[CommunitySummary])
		if err != nil {
			return fmt.Errorf("list communities: %w", err)
		}
		return nil
	})
	return list, err
}

// Member is a member of a community.
type Member struct {
	// PubKey is the member's public key.
	PubKey nostr.PubKey
	// Role is owner, admin, member or guest.
	Role string
	// Added is when the member was added.
	Added time.Time
}

// members selects up to $3 members with keys greater than $2.
//
// Index: community_members_pkey.
const members = `
SELECT pubkey, role, added_at FROM ingest.community_members WHERE community_id = $1 AND pubkey > $2
ORDER BY pubkey LIMIT $3`

// Members returns up to limit members with keys greater than after, ordered by key. Pass an empty,
// non-nil after for the first page.
func (s *Store) Members(ctx context.Context, community tenant.ID, after []byte, limit int) (list []Member, err error) {
	err = s.readBulk(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		list = nil
		rows, err := conn.Query(ctx, members, int64(community), after, limit)
		if err != nil {
			return fmt.Errorf("list members: %w", err)
		}
		var m Member
		var key []byte
		if _, err := pgx.ForEachRow(rows, []any{&key, &m.Role, &m.Added}, func() error {
			copy(m.PubKey[:], key) // the schema guarantees 32 bytes
			list = append(list, m)
			return nil
		}); err != nil {
			return fmt.Errorf("list members: %w", err)
		}
		return nil
	})
	return list, err
}
