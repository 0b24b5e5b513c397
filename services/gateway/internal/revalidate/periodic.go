package revalidate

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access/aclchange"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// permission is a key's access to its community, as of an ACL version.
type permission struct {
	epoch   int64
	version uint64
	// validUntil is when it expires, in Unix microseconds, or 0.
	validUntil int64
}

// recordChange notes an ACL version that concerns only some keys.
func (r *Revalidator) recordChange(community tenant.ID, change *busv1.AccessChange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if log := r.changes[community]; log != nil {
		log.Record(change)
	}
}

// checkPeriodically checks the hosts, networks and credentials of all clients, and the keys whose access
// may have changed since the previous call. It does not rely on NATS: a version that was not announced makes
// it check every key.
func (r *Revalidator) checkPeriodically(ctx context.Context) {
	communities := byCommunity(r.openClients())
	changes := make(map[tenant.ID]*aclchange.Log, len(communities))
	r.mu.Lock()
	for id := range communities {
		changes[id] = r.changes[id]
		if changes[id] == nil {
			changes[id] = new(aclchange.Log)
		}
	}
	r.changes = changes
	r.mu.Unlock()
	admitted := make(map[tenant.ID]map[string]permission, len(communities))
	for id, clients := range communities {
		ctx := tenant.With(ctx, id)
		admitted[id] = r.checkChanged(ctx, id, r.checkHosts(ctx, id, clients), r.admitted[id])
		r.checkCredentials(ctx, id, clients)
	}
	r.admitted = admitted
}

// checkChanged checks the clients that have no key whose earlier permission still holds. It returns the
// current permissions.
func (r *Revalidator) checkChanged(
	ctx context.Context, community tenant.ID, clients []Client, earlier map[string]permission,
) map[string]permission {
	version := r.Revocations.Version(community)
	if len(earlier) == 0 {
		return r.checkKeys(ctx, community, clients, version)
	}
	current, err := r.fetchAccess(ctx, community, nil, version)
	if err != nil {
		r.Log.LogAttrs(ctx, slog.LevelWarn, "access revalidation failed, keeping connections open",
			slog.Any(telemetry.KeyError, err))
		return earlier
	}
	// The margin covers a database clock that is ahead.
	horizon := time.Now().Add(r.cfg.Interval).UnixMicro()
	kept := make(map[string]permission, len(earlier))
	holds := func(key []byte) bool {
		a, ok := earlier[string(key)]
		scope := aclchange.Scope{Epoch: a.epoch}
		if !ok || current.communityNotFound || a.epoch != current.epoch || a.validUntil != 0 && a.validUntil < horizon ||
			!r.changes[community].Unchanged(scope, nostr.PubKey(key), a.version, current.version) {
			return false
		}
		a.version = current.version
		kept[string(key)] = a
		return true
	}
	r.mu.Lock()
	clients = slices.DeleteFunc(clients, func(client Client) bool {
		return slices.ContainsFunc(client.Principal().GetPubkeys(), holds)
	})
	r.mu.Unlock()
	maps.Copy(kept, r.checkKeys(ctx, community, clients, version))
	return kept
}
