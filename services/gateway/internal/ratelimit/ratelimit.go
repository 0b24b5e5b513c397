// Package ratelimit holds the gateway's token buckets. Limits apply per gateway process, at four
// scopes:
//
//   - Connection: events, requests (REQ and COUNT) and bytes read.
//   - Person: the events and requests of all connections, agents and API tokens of one user.
//   - Public key: HTTP events and requests, invite attempts, and NIP-OA agent and owner quotas.
//   - IP address (/64 for IPv6): connections, HTTP requests, protocol violations, excess bytes,
//     invite claims, sign-ins and attestations. Reconnecting or new keys do not reset these.
//
// The violation and byte limits of an IP address throttle only the connections that draw on them,
// so well-behaved clients behind the same NAT are unaffected. For bytes, each connection has its
// own committed rate and shares an excess rate, as in RFC 4115.
//
// Package usage holds the per-community limits. Types are safe for concurrent use unless noted, and
// no method blocks.
package ratelimit

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/limit/usage"
)

// Rate is a sustained rate and a burst size. A PerSecond of zero disables the limit.
type Rate struct{ PerSecond, Burst int }

// Config holds the configurable rate limits.
type Config struct {
	// Events, Requests and Bytes apply per connection. Over HTTP, Events and Requests apply per key.
	Events, Requests, Bytes Rate
	// Violations limits malformed frames, invalid events and failed logins per IP address.
	Violations Rate
	// ExcessBytes limits, per IP address, the bytes that connections send above their committed rate.
	ExcessBytes Rate
	// Per-minute quotas: an agent's stored events, an agent's other HTTP requests, and the stored
	// events of all agents of one owner. Zero disables a quota.
	AgentEvents, AgentRequests, OwnerEvents int
	// Unauthenticated limits the unauthenticated connections per IP address. Zero disables the limit.
	Unauthenticated int
	// PendingLogins limits the connections of all addresses that must still authenticate. Zero disables the limit.
	PendingLogins int
	// Connections limits the WebSocket connections per IP address and, separately, its concurrent HTTP
	// requests. Zero disables the limit.
	Connections int
	// IPRequests limits the HTTP requests per IP address, including WebSocket upgrades.
	IPRequests Rate
	// Usage enforces community quotas.
	Usage *usage.Tracker
	// Meter may be nil.
	Meter metric.Meter
}

// committedRate is the byte rate that a connection may use without drawing on Config.ExcessBytes.
// It covers interactive use and an occasional large event.
var committedRate = Rate{PerSecond: 32 << 10, Burst: 256 << 10}

// audioRate replaces committedRate in a huddle. It covers 50 frames per second, each with its extra
// charge, so that an office full of speakers does not exhaust the limit of its IP address.
var audioRate = Rate{PerSecond: 96 << 10, Burst: 256 << 10}

const (
	// maxTrackedIPs is the number of buckets cached for each per-IP limit.
	maxTrackedIPs = 1 << 16
	// maxTrackedKeys is the number of buckets cached for each per-key limit.
	maxTrackedKeys = 1 << 16
	// maxReadDelay caps a single pause in reading from a connection.
	maxReadDelay = time.Second
	// claimsPerMinute limits invite claims per IP address. It is high enough to onboard an office.
	claimsPerMinute = 60
	// signInsPerMinute limits sign-in requests per IP address. A sign-in takes two, and after a restore
	// a whole office signs in at once.
	signInsPerMinute = 600
	// attestationsPerMinute limits new NIP-OA attestations per IP address.
	attestationsPerMinute = 60
	// inviteAttemptsPerMinute limits how often one key may claim or create an invite.
	inviteAttemptsPerMinute = 10
)

// ErrInviteAttempts is returned when a key or IP address exceeds its limit on invite operations.
var ErrInviteAttempts = fault.New(fault.RateLimited, fmt.Sprintf(
	"too many invite attempts, try again in a minute (maximum %d per key, %d per IP address)",
	inviteAttemptsPerMinute, claimsPerMinute)).After(time.Minute / inviteAttemptsPerMinute)

