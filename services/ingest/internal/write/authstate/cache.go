package authstate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Capacities of a Cache. A full one takes about 13 MiB.
const (
	cachedCommunities = 4096
	cachedPermissions = 1 << 15
)

type stampsRow struct {
	Epoch    int64
	ReadAt   int64
	Versions []int64
}

// sqlStamps returns the epoch, the time in Unix microseconds, and the version of each community's
// head. The subquery hides the array's length, so that the planner does not plan every execution anew.
var sqlStamps = stmt.Query1[[]tenant.ID, stampsRow](`
SELECT ` + postgres.Epoch + ` AS epoch, (extract(epoch FROM clock_timestamp()) * 1000000)::bigint AS read_at,
    ARRAY(SELECT coalesce((SELECT h.version FROM commitlog.heads h WHERE h.community_id = q.id), -1)
        FROM unnest((SELECT $1::bigint[])) WITH ORDINALITY AS q (id, n) ORDER BY q.n) AS versions`)

// Cache keeps the permissions that were read last. It is never notified of changes. Instead, every
// transaction that could change a permission raises the version of the community's head, and whoever
// uses a cached state must check that version in the database. It is safe for concurrent use.
type Cache struct {
	stamps      limit.Cache[tenant.ID, stamp] // the latest known for each community
	permissions limit.Cache[permissionKey, *permissionRow]
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	// Both fail only if the size is not positive.
	stamps, _ := lru.New[tenant.ID, stamp](cachedCommunities)
	permissions, _ := lru.New[permissionKey, *permissionRow](cachedPermissions)
	return &Cache{stamps: stamps, permissions: permissions}
}

func (c *Cache) add(key permissionKey, row *permissionRow) {
	c.stamps.Add(key.Community, row.stamp)
	// Bans and timeouts can end without a transaction.
	if row.LockedOut || row.TimedOutUntil > 0 {
		return
	}
	key.H = strings.Clone(key.H) // it points into an event
	c.permissions.Add(key, row)
}

// Forget drops a community's permissions. It only saves a later attempt that would find them outdated.
func (c *Cache) Forget(community tenant.ID) { c.stamps.Remove(community) }

// Cached is a state that was built from cached permissions. It holds only if the database still has its
// Epoch, and the Version of each of its Communities.
type Cached struct {
	policy.State
	// ValidUntil is when the first attestation or lease ends, in Unix microseconds, or 0 if none does.
	ValidUntil int64
	// Missing holds the communities for which a permission was not cached.
	Missing map[tenant.ID]bool
}

// Load returns the cached state for events that are [Plain] or ephemeral.
func (c *Cache) Load(validated []*policy.ValidatedEvent) *Cached {
	cached := &Cached{State: newState(), Missing: map[tenant.ID]bool{}}
	for _, event := range validated {
		for _, key := range permissionKeys(event) {
			row, ok := c.permissions.Get(key)
			if !ok || !c.matches(key.Community, row.stamp, &cached.State) {
				cached.Missing[key.Community] = true
				continue
			}
			row.apply(key, event, &cached.State)
			if row.ValidUntil != 0 {
				cached.ValidUntil = min(cmp.Or(cached.ValidUntil, row.ValidUntil), row.ValidUntil)
			}
		}
	}
	return cached
}

// matches reports whether a permission with stamp s can be added to st.
func (c *Cache) matches(community tenant.ID, s stamp, st *policy.State) bool {
	if loaded, ok := st.Communities[community]; ok {
		return s == stamp{Epoch: st.Epoch, Version: loaded.Version}
	}
	latest, ok := c.stamps.Get(community)
	return ok && s == latest && (len(st.Communities) == 0 || s.Epoch == st.Epoch)
}

// Validate reports whether the state still holds, with one statement. It sets ReadAt.
func (c *Cached) Validate(ctx context.Context, db stmt.DB) (bool, error) {
	communities := slices.Collect(maps.Keys(c.Communities))
	var row stampsRow
	if err := sqlStamps(communities).Scan(ctx, db, &row); err != nil {
		return false, fmt.Errorf("read head versions: %w", err)
	}
	c.ReadAt = row.ReadAt
	current := slices.EqualFunc(communities, row.Versions, func(community tenant.ID, version int64) bool {
		return c.Communities[community].Version == version
	})
	return current && row.Epoch == c.Epoch && (c.ValidUntil == 0 || c.ReadAt < c.ValidUntil), nil
}
