package edge

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/authz"
)

// Resolver is the part of searchv1.SearchServiceClient that a Directory uses.
type Resolver interface {
	ResolveName(ctx context.Context, in *searchv1.ResolveNameRequest, opts ...grpc.CallOption) (
		*searchv1.ResolveNameResponse, error)
	ResolveCommunity(ctx context.Context, in *searchv1.ResolveCommunityRequest, opts ...grpc.CallOption) (
		*searchv1.ResolveCommunityResponse, error)
}

// ErrNoCommunity is returned for a host that belongs to no community.
var ErrNoCommunity = errors.New("no community has this host")

// Community is an immutable snapshot of a community and its public settings.
type Community struct {
	authz.Community
	// Name, Description, Icon and Owner appear in NIP-11. Owner is a hex public key, or empty.
	Name, Description, Icon, Owner string
	// MinPow is the minimum proof of work of an event in bits (NIP-13).
	MinPow int
	// RetentionDays is how long history is kept. 0 is forever.
	RetentionDays int64
	// Blocked lists the networks whose clients are rejected.
	Blocked []netip.Prefix
}

// Blocks reports whether addr is in a blocked network.
func (c *Community) Blocks(addr netip.Addr) bool { return within(addr, c.Blocked) }

// DirectoryConfig configures a Directory.
type DirectoryConfig struct {
	// TTL is how long a lookup is cached, including one that found no community.
	TTL time.Duration
	// Hosts is the cache size. Known and unknown hosts each have a cache of this size.
	Hosts int
	// CallTimeout limits one lookup.
	CallTimeout time.Duration
	// OnQuotas, if set, receives a community's primary host and quota overrides after each lookup.
	OnQuotas func(community tenant.ID, host string, quotas map[string]int64)
	// Meter may be nil.
	Meter metric.Meter
}

// maxUnknownLookups limits concurrent lookups of hosts that are not known to have a community. Any
// client can invent such hosts.
const maxUnknownLookups = 8

// Directory is a cache that maps hosts to communities. It is safe for concurrent use.
type Directory struct {
	cfg          DirectoryConfig
	resolver     Resolver
	revocations  *authz.RevocationLog
	lookups      singleflight.Group
	unknownSlots *limit.Shares
	nameSlots    *limit.Shares

	mu sync.Mutex
	// The caches are separate so that invented hosts cannot evict real ones. Expired entries stay in
	// known, which exempts their refresh from unknownSlots.
	known, unknown *simplelru.LRU[string, *entry]
	// generation counts invalidations. A lookup that overlaps one is not cached.
	generation uint64
}

type entry struct {
	community *Community // nil for an unknown host
	expires   time.Time
}

// NewDirectory returns an empty Directory. It retries lookups whose result predates the community's
// latest entry in revocations.
func NewDirectory(cfg DirectoryConfig, r Resolver, revocations *authz.RevocationLog) *Directory {
	d := &Directory{
		cfg: cfg, resolver: r, revocations: revocations,
		unknownSlots: limit.NewShares(cfg.Meter, "gateway.host-lookups", limit.FairQueue(maxUnknownLookups)),
		nameSlots:    limit.NewShares(cfg.Meter, "gateway.name-lookups", limit.FairQueue(maxNameLookups)),
	}
	// NewLRU fails only for a size below 1.
	d.known, _ = simplelru.NewLRU[string, *entry](max(cfg.Hosts, 1), nil)
	d.unknown, _ = simplelru.NewLRU[string, *entry](max(cfg.Hosts, 1), nil)
	return d
}