// ErrAttestations is returned when an IP address exceeds its limit on new agents.
var ErrAttestations = fault.New(fault.RateLimited, fmt.Sprintf(
	"too many new agents from this IP address, try again in a minute (maximum %d)", attestationsPerMinute))

// quotaExceeded returns the client-facing error for exceeding a limit of n units. It rounds wait up
// to seconds so that the client does not retry too early.
func quotaExceeded(wait time.Duration, n int, unit string) error {
	seconds := int64((wait + time.Second - 1) / time.Second)
	message := fmt.Sprintf("quota exceeded; retry in %ds (maximum %d %s)", seconds, n, unit)
	return fault.New(fault.RateLimited, message).After(time.Duration(seconds) * time.Second)
}

// Limiter holds the buckets that are shared across connections. Its errors, and those of Client,
// are client-facing and state the limit.
type Limiter struct {
	cfg                Config
	violations, claims *limit.Keyed[netip.Prefix]
	signIns            *limit.Keyed[netip.Prefix]
	excess             *limit.Keyed[netip.Prefix]
	attestations       *limit.Keyed[netip.Prefix]
	events, requests   *limit.Keyed[Caller]
	inviteAttempts     *limit.Keyed[nostr.PubKey]

	personEvents, personRequests *limit.Shares
	resumePages                  *limit.Shares

	agentEvents   *limit.Shares
	agentRequests *limit.Keyed[Caller]

	ipRequests                             *limit.Keyed[netip.Prefix]
	connections, unauthenticated, inFlight *limit.Shares
	pendingLogins                          *limit.PreemptivePool
}

// Agent identifies a NIP-OA agent and its owner within a community.
type Agent struct {
	Community  tenant.ID
	Key, Owner nostr.PubKey
}

// Caller identifies a public key within a community.
type Caller struct {
	Community tenant.ID
	Key       nostr.PubKey
	// Asker is as in Client.
	Asker nostr.PubKey
}

// New returns a Limiter with full buckets.
func New(cfg Config) *Limiter {
	perAddress := func(name string, n int) *limit.Shares {
		return limit.NewShares(cfg.Meter, name, limit.Capped(limit.Cap{Per: limit.PerAddress, Max: int64(n)}))
	}
	return &Limiter{
		cfg:            cfg,
		violations:     perSecond[netip.Prefix](cfg.Violations, maxTrackedIPs),
		excess:         perSecond[netip.Prefix](cfg.ExcessBytes, maxTrackedIPs),
		signIns:        perMinute[netip.Prefix](signInsPerMinute, maxTrackedIPs),
		claims:         perMinute[netip.Prefix](claimsPerMinute, maxTrackedIPs),
		attestations:   perMinute[netip.Prefix](attestationsPerMinute, maxTrackedIPs),
		events:         perSecond[Caller](cfg.Events, maxTrackedKeys),
		requests:       perSecond[Caller](cfg.Requests, maxTrackedKeys),
		personEvents:   limit.NewShares(cfg.Meter, "gateway.event-rate", personPolicy(cfg.Events)),
		personRequests: limit.NewShares(cfg.Meter, "gateway.request-rate", personPolicy(cfg.Requests)),
		resumePages: limit.NewShares(cfg.Meter, "gateway.resume-pages", limit.Rated(
			limit.Rate{Per: limit.PerPerson, PerSecond: float64(cfg.Requests.PerSecond), Burst: cfg.Requests.Burst},
		)),
		inviteAttempts: perMinute[nostr.PubKey](inviteAttemptsPerMinute, maxTrackedKeys),
		agentRequests:  perMinute[Caller](cfg.AgentRequests, maxTrackedKeys),
		agentEvents: limit.NewShares(cfg.Meter, "gateway.agent-event-rate", limit.Rated(
			limit.Rate{Per: perAgent, PerSecond: float64(cfg.AgentEvents) / time.Minute.Seconds(), Burst: cfg.AgentEvents},
			limit.Rate{Per: perOwner, PerSecond: float64(cfg.OwnerEvents) / time.Minute.Seconds(), Burst: cfg.OwnerEvents},
		)),

		ipRequests:      perSecond[netip.Prefix](cfg.IPRequests, maxTrackedIPs),
		connections:     perAddress("gateway.connections", cfg.Connections),
		unauthenticated: perAddress("gateway.unauthenticated-connections", cfg.Unauthenticated),
		inFlight:        perAddress("gateway.http-in-flight", cfg.Connections),
		pendingLogins:   limit.NewPreemptivePool(cfg.Meter, "gateway.pending-logins", cfg.PendingLogins),
	}
}

