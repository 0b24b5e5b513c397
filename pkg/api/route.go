package api

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
)

// Service names the service that handles a route.
type Service string

// Services that handle routes.
const (
	Gateway  Service = "gateway"
	Ingest   Service = "ingest"
	Search   Service = "search"
	Audit    Service = "audit"
	Workflow Service = "workflow"
	Media    Service = "media"
)

// Caller says who may call a route, and so how the gateway authenticates the request.
type Caller string

// Callers whom the gateway authenticates with NIP-98 or a session, or with an API token if the route has
// scopes.
const (
	// AnyKey is any key, whether or not it has access to the community.
	AnyKey Caller = "any key"
	// Member is a key that has access to the community.
	Member Caller = "member"
	// Publisher is a key that may publish the event in the body.
	Publisher Caller = "publisher"
	// Moderator is a Member whom the handler must confirm as an owner or admin, in its transaction.
	Moderator Caller = "moderator"
	// Owner is like Moderator for owners only.
	Owner Caller = "owner"
	// Operator is one of the relay's operator keys. The route exists only on the operator hosts.
	Operator Caller = "operator"
)

// Callers whom the gateway does not authenticate.
const (
	// Anyone needs no credentials.
	Anyone Caller = "anyone"
	// SecretHolder knows a secret in the URL or a header. The handler answers a wrong secret with 404.
	SecretHolder Caller = "holder of the secret"
	// BlossomClient sends a BUD-11 token, which the handler verifies.
	BlossomClient Caller = "Blossom client"
	// GitClient sends Git credentials, which the handler verifies.
	GitClient Caller = "Git client"
	// Internal is the gateway itself, on behalf of a member. Clients cannot reach the route.
	Internal Caller = "gateway"
)

// RateLimit names a limit that applies to a route in addition to the caller's rate limit.
type RateLimit int

// Rate limits. Anyone can generate keys, so an expensive route for AnyKey or Anyone needs a rate limit.
const (
	// InviteAttempts limits the invites that a key creates.
	InviteAttempts RateLimit = iota + 1
	// JoinAttempts limits the invite codes that a key and its network try.
	JoinAttempts
	// PolicyAttempts limits the receipts that a network requests, and the invite codes that it checks.
	PolicyAttempts
	// SignInAttempts limits the sign-ins from a network.
	SignInAttempts
	// StoredEvents counts the request toward the event limits of its person and community, because the
	// relay stores the body in an event.
	StoredEvents
	// LiveEvents counts the request toward the event-rate quota of its community, because the relay sends the
	// body as an ephemeral event. If little of the quota is left, the request succeeds without that event.
	LiveEvents
)

// FrameLimit is the MaxBody that selects the gateway's limit on a WebSocket message.
const FrameLimit = -1

// Route describes an operation apart from its types. Do not modify it.
type Route struct {
	// Pattern is a method and a path in the syntax of http.ServeMux, such as "GET /invite/{code}".
	Pattern string
	Service Service
	Caller  Caller
	// Scopes lists the API token scopes, any one of which permits the call. Without scopes, the route
	// rejects API tokens. A route with a messages, files or repos scope must enforce Grant.Channels.
	Scopes []string
	// MaxBody is the maximum size of the body in bytes. If it is 0, an Operation accepts no body, and
	// a raw route for an unauthenticated caller streams its body and must limit it.
	MaxBody   int
	RateLimit RateLimit
	// ReadOnly marks a POST that changes nothing, so that clients may repeat it.
	ReadOnly bool
	// Compress lets an Operation's response be compressed. Never set it if the response can carry a credential: its
	// compressed size would tell whether text that someone else chose matches a part of that (BREACH).
	Compress bool
	// AcceptsIdempotencyKey is set if the route honors IdempotencyKeyHeader.
	AcceptsIdempotencyKey bool
	// AlsoOperator makes a member's route available to operators too, on their hosts.
	AlsoOperator bool
	// Timeout, if set, replaces the service's deadline for the handler.
	Timeout time.Duration
	// Consumes and Produces are the media types of the bodies. The default is application/json.
	Consumes, Produces string
	// Status is the HTTP status of a successful response to a raw route. The default is 200.
	Status int

	// In and Out are the types of the input and the response.
	In, Out reflect.Type
	// Raw is set if another protocol defines the route, so that its handler reads the request and writes
	// the response itself. In and Out then only document it.
	Raw bool

	params  []Param
	hasBody bool
}