// Resolve returns the community of a normalized host, or ErrNoCommunity. Other errors mean that the
// lookup failed and are not cached. Concurrent calls for one host share a lookup.
func (d *Directory) Resolve(ctx context.Context, host string) (*Community, error) {
	e, generation := d.cached(host)
	if left := time.Until(e.expires); left > 0 {
		if e.community != nil && left < d.cfg.TTL/2 {
			d.refresh(ctx, host, e, generation) // or all of a community's requests would wait for a slow search
		}
		return e.result()
	}
	select {
	case r := <-d.refresh(ctx, host, e, generation):
		if r.Err != nil {
			return nil, r.Err
		}
		return r.Val.(entry).result()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// refresh starts a lookup that replaces e, unless one is running. The caller need not receive the result.
func (d *Directory) refresh(ctx context.Context, host string, e entry, generation uint64) <-chan singleflight.Result {
	return d.lookups.DoChan(strconv.FormatUint(generation, 10)+" "+host, func() (any, error) {
		// The lookup is shared, so the first caller's cancellation must not end it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.cfg.CallTimeout)
		defer cancel()
		if e.community == nil {
			slot, err := d.unknownSlots.Acquire(ctx, limit.QuotaOwner{Network: httpapi.CallerFrom(ctx).Network()}, 1)
			if err != nil {
				return nil, fault.Wrap(fault.Overloaded, "", err)
			}
			defer slot.Release()
		}
		c, err := d.load(ctx, host, e.community)
		if err != nil {
			return nil, err
		}
		if reflect.DeepEqual(c, e.community) {
			c = e.community // let old and new connections share one copy
		}
		return d.store(host, c, generation), nil
	})
}

func (e entry) result() (*Community, error) {
	if e.community == nil {
		return nil, ErrNoCommunity
	}
	return e.community, nil
}

// load returns host's community, or nil if it has none. known is its previous community, if any.
func (d *Directory) load(ctx context.Context, host string, known *Community) (*Community, error) {
	r, err := d.queryCurrent(ctx, host, known)
	if fault.ReasonOf(err) == fault.NotFound {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	hosts := r.GetHosts()
	if !slices.Contains(hosts, host) {
		hosts = append(slices.Clip(hosts), host) // it matched without its port
	}
	if d.cfg.OnQuotas != nil {
		d.cfg.OnQuotas(tenant.ID(r.GetCommunity()), hosts[0], r.GetQuotas())
	}
	blocked, err := ParseNetworks(r.GetBlockedNetworks())
	if err != nil {
		return nil, fmt.Errorf("parse blocked networks: %w", err)
	}
	return &Community{
		Community: authz.Community{
			ID: tenant.ID(r.GetCommunity()), UUID: r.GetUuid(), Host: host, Hosts: hosts, Closed: r.GetClosed(),
			Public: r.GetPublic(),
		},
		Name: r.GetName(), Description: r.GetDescription(), Icon: r.GetIcon(), Owner: hex.EncodeToString(r.GetOwner()),
		MinPow: int(r.GetMinPow()), Blocked: blocked, RetentionDays: int64(r.GetRetentionDays()),
	}, nil
}

// queryCurrent queries search until the response reflects the community's latest revocation. It
// accepts an older version once search has been asked for the newer one, because a database
// failover can lose commits.
func (d *Directory) queryCurrent(
	ctx context.Context, host string, known *Community,
) (*searchv1.ResolveCommunityResponse, error) {
	req := &searchv1.ResolveCommunityRequest{Host: host}
	if known != nil {
		req.Community = int64(known.ID)
		req.MinAclVersion = d.revocations.Version(known.ID)
	}
	for {
		r, err := d.resolver.ResolveCommunity(ctx, req)
		if err != nil {
			return nil, err
		}
		minVersion := d.revocations.Version(tenant.ID(r.GetCommunity()))
		if r.GetAclVersion() >= minVersion ||
			(req.GetCommunity() == r.GetCommunity() && req.GetMinAclVersion() >= minVersion) {
			return r, nil
		}
		req = &searchv1.ResolveCommunityRequest{Host: host, Community: r.GetCommunity(), MinAclVersion: minVersion}
	}
}

// cached returns host's entry, which may be expired or zero, and the current generation.
func (d *Directory) cached(host string) (entry, uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e, ok := d.known.Get(host); ok {
		return *e, d.generation
	}
	if e, ok := d.unknown.Get(host); ok {
		return *e, d.generation
	}
	return entry{}, d.generation
}

// store returns an entry for c, and caches it if generation is still current.
func (d *Directory) store(host string, c *Community, generation uint64) entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := entry{community: c, expires: time.Now().Add(d.cfg.TTL)}
	switch {
	case generation != d.generation:
	case c == nil:
		d.known.Remove(host)
		d.unknown.Add(host, &e)
	default:
		d.unknown.Remove(host)
		d.known.Add(host, &e)
	}
	return e
}

// Invalidate expires the hosts of a community. Later calls to Resolve do not join earlier lookups.
func (d *Directory) Invalidate(community tenant.ID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.generation++
	for _, e := range d.known.Values() {
		if e.community.ID == community {
			e.expires = time.Time{}
		}
	}
}

// InvalidateAll expires every host.
func (d *Directory) InvalidateAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.generation++
	d.unknown.Purge()
	for _, e := range d.known.Values() {
		e.expires = time.Time{}
	}
}