func perSecond[K comparable](r Rate, maxKeys int) *limit.Keyed[K] {
	return limit.NewKeyed[K](float64(r.PerSecond), r.Burst, maxKeys)
}

func perMinute[K comparable](n, maxKeys int) *limit.Keyed[K] {
	return limit.NewKeyed[K](float64(n)/time.Minute.Seconds(), n, maxKeys)
}

// BeginRequest applies the per-IP limits to an HTTP request. Release the result when the request ends.
func (l *Limiter) BeginRequest(network netip.Prefix, now time.Time) (*limit.Permit, error) {
	if wait, ok := l.ipRequests.Allow(network, 1, now); !ok {
		return nil, quotaExceeded(wait, l.cfg.IPRequests.PerSecond, "HTTP requests per second per IP address")
	}
	slot, refusal := l.inFlight.TryAcquire(limit.QuotaOwner{Network: network}, 1)
	if refusal != nil {
		return nil, tooMany("concurrent requests", l.cfg.Connections)
	}
	return slot, nil
}

func tooMany(noun string, n int) error {
	return fault.New(fault.RateLimited, fmt.Sprintf("too many %s from this IP address (max %d)", noun, n)).
		After(time.Second)
}

// CheckQuota charges an HTTP request to the named rate quota of a community.
func (l *Limiter) CheckQuota(community tenant.ID, name string, now time.Time) error {
	return l.cfg.Usage.Charge(community, name, now)
}

// AllowSpare is like CheckQuota for work that can be dropped. It leaves half of a burst to other work.
func (l *Limiter) AllowSpare(community tenant.ID, name string, now time.Time) bool {
	return l.cfg.Usage.AllowSpare(community, name, now)
}

// CheckHTTPEvent returns an error unless c may submit an event over HTTP.
func (l *Limiter) CheckHTTPEvent(c Caller, now time.Time) error {
	return charge(l.events, c, now, l.cfg.Events.PerSecond, "events per second")
}

// CheckHTTPRequest returns an error unless c may make an HTTP request other than submitting an
// event.
func (l *Limiter) CheckHTTPRequest(c Caller, now time.Time) error {
	return charge(l.requests, c, now, l.cfg.Requests.PerSecond, "requests per second")
}

// CheckAgentRequest returns an error unless an HTTP request is within the agent's quota.
func (l *Limiter) CheckAgentRequest(agent Caller, now time.Time) error {
	return charge(l.agentRequests, agent, now, l.cfg.AgentRequests, "requests per minute per agent")
}

// charge takes one token from c's bucket. n and unit describe the limit in the error.
func charge(buckets *limit.Keyed[Caller], c Caller, now time.Time, n int, unit string) error {
	if wait, ok := buckets.Allow(c, 1, now); !ok {
		return quotaExceeded(wait, n, unit)
	}
	return nil
}

// Client is the rate-limit state of one WebSocket connection or HTTP request.
type Client struct {
	// Asker is zero unless the request is from a hosted agent's turn. The agent has its rates once for each asker, so
	// that one person's turns cannot stop the others' (P13). An asker that is an agent counts as its owner. The limits
	// of the hosted agent's owner cover all askers.
	Asker nostr.PubKey

	limiter                     *Limiter
	addr                        netip.Addr
	network                     netip.Prefix
	events, requests, bytes     *limit.Bucket
	committed                   *limit.Bucket
	penalty                     atomic.Int64  // time.Duration to add to the next read
	connection, unauthenticated *limit.Permit // set by Connect
	releaseLogin                func()        // set by AwaitLogin
	community                   tenant.ID     // set by CountInQuota
}

