// Package revalidate closes clients that have lost access to their community. Causes include a
// ban, a removed member, a blocked network, a removed host and an archived community.
//
// Revocations from the bus take effect immediately, and a periodic check covers lost messages.
// Search and fanout check access independently, so a revoked key reads nothing in the meantime.
package revalidate

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/access/aclchange"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
	"github.com/apiary-relay/apiary/services/gateway/internal/edge"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
)

// maxCheckedKeys is the maximum number of keys in a CheckAccess request.
const maxCheckedKeys = 4096

// Client is an open connection: a Nostr socket or an audio socket. Its methods must not block.
type Client interface {
	hub.Member

	// Community returns the community as it was when the client connected.
	Community() authz.Community
	// Addr returns the client's IP address, or the zero Addr if it is unknown.
	Addr() netip.Addr
	// Principal returns the authenticated and authorized keys, or nil.
	Principal() *commonv1.Principal
	// SessionID returns the ID of the credential that authenticated the client, or "".
	SessionID() string
	// SetHosts updates the hosts that an authentication event may name.
	SetHosts(hosts []string)
	// Revoke reports err to the client and closes the connection.
	Revoke(err error)
}

// Config holds the settings of a Revalidator.
type Config struct {
	// Interval is the time between checks of all clients. Zero disables periodic checks.
	Interval time.Duration
	// RPCTimeout limits each access check.
	RPCTimeout time.Duration
}

// Deps holds the dependencies of a Revalidator. Only Bus may be nil.
type Deps struct {
	Log         *slog.Logger
	Bus         Bus
	Search      searchv1.SearchServiceClient
	Tokens      ingestv1.TokenServiceClient
	Directory   *edge.Directory
	Conns       *hub.Conns
	Revocations *authz.RevocationLog
}

// Revalidator rechecks the access of open clients. It is safe for concurrent use.
type Revalidator struct {
	cfg Config
	Deps

	wake chan struct{} // signals that pending has entries

	// admitted holds the results of the last periodic check, by community and key. Run owns it.
	admitted map[tenant.ID]map[string]permission

	mu      sync.Mutex
	pending map[Client]struct{}
	changes map[tenant.ID]*aclchange.Log // of the communities that had clients at the last periodic check
}

// New returns a Revalidator. Call Run to start it.
func New(cfg Config, deps Deps) *Revalidator {
	return &Revalidator{cfg: cfg, Deps: deps, wake: make(chan struct{}, 1), pending: make(map[Client]struct{})}
}

// Schedule queues an immediate check of client. It does not block, and it merges duplicate requests.
func (r *Revalidator) Schedule(client Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending[client] = struct{}{}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *Revalidator) takePending() []Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	clients := slices.Collect(maps.Keys(r.pending))
	clear(r.pending)
	return clients
}

// Run processes revocations and scheduled and periodic checks until ctx is done.
func (r *Revalidator) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { r.watchRevocations(ctx) })

	var tick <-chan time.Time
	if r.cfg.Interval > 0 {
		ticker := time.NewTicker(r.cfg.Interval)
		defer ticker.Stop()
		tick = ticker.C
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			r.checkPeriodically(ctx)
		case <-r.wake:
			r.checkClients(ctx, slices.Values(r.takePending()))
		}
	}
}

func byCommunity(clients iter.Seq[Client]) map[tenant.ID][]Client {
	groups := make(map[tenant.ID][]Client)
	for client := range clients {
		id := client.Community().ID
		groups[id] = append(groups[id], client)
	}
	return groups
}

func (r *Revalidator) checkClients(ctx context.Context, clients iter.Seq[Client]) {
	for community, group := range byCommunity(clients) {
		r.checkCommunity(tenant.With(ctx, community), community, group)
	}
}

// checkCommunity checks the hosts, networks, keys and credentials of clients in one community.
func (r *Revalidator) checkCommunity(ctx context.Context, community tenant.ID, clients []Client) {
	r.checkKeys(ctx, community, r.checkHosts(ctx, community, clients), r.Revocations.Version(community))
	r.checkCredentials(ctx, community, clients)
}

func (r *Revalidator) openClients() iter.Seq[Client] {
	return func(yield func(Client) bool) {
		for _, m := range r.Conns.Members() {
			if client, ok := m.(Client); ok && !yield(client) {
				return
			}
		}
	}
}

