package httpapi

import (
	"cmp"
	"context"
	"net/netip"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/origin"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// Caller describes the client of an HTTP request and the community it addresses. The gateway
// resolves it, and the proxy carries it to other services.
type Caller struct {
	// Community is 0 for requests to the operator API.
	Community tenant.ID `json:"community"`
	// CommunityUUID is the community's public identifier.
	CommunityUUID string `json:"community_uuid,omitempty"`
	// Operator is set once the caller is authenticated as an operator. Hosts then lists the operator hosts.
	// An operator who calls a service directly has no other field set.
	Operator bool `json:"operator,omitempty"`
	// Closed reports whether the community is restricted to members.
	Closed bool `json:"closed,omitempty"`
	// Scheme is "http" or "https", as --gateway.public-scheme sets it for Host. It does not tell whether
	// this request used TLS.
	Scheme string `json:"scheme"`
	// Host is the normalized host of the request.
	Host string `json:"host"`
	// PathPrefix is the path under which a proxy exposes the relay, such as "/relay", or "". The
	// gateway has removed it from the request's URL.
	PathPrefix string `json:"path_prefix,omitempty"`
	// Hosts lists every host that a token may name, including Host.
	Hosts []string `json:"hosts"`
	// IP is the client's address, or the zero value if it is unknown.
	IP netip.Addr `json:"ip"`
	// PubKey is the key that signed the request. It is zero until the request is authenticated.
	PubKey nostr.PubKey `json:"pubkey,omitzero"`
	// Owner is the verified owner of PubKey if that key is an agent (NIP-OA), and zero otherwise.
	Owner nostr.PubKey `json:"owner,omitzero"`
	// Grant is set if the request has a valid API token or session instead of a signature. PubKey is then
	// the credential's issuer, whose own permissions still apply.
	Grant *api.Grant `json:"grant,omitempty"`
	// Credential is the public ID of the API token or session, if Grant is set.
	Credential string `json:"credential,omitempty"`
	// Session is the ID of the session that the request has, if it has one.
	Session string `json:"session,omitempty"`
	// Origin is the origin of the credential's writes, if Grant is set.
	Origin origin.Origin `json:"origin,omitempty"`
	// IdempotencyKey is the request's api.IdempotencyKeyHeader, if its operation accepts one.
	IdempotencyKey string `json:"-"`
	// OverQuota is set if the route has the limit api.LiveEvents, and the request must send no event.
	OverQuota bool `json:"over_quota,omitempty"`
}

// Network returns the unit of per-IP limits: an IPv4 address, or the /64 of an IPv6 address.
func (c Caller) Network() netip.Prefix {
	network, _ := c.IP.Prefix(min(c.IP.BitLen(), 64)) // the length is always valid
	return network
}

// Person returns the key that the request's work is charged to: an agent's owner, or else PubKey.
func (c Caller) Person() nostr.PubKey { return cmp.Or(c.Owner, c.PubKey) }

// QuotaOwner returns who the request's work is charged to.
func (c Caller) QuotaOwner() limit.QuotaOwner {
	return limit.QuotaOwner{Community: c.Community, Person: c.Person(), Network: c.Network()}
}

// BaseURL returns the relay's public HTTP URL, without a trailing slash. Every URL that the relay
// publishes starts with it.
func (c Caller) BaseURL() string { return c.Scheme + "://" + c.Host + c.PathPrefix }

type callerKey struct{}

// WithCaller returns a context that carries c, its origin and, for logging, its community.
func WithCaller(ctx context.Context, c Caller) context.Context {
	if c.Community != 0 {
		ctx = tenant.With(ctx, c.Community)
	}
	return context.WithValue(origin.With(ctx, c.Origin), callerKey{}, c)
}

// CallerFrom returns the Caller in ctx, or the zero Caller, for which no token is valid.
func CallerFrom(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