// Client returns the state for a new connection from addr. All connections with an unknown (zero)
// address count as one IP address.
func (l *Limiter) Client(addr netip.Addr, now time.Time) *Client {
	bits := addr.BitLen()
	if addr.Is6() {
		bits = 64
	}
	network, _ := addr.Prefix(bits) // the zero Prefix for the zero Addr
	bucket := func(r Rate) *limit.Bucket { return limit.NewBucket(float64(r.PerSecond), r.Burst) }
	c := &Client{
		limiter: l, addr: addr, network: network,
		events: bucket(l.cfg.Events), requests: bucket(l.cfg.Requests),
		bytes:     bucket(l.cfg.Bytes),
		committed: bucket(committedRate),
	}
	// Start with one second of tokens, so that reconnecting does not earn a full burst.
	c.committed.Spend(committedRate.Burst-committedRate.PerSecond, now)
	return c
}

// Connect counts a new WebSocket connection against the limits of its IP address. If it succeeds,
// call Disconnect.
func (c *Client) Connect() error {
	l := c.limiter
	quotaOwner := limit.QuotaOwner{Network: c.network}
	var refusal *limit.Refusal
	if c.connection, refusal = l.connections.TryAcquire(quotaOwner, 1); refusal != nil {
		return tooMany("connections", l.cfg.Connections)
	}
	if c.unauthenticated, refusal = l.unauthenticated.TryAcquire(quotaOwner, 1); refusal != nil {
		c.connection.Release()
		return tooMany("unauthenticated connections", l.cfg.Unauthenticated)
	}
	return nil
}

// AwaitLogin counts the connection against Config.PendingLogins. At that limit, the busiest community and
// address loses a connection, which may be this one. preempt must close it without blocking. Call AwaitLogin
// before the connection's read loop starts.
func (c *Client) AwaitLogin(community tenant.ID, preempt func()) {
	if c.limiter.cfg.PendingLogins == 0 {
		return
	}
	release, ok := c.limiter.pendingLogins.Acquire(limit.QuotaOwner{Community: community, Network: c.network}, preempt)
	if !ok {
		preempt()
		return
	}
	c.releaseLogin = release
}

// ReleaseUnauthenticated stops counting the connection as unauthenticated. It is idempotent.
func (c *Client) ReleaseUnauthenticated() {
	c.unauthenticated.Release()
	if c.releaseLogin != nil {
		c.releaseLogin()
	}
}

// CountInQuota counts the connection against its community's quota. It is idempotent. Only the
// connection's read loop may call it.
func (c *Client) CountInQuota(community tenant.ID) error {
	if c.community != 0 {
		return nil
	}
	if err := c.limiter.cfg.Usage.Connect(community); err != nil {
		c.penalize(maxReadDelay)
		return err
	}
	c.community = community
	return nil
}

// AllowAudio raises the committed rate of a connection that has joined a huddle. Only the connection's
// read loop may call it.
func (c *Client) AllowAudio() {
	c.committed = limit.NewBucket(float64(audioRate.PerSecond), audioRate.Burst)
}

// CheckQuota calls CountInQuota and then charges a message to the named rate quota of the community.
func (c *Client) CheckQuota(community tenant.ID, name string, now time.Time) error {
	if err := c.CountInQuota(community); err != nil {
		return err
	}
	return c.limiter.CheckQuota(community, name, now)
}

// Disconnect undoes Connect and CountInQuota. The read loop must have ended.
func (c *Client) Disconnect() {
	c.ReleaseUnauthenticated()
	c.connection.Release()
	if c.community != 0 {
		c.limiter.cfg.Usage.Disconnect(c.community)
	}
}

// Addr returns the client's IP address, or the zero Addr if it is unknown.
func (c *Client) Addr() netip.Addr { return c.addr }

// Network returns the key of the per-IP limits: a /32 for IPv4, a /64 for IPv6, or the zero Prefix
// if the address is unknown.
func (c *Client) Network() netip.Prefix { return c.network }

// bytesPerEventToken makes large events cost more: one extra token per this many bytes.
const bytesPerEventToken = 4 << 10

