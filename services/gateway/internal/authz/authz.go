// Package authz decides whether an authenticated key may access a community, for both WebSocket and
// HTTP clients. Channel and event permissions are enforced by ingest, search and fanout.
package authz

import (
	"context"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/auth"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/ratelimit"
)

// Errors for keys without access. Clients match these messages.
var (
	ErrBanned = fault.New(fault.Blocked, "you are banned from this community").WithCode(errcode.Banned)
	// ErrAccessLost is the error for a loss of access whose cause is unknown.
	ErrAccessLost = fault.New(fault.Restricted, "you no longer have access to this community")
	ErrLapsed     = fault.New(fault.Blocked, "sign in with your company account to continue").
			WithCode(errcode.SignInRequired)
	ErrNotMember = fault.New(fault.Restricted, "not a relay member").WithCode(errcode.MembershipRequired)
)

// Community is an immutable snapshot of the tenant that a request addresses.
type Community struct {
	// ID is the internal database key.
	ID tenant.ID
	// UUID is the public identifier.
	UUID string
	// Host is the normalized host that resolved to this community.
	Host string
	// Hosts lists all hosts of the community, including Host.
	Hosts []string
	// Closed restricts access to members and their agents.
	Closed bool
	// Public serves WebSocket clients that have not authenticated.
	Public bool
}

// MayRequestJoin reports whether a key that Authorize rejected with err may still send a NIP-43
// join request.
func (c *Community) MayRequestJoin(err error) bool {
	return c.Closed && fault.ReasonOf(err) == fault.Restricted
}

// maxConcurrentChecks keeps a reconnect storm from overloading search, which also serves the access
// checks for live delivery.
const maxConcurrentChecks = 8

// Deps holds the dependencies of an Authorizer. All are required.
type Deps struct {
	Search      searchv1.SearchServiceClient
	Agents      ingestv1.AgentServiceClient
	Tokens      ingestv1.TokenServiceClient
	Revocations *RevocationLog
	Meter       metric.Meter
	// ObserveWait receives how long the lookup of a valid credential has waited for those of other valid ones.
	// caller.Person is the credential's person. ObserveWait must not block.
	ObserveWait func(ctx context.Context, caller limit.QuotaOwner, start time.Time, wait time.Duration)
}

// Authorizer checks community access. It never grants access from a cache, and
// is safe for concurrent use.
type Authorizer struct {
	Deps

	timeout time.Duration
	checks  *limit.Shares
	lookups *lookupPool
	recent  limit.Cache[communityKey, passedCheck]
}

// New returns an Authorizer that limits each RPC to timeout.
func New(timeout time.Duration, deps Deps) *Authorizer {
	checks := limit.NewShares(deps.Meter, "gateway.access-checks", limit.FairQueue(maxConcurrentChecks))
	recent, _ := lru.New[communityKey, passedCheck](maxRecent) // fails only if the size is not positive
	return &Authorizer{Deps: deps, timeout: timeout, checks: checks, lookups: newLookupPool(deps.Meter), recent: recent}
}

// Authorize checks that key is not banned and, in a closed community, that it is a member or a
// member's agent. It returns the key's owner, or zero if the key is not an agent. A fault.Blocked
// or fault.Restricted error is a denial; other errors mean that access could not be determined.
//
// attestation is the verified NIP-OA attestation that the key presented, or nil. A new attestation
// is registered with ingest and may grant access. If that fails, the key keeps the access it
// already had, unless the owner is banned. A provisional attestation counts only for a key that has
// no access without it.
//
// consume, if not nil, is the request's replay check. It must pass before a registration, so that a
// used token cannot authenticate its signer.
func (a *Authorizer) Authorize(
	ctx context.Context, c Community, client *ratelimit.Client, key nostr.PubKey, attestation *auth.Attestation,
	consume func() error,
) (owner nostr.PubKey, err error) {
	defer func() { a.remember(communityKey{c.ID, key}, owner, err) }()
	known, accessErr := a.checkAccess(ctx, c, key, a.Revocations.Version(c.ID))
	copy(owner[:], known.GetOwner())
	switch {
	case attestation == nil, accessErr != nil && fault.ReasonOf(accessErr) != fault.Restricted:
		return owner, accessErr
	case accessErr == nil && attestation.Provisional:
		return owner, nil
	case accessErr == nil && owner == attestation.Owner && !known.GetProvisional():
		return owner, nil // already registered
	}
	version, err := a.registerAgent(ctx, c, client, attestation, consume)
	switch {
	case err == nil:
		// In an open community, registration does not bump the ACL version, so search may not know the
		// owner yet.
		_, err = a.checkAccess(ctx, c, key, version)
		return attestation.Owner, err
	case fault.ReasonOf(err) == fault.Blocked:
		return owner, ErrBanned
	case accessErr == nil:
		return owner, nil
	}
	return owner, err
}

// Denial returns why keys have lost their access to c, or ErrAccessLost if that cannot be determined. c may
// date from before the loss, so it does not tell a ban from a community that has been closed.
func (a *Authorizer) Denial(ctx context.Context, c Community, keys [][]byte) error {
	for _, key := range keys {
		_, err := a.checkAccess(ctx, c, nostr.PubKey(key), a.Revocations.Version(c.ID))
		if reason := fault.ReasonOf(err); reason == fault.Blocked || reason == fault.Restricted {
			return err
		}
	}
	return ErrAccessLost
}

// checkAccess queries search, requiring a community ACL version of at least minVersion. It returns the
// key's registration if the key is an agent.
func (a *Authorizer) checkAccess(
	ctx context.Context, c Community, key nostr.PubKey, minVersion uint64,
) (agent *searchv1.Agent, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, a.timeout, fault.New(fault.Overloaded, ""))
	defer cancel()
	slot, err := a.checks.Acquire(ctx, limit.QuotaOwner{Community: c.ID, Person: key}, 1)
	if err != nil {
		return agent, err
	}
	defer slot.Release()
	resp, err := a.Search.CheckAccess(ctx, &searchv1.CheckAccessRequest{
		Community: int64(c.ID), Pubkeys: [][]byte{key[:]}, MinCommunityAclVersion: minVersion,
	})
	if err != nil {
		return agent, err
	}
	if agents := resp.GetAgents(); len(agents) > 0 {
		agent = agents[0]
	}
	// c.Closed comes from a cache and may be stale, so only the response decides.
	switch {
	case len(resp.GetLapsed()) > 0:
		return agent, ErrLapsed
	case len(resp.GetBanned()) > 0:
		return agent, ErrBanned
	case len(resp.GetAllowed()) != 1 || !resp.GetAllowed()[0]:
		return agent, ErrNotMember
	}
	return agent, nil
}

// registerAgent stores an attestation and returns the ACL version at which it takes effect.
func (a *Authorizer) registerAgent(
	ctx context.Context, c Community, client *ratelimit.Client, attestation *auth.Attestation, consume func() error,
) (uint64, error) {
	if !client.AllowAttestation(time.Now()) {
		return 0, ratelimit.ErrAttestations
	}
	if consume != nil {
		if err := consume(); err != nil {
			return 0, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	req := &ingestv1.AttestRequest{
		Community: int64(c.ID), Agent: attestation.Agent[:], Owner: attestation.Owner[:],
		Provisional: attestation.Provisional,
	}
	if until := attestation.Until(); !until.IsZero() {
		req.Until = timestamppb.New(until)
	}
	resp, err := a.Agents.Attest(ctx, req)
	return resp.GetAclVersion(), err
}
