// Package communities implements the operator's API for communities: creation, hosts, members, transfer,
// archival and deletion. Audit records name the key of the httpapi.Caller in the context as the actor.
package communities

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/events"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

var sqlCommunity = stmt.Query1[tenant.ID, Community](`
SELECT c.id, c.uuid::text, c.name, c.description, c.access, c.created_at AS created, c.archived_at AS archived,
    c.deleting_at IS NOT NULL AS deleting,
    ARRAY(SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id ORDER BY h.is_primary DESC,
        h.host) AS hosts,
    (SELECT m.pubkey FROM ingest.community_members m
        WHERE m.community_id = c.id AND m.role = 'owner' AND NOT `+access.HasBan("c.id", "m.pubkey")+`
        ORDER BY m.added_at, m.pubkey LIMIT 1) AS owner
FROM ingest.communities c WHERE c.id = $1`, stmt.Uses("community_hosts_community", "community_members_owners"))

var sqlCommunityByUUID = stmt.Query1[string, tenant.ID](`SELECT id FROM ingest.communities WHERE uuid = $1::uuid`)

var sqlOwned = stmt.Query2[nostr.PubKey, int, Community](`
SELECT c.id, c.uuid::text, c.name, c.description, c.access, c.created_at AS created, c.archived_at AS archived,
    false AS deleting,
    ARRAY(SELECT h.host FROM ingest.community_hosts h WHERE h.community_id = c.id AND h.is_primary) AS hosts,
    m.pubkey AS owner
FROM ingest.community_members m
JOIN ingest.communities_by_id(m.community_id) AS c ON c.deleting_at IS NULL
WHERE m.pubkey = $1 AND m.role = 'owner' AND NOT `+access.HasBan("c.id", "$1")+`
ORDER BY c.id LIMIT $2`, stmt.Uses("community_hosts_community", "community_members_owner"),
	stmt.CrossesCommunities("community_members"))

// maxListedOwned is the maximum number of communities that ListOwned returns.
const maxListedOwned = 1000

// Store provides the directory operations. It is safe for concurrent use. Host arguments must be
// normalized with tenant.NormalizeHost.
type Store struct {
	db       *events.Store
	maxOwned int
}

// New returns a Store that writes through db. maxOwned limits the number of communities that a user
// can come to own; 0 means unlimited.
func New(db *events.Store, maxOwned int) *Store { return &Store{db: db, maxOwned: maxOwned} }

// Community is the operator's view of a community.
type Community struct {
	// ID is the database key and UUID is the public identifier.
	ID                tenant.ID
	UUID              string
	Name, Description string
	Access            api.Access
	Created           time.Time
	// Archived is nil unless the community is archived.
	Archived *time.Time
	// Deleting is true while the community is being purged.
	Deleting bool
	// Hosts holds the primary host, then the aliases in alphabetical order. ListOwned omits the
	// aliases.
	Hosts []string
	// Owner is the longest-serving owner, or nil if there is none.
	Owner *nostr.PubKey
}

// Host returns the primary host.
func (c *Community) Host() string { return primaryHost(c.Hosts) }

func primaryHost(hosts []string) string {
	if len(hosts) == 0 {
		return ""
	}
	return hosts[0]
}

// Ref identifies a community by UUID or, if that is empty, by host.
type Ref struct{ Host, UUID string }

// Find returns a community's ID, or txn.ErrNoCommunity.
func (s *Store) Find(ctx context.Context, ref Ref) (tenant.ID, error) {
	if ref.UUID == "" {
		return s.CommunityByHost(ctx, ref.Host)
	}
	var id tenant.ID
	err := s.db.Retry(ctx, func(conn *pgx.Conn) error {
		return sqlCommunityByUUID(ref.UUID).Scan(ctx, conn, &id)
	})
	return id, lookupError(err, "look up community")
}

// lookupError maps a missing row to txn.ErrNoCommunity and wraps other errors with op.
func lookupError(err error, op string) error {
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return txn.ErrNoCommunity
	case err != nil:
		return fmt.Errorf("%s: %w", op, err)
	}
	return nil
}

func (s *Store) community(ctx context.Context, id tenant.ID) (c Community, err error) {
	err = s.db.Retry(ctx, func(conn *pgx.Conn) error {
		c, err = sqlCommunity(id).One(ctx, conn)
		return err
	})
	return c, lookupError(err, "read community")
}

// ListOwned returns up to 1,000 communities that a user owns, oldest first. It omits those being
// deleted.
func (s *Store) ListOwned(ctx context.Context, owner nostr.PubKey) (list []Community, err error) {
	err = s.db.Retry(ctx, func(conn *pgx.Conn) error {
		list, err = sqlOwned(owner, maxListedOwned).All(ctx, conn)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list owned communities: %w", err)
	}
	return list, nil
}
