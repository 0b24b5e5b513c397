package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Community is a community and its hosts.
type Community struct {
	// ID is the surrogate key.
	ID tenant.ID
	// Name, Description and Icon are shown to clients (NIP-11).
	Name, Description, Icon string
	// Closed is true when only members may read and write.
	Closed bool
	// Public is true when public data needs no authentication.
	Public bool
	// Version is the ACL version.
	Version uint64
	// Hosts lists the primary host, then the aliases in alphabetical order.
	Hosts []string
	// MinPoW is the minimum NIP-13 difficulty of an event, in bits.
	MinPoW uint32
	// Quotas holds the overrides of the default quotas.
	Quotas map[string]int64
	// RetentionDays is how long history is kept. 0 is forever.
	RetentionDays int32
	// BlockedNetworks lists up to 1,024 blocked CIDR prefixes, most recent first.
	BlockedNetworks []string
	// Owner is the key of the owner who joined first, if any.
	Owner []byte
	// UUID is the public identifier.
	UUID string
	// Archived is true if the community is archived.
	Archived bool
	// Standby is true if the row came from a Postgres standby, which may lag.
	Standby bool
}

const maxBlockedNetworks = 1024

// sqlCommunityByHost selects the community for the first registered host in $1. A deleted community's
// host stays registered without a community, so it does not fall through to later hosts.
var sqlCommunityByHost = stmt.Query2[[]string, int, Community](`
SELECT c.id, c.name, c.description, c.icon, c.access = 'closed' AS closed, c.access = 'public' AS public,
    c.acl_version AS version,
    ARRAY(SELECT a.host FROM ingest.community_hosts a WHERE a.community_id = c.id ORDER BY a.is_primary DESC,
        a.host) AS hosts,
    c.min_pow, c.quotas, c.retention_days,
    ARRAY(SELECT b.network::text FROM ingest.blocked_networks b WHERE b.community_id = c.id
        ORDER BY b.decided_at DESC, b.network LIMIT $2) AS blocked_networks,
    (SELECT m.pubkey FROM ingest.community_members m WHERE m.community_id = c.id AND m.role = 'owner'
        AND NOT `+access.HasBan("c.id", "m.pubkey")+`
        ORDER BY m.added_at, m.pubkey LIMIT 1) AS owner,
    c.uuid::text, c.archived_at IS NOT NULL AS archived, pg_catalog.pg_is_in_recovery() AS standby
FROM (
    SELECT h.community_id FROM unnest($1::text[]) WITH ORDINALITY AS w (host, rank)
    CROSS JOIN LATERAL (
        SELECT * FROM ingest.community_hosts h WHERE h.host = w.host OFFSET 0) AS h
    ORDER BY w.rank LIMIT 1
) AS h
CROSS JOIN ingest.communities_by_id(h.community_id) AS c`,
	stmt.Uses("community_hosts_community", "community_members_owners"), stmt.ScansCommunity("blocked_networks"),
	stmt.CrossesCommunities("community_hosts"))

// CommunityByHost returns the community for the first registered host and reports whether it found
// one. hosts must be normalized and in order of preference.
func (s *Store) CommunityByHost(ctx context.Context, hosts []string) (Community, bool, error) {
	var c Community
	found := false
	err := s.read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		c = Community{}
		err := sqlCommunityByHost(hosts, maxBlockedNetworks).Scan(ctx, conn, &c)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("find community by host: %w", err)
		}
		found = true
		return nil
	})
	return c, found, err
}