// CheckEvent returns an error unless the connection may send an EVENT of size bytes. A denial also
// delays the next read.
func (c *Client) CheckEvent(size int, now time.Time) error {
	return c.charge(c.events, c.limiter.eventCost(size), now, c.limiter.cfg.Events, "events per second")
}

// eventCost is capped at the burst size, or a large event could never pass.
func (l *Limiter) eventCost(size int) int {
	return min(1+size/bytesPerEventToken, max(l.cfg.Events.Burst, 1))
}

// CheckAgentEvent returns an error unless an event of kind k is within the quotas of the agent and
// its owner. Ephemeral events are exempt.
func (c *Client) CheckAgentEvent(a Agent, k nostr.Kind, now time.Time) error {
	if kind.Of(k).Class == kind.Ephemeral {
		return nil
	}
	l := c.limiter
	quotaOwner := Sender(a).quotaOwner()
	if !c.Asker.IsZero() {
		quotaOwner.Via += string(c.Asker[:])
	}
	switch refusal := l.agentEvents.Charge(quotaOwner, 1, now); {
	case refusal == nil:
		return nil
	case refusal.Scope == perAgent.Name:
		return quotaExceeded(refusal.Wait, l.cfg.AgentEvents, "events per minute per agent")
	default:
		return quotaExceeded(refusal.Wait, l.cfg.OwnerEvents, "agent events per minute per owner")
	}
}

// CheckRequest returns an error unless the connection may send a REQ or COUNT. A denial also delays
// the next read.
func (c *Client) CheckRequest(now time.Time) error {
	return c.charge(c.requests, 1, now, c.limiter.cfg.Requests, "requests per second")
}

func (c *Client) charge(b *limit.Bucket, tokens int, now time.Time, rate Rate, unit string) error {
	if wait, ok := b.Allow(tokens, now); !ok {
		c.penalize(wait)
		return quotaExceeded(wait, rate.PerSecond, unit)
	}
	return nil
}

// RecordViolation charges a protocol violation to the client's IP address. If the address is over
// its limit, this connection's next read is delayed.
func (c *Client) RecordViolation(now time.Time) {
	c.penalize(c.limiter.violations.Spend(c.network, 1, now))
}

// AllowClaim reports whether the client's IP address may try another invite code.
func (c *Client) AllowClaim(now time.Time) (ok bool) {
	_, ok = c.limiter.claims.Allow(c.network, 1, now)
	return ok
}

// AllowInviteAttempt reports whether key may claim or create another invite.
func (c *Client) AllowInviteAttempt(key nostr.PubKey, now time.Time) (ok bool) {
	_, ok = c.limiter.inviteAttempts.Allow(key, 1, now)
	return ok
}

// CheckJoin charges an attempt to join with an invite code to both key and the client's IP address.
// It returns ErrInviteAttempts if either is over its limit.
func (c *Client) CheckJoin(key nostr.PubKey, now time.Time) error {
	if !c.AllowInviteAttempt(key, now) || !c.AllowClaim(now) {
		return ErrInviteAttempts
	}
	return nil
}

// AllowSignIn reports whether the client's IP address may start or finish another sign-in.
func (c *Client) AllowSignIn(now time.Time) (ok bool) {
	_, ok = c.limiter.signIns.Allow(c.network, 1, now)
	return ok
}

// AllowAttestation reports whether the client's IP address may register another agent.
func (c *Client) AllowAttestation(now time.Time) (ok bool) {
	_, ok = c.limiter.attestations.Allow(c.network, 1, now)
	return ok
}

func (c *Client) penalize(d time.Duration) {
	for {
		old := c.penalty.Load()
		if int64(d) <= old || c.penalty.CompareAndSwap(old, int64(d)) {
			return
		}
	}
}

// Read charges n bytes read from the connection and returns how long to pause before reading again,
// up to one second. The pause includes any penalty since the previous call.
func (c *Client) Read(n int, now time.Time) time.Duration {
	debt := c.bytes.Spend(n, now)
	if _, ok := c.committed.Allow(n, now); !ok {
		debt = max(debt, c.limiter.excess.Spend(c.network, n, now))
	}
	return min(max(debt, time.Duration(c.penalty.Swap(0))), maxReadDelay)
}