// checkHosts closes clients whose host no longer belongs to the community or whose network is
// blocked. It updates the host list of the remaining clients and returns them. A failed lookup
// closes nothing.
func (r *Revalidator) checkHosts(
	ctx context.Context, community tenant.ID, clients []Client,
) (remaining []Client) {
	type lookup struct {
		community *edge.Community
		err       error
	}
	hosts := make(map[string]lookup, 1)
	for i, client := range clients {
		host := client.Community().Host
		result, cached := hosts[host]
		if !cached {
			result.community, result.err = r.Directory.Resolve(ctx, host)
			hosts[host] = result
		}
		if result.err != nil && !errors.Is(result.err, edge.ErrNoCommunity) {
			r.Log.LogAttrs(ctx, slog.LevelWarn, "host revalidation failed, keeping connections open",
				slog.Any(telemetry.KeyError, result.err))
			return append(remaining, clients[i:]...)
		}
		switch {
		case result.err != nil, result.community.ID != community:
			client.Revoke(errCommunityUnavailable)
		case result.community.Blocks(client.Addr()):
			client.Revoke(errNetworkBlocked)
		case client.Community().Public && !result.community.Public && client.Principal() == nil:
			client.Revoke(fault.New(fault.AuthRequired, "this community is no longer public"))
		default:
			client.SetHosts(result.community.Hosts)
			remaining = append(remaining, client)
		}
	}
	return remaining
}

// errCommunityUnavailable means that the community was archived or no longer has the client's
// host.
var errCommunityUnavailable = fault.New(fault.NotFound, "this community is no longer available")

var errNetworkBlocked = fault.New(fault.Blocked, "your network is blocked by this community")

// checkKeys checks the keys of clients in batches, requiring at least the given ACL version. A
// client stays open if any of its keys has access or if it has no keys yet. If the community is no
// longer served, all clients are closed. It returns the keys that have access.
func (r *Revalidator) checkKeys(
	ctx context.Context, community tenant.ID, clients []Client, version uint64,
) map[string]permission {
	admitted := make(map[string]permission)
	principals := make([]*commonv1.Principal, len(clients))
	for i, client := range clients {
		principals[i] = client.Principal()
	}
	for len(clients) > 0 {
		keys, n := nextKeys(principals)
		batch := clients[:n]
		clients = clients[n:]
		principals = principals[n:]
		access, err := r.fetchAccess(ctx, community, keys, version)
		if err != nil {
			// Fail open: a search outage must not disconnect every client.
			r.Log.LogAttrs(ctx, slog.LevelWarn, "access revalidation failed, keeping connections open",
				slog.Any(telemetry.KeyError, err))
			continue
		}
		maps.Copy(admitted, access.admitted)
		for _, client := range batch {
			if access.communityNotFound {
				client.Revoke(errCommunityUnavailable)
				continue
			}
			if client.Principal() == nil {
				continue
			}
			// A key that is missing from the result has just authenticated and passed its own check.
			if !slices.ContainsFunc(client.Principal().GetPubkeys(), func(k []byte) bool {
				allowed, checked := access.allowed[string(k)]
				return allowed || !checked
			}) {
				client.Revoke(access.denial(client))
			}
		}
	}
	return admitted
}

// nextKeys returns the keys of the first n principals, which fit in one CheckAccess request.
func nextKeys(principals []*commonv1.Principal) (keys [][]byte, n int) {
	for i, p := range principals {
		if len(keys)+len(p.GetPubkeys()) > maxCheckedKeys {
			return keys, i
		}
		keys = append(keys, p.GetPubkeys()...)
	}
	return keys, len(principals)
}

// accessResult is a CheckAccess response indexed by public key.
type accessResult struct {
	allowed           map[string]bool
	banned            map[string]error // the reason for each key
	communityNotFound bool
	admitted          map[string]permission
	epoch             int64
	version           uint64
}

// denial returns the error for a client that has no allowed key.
func (a *accessResult) denial(client Client) error {
	for _, k := range client.Principal().GetPubkeys() {
		if err := a.banned[string(k)]; err != nil {
			return err
		}
	}
	return authz.ErrNotMember
}

func (r *Revalidator) fetchAccess(
	ctx context.Context, community tenant.ID, keys [][]byte, version uint64,
) (*accessResult, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.RPCTimeout)
	defer cancel()
	resp, err := r.Search.CheckAccess(ctx, &searchv1.CheckAccessRequest{
		Community: int64(community), Pubkeys: keys, MinCommunityAclVersion: version,
	})
	if err != nil {
		return nil, err
	}
	if len(resp.GetAllowed()) != len(keys) {
		return nil, fmt.Errorf("check access: sent %d keys, got %d results", len(keys), len(resp.GetAllowed()))
	}
	result := &accessResult{
		communityNotFound: resp.GetCommunityNotFound(),
		allowed:           make(map[string]bool, len(keys)),
		banned:            make(map[string]error, len(resp.GetBanned())),
		admitted:          make(map[string]permission, len(keys)),
		epoch:             resp.GetEpoch(),
		version:           resp.GetCommunityAclVersion(),
	}
	for i, k := range keys {
		result.allowed[string(k)] = resp.GetAllowed()[i]
		if resp.GetAllowed()[i] && i < len(resp.GetValidUntil()) {
			result.admitted[string(k)] = permission{result.epoch, result.version, resp.GetValidUntil()[i]}
		}
	}
	for _, k := range resp.GetBanned() {
		result.banned[string(k)] = authz.ErrBanned
	}
	for _, k := range resp.GetLapsed() {
		result.banned[string(k)] = authz.ErrLapsed
	}
	return result, nil
}