// Method returns the route's HTTP method.
func (r *Route) Method() string {
	method, _, _ := strings.Cut(r.Pattern, " ")
	return method
}

// Path returns the route's path in the syntax of OpenAPI, such as "/scim/v2/{path}".
func (r *Route) Path() string {
	_, path, _ := strings.Cut(r.Pattern, " ")
	return strings.NewReplacer("{$}", "", "...}", "}").Replace(path)
}

// AcceptsSessions reports whether a session may call the route in place of a signature.
func (r *Route) AcceptsSessions() bool {
	return !slices.Contains([]Caller{Anyone, SecretHolder, Internal, Operator}, r.Caller)
}

// Params returns the input's path and query parameters.
func (r *Route) Params() []Param { return r.params }

// HasBody reports whether the input has a body.
func (r *Route) HasBody() bool { return r.hasBody }

// Operation is a route that takes In and responds with Out as JSON.
//
// Go compiles its methods again for each operation, in each package that imports this one. Add methods to
// Route instead.
type Operation[In, Out any] struct{ Route *Route }

// routes is complete once the package is initialized.
var routes []*Route

// Routes returns all routes.
func Routes() []*Route { return slices.Clone(routes) }

func define[In, Out any](r Route) Operation[In, Out] {
	r.In = reflect.TypeFor[In]()
	r.Out = reflect.TypeFor[Out]()
	r.params, r.hasBody = describeInput(r.In)
	routes = append(routes, &r)
	return Operation[In, Out]{&r}
}

func defineRaw[In, Out any](r Route) *Route {
	r.Raw = true
	return define[In, Out](r).Route
}

// Empty is the input of an operation that has none, and the response {}.
type Empty struct{}

// Stream documents a body that another protocol defines.
type Stream []byte

// Verbatim is a body that is passed on byte for byte, as a signed event must be. T documents its form.
type Verbatim[T any] []byte

// Bytes returns the body.
func (v Verbatim[T]) Bytes() []byte { return v }

// Form returns T.
func (Verbatim[T]) Form() reflect.Type { return reflect.TypeFor[T]() }

// MarshalJSON implements json.Marshaler.
func (v Verbatim[T]) MarshalJSON() ([]byte, error) { return v, nil }

// UnmarshalJSON implements json.Unmarshaler. It copies data without examining it.
func (v *Verbatim[T]) UnmarshalJSON(data []byte) error {
	*v = slices.Clone(data)
	return nil
}

// Error is the body of every error response, except those that SCIM and Git define.
type Error struct {
	Code errcode.Code `json:"code"`
	// Error is a message for people, unless Message is set. It then has the fixed text that Buzz's clients
	// expect: the code relay_membership_required, or "rate-limited: quota exceeded; retry in Ns".
	Error string `json:"error"`
	// Message is the message for people if Error is a fixed text. For a rate limit, it names the limit.
	Message string `json:"message,omitempty"`

	ErrorDetails
}

// ErrorDetails holds the fields that only some errors have.
type ErrorDetails struct {
	// Reason is policy_version or age, for join_policy_not_accepted.
	Reason string `json:"reason,omitempty"`
	// MaxCommunities is set if an owner has too many communities.
	MaxCommunities int `json:"max_communities_per_owner,omitempty"`
	// Propagation is "pending" if a community was archived while the gateways could not be told. The
	// remaining fields then describe it.
	Propagation string     `json:"propagation,omitempty"`
	CommunityID string     `json:"community_id,omitempty"`
	Host        string     `json:"host,omitempty"`
	ArchivedAt  *time.Time `json:"archived_at,omitempty"`
	Status      string     `json:"status,omitempty"`
}
