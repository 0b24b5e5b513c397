package fault

import (
	"net/http"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Reason classifies a rejection or failure. It aliases the protobuf enum so that verdicts need no
// conversion.
type Reason = commonv1.Reason

// Short names for the reasons defined in reason.proto.
const (
	// Accepted means success.
	Accepted = commonv1.Reason_REASON_UNSPECIFIED
	// Duplicate means that the event is already stored. Publishers treat it as success.
	Duplicate = commonv1.Reason_REASON_DUPLICATE
	// Invalid means that the input is malformed. Retrying will not help.
	Invalid = commonv1.Reason_REASON_INVALID
	// Pow means that the event has insufficient proof of work (NIP-13).
	Pow = commonv1.Reason_REASON_POW
	// AuthRequired means that the client must authenticate first (NIP-42).
	AuthRequired = commonv1.Reason_REASON_AUTH_REQUIRED
	// Restricted means that the authenticated caller lacks permission.
	Restricted = commonv1.Reason_REASON_RESTRICTED
	// Blocked means that the user or event is banned, or the event was deleted.
	Blocked = commonv1.Reason_REASON_BLOCKED
	// RateLimited means that the caller exceeded a rate limit.
	RateLimited = commonv1.Reason_REASON_RATE_LIMITED
	// Mute means that an ephemeral event had no subscribers.
	Mute = commonv1.Reason_REASON_MUTE
	// Unsupported means that the relay does not implement the request.
	Unsupported = commonv1.Reason_REASON_UNSUPPORTED
	// NotFound means that the resource is missing or hidden. The two are indistinguishable.
	NotFound = commonv1.Reason_REASON_NOT_FOUND
	// Conflict means that the request lost to a concurrent change on every retry.
	Conflict = commonv1.Reason_REASON_CONFLICT
	// Overloaded means that the service is shedding load, draining, or missing a dependency.
	Overloaded = commonv1.Reason_REASON_OVERLOADED
	// Timeout means that a deadline expired.
	Timeout = commonv1.Reason_REASON_TIMEOUT
	// Canceled means that the caller canceled the request. No response is sent.
	Canceled = commonv1.Reason_REASON_CANCELED
	// InternalFault is an unexpected server error. Use Internal to create one with a log reference.
	InternalFault = commonv1.Reason_REASON_INTERNAL
	// Exists means that a different event already had the requested effect. It shares Duplicate's
	// prefix but is a failure.
	Exists = commonv1.Reason_REASON_EXISTS
)

// row is the external representation of a reason.
type row struct {
	prefix    string       // NIP-01 or NIP-42 prefix without the colon
	fallback  string       // public message when the error has none
	general   errcode.Code // code when the error has none
	code      codes.Code
	status    int
	retryable bool
}

// statusClientClosed is nginx's nonstandard "client closed request" status.
const statusClientClosed = 499

// table is indexed by Reason.
var table = [...]row{
	Accepted: {
		"", "", "", codes.OK, http.StatusOK, false,
	},
	Duplicate: {
		"duplicate", "already have this", errcode.AlreadyExists, codes.AlreadyExists, http.StatusConflict, false,
	},
	Invalid: {
		"invalid", "malformed request", errcode.Invalid, codes.InvalidArgument, http.StatusBadRequest, false,
	},
	Pow: {
		"pow", "more proof of work is needed", errcode.ProofOfWorkRequired,
		codes.FailedPrecondition, http.StatusBadRequest, false,
	},
	AuthRequired: {
		"auth-required", "authenticate first", errcode.Unauthorized, codes.Unauthenticated, http.StatusUnauthorized, false,
	},
	Restricted: {
		"restricted", "not allowed", errcode.Forbidden, codes.PermissionDenied, http.StatusForbidden, false,
	},
	Blocked: {
		"blocked", "not accepted here", errcode.Blocked, codes.PermissionDenied, http.StatusForbidden, false,
	},
	RateLimited: {
		"rate-limited", "slow down", errcode.RateLimited, codes.ResourceExhausted, http.StatusTooManyRequests, true,
	},
	Mute: {
		"mute", "no one was listening", errcode.Conflict, codes.FailedPrecondition, http.StatusConflict, false,
	},
	Unsupported: {
		"unsupported", "not supported", errcode.Unsupported, codes.Unimplemented, http.StatusNotImplemented, false,
	},
	NotFound: {
		"error", "not found", errcode.NotFound, codes.NotFound, http.StatusNotFound, false,
	},
	Conflict: {
		"error", "conflicting change, try again", errcode.Conflict, codes.Aborted, http.StatusConflict, true,
	},
	Overloaded: {
		"error", "temporarily unavailable, try again", errcode.Unavailable,
		codes.Unavailable, http.StatusServiceUnavailable, true,
	},
	Timeout: {
		"error", "timed out, try again", errcode.Timeout, codes.DeadlineExceeded, http.StatusGatewayTimeout, true,
	},
	Canceled: {
		"", "", errcode.Unavailable, codes.Canceled, statusClientClosed, false,
	},
	InternalFault: {
		"error", "internal", errcode.Internal, codes.Internal, http.StatusInternalServerError, false,
	},
	Exists: {
		"duplicate", "already exists", errcode.AlreadyExists, codes.AlreadyExists, http.StatusConflict, false,
	},
}

// lookup returns the row for r. An unknown reason, such as one from a newer release, is treated as
// InternalFault.
func lookup(r Reason) row {
	if r < 0 || int(r) >= len(table) {
		return table[InternalFault]
	}
	return table[r]
}

// Code returns the gRPC code for r.
func Code(r Reason) codes.Code { return lookup(r).code }

// HTTPStatus returns the HTTP status for a failure with reason r. Duplicate maps to 409, so check
// Succeeded first when r is an event verdict.
func HTTPStatus(r Reason) int { return lookup(r).status }

// Label returns the name of r in metrics and traces, such as "accepted" or "rate_limited".
func Label(r Reason) string {
	if r == Accepted {
		return "accepted"
	}
	return strings.ToLower(strings.TrimPrefix(r.String(), reasonPrefix))
}

// Retryable reports whether resending the same request may succeed.
func Retryable(r Reason) bool { return lookup(r).retryable }

// Succeeded reports whether a verdict with reason r results in OK true.
func Succeeded(r Reason) bool { return r == Accepted || r == Duplicate }

// Prefix returns the NIP-01 or NIP-42 prefix of r without the colon; it is empty for Accepted and
// Canceled.
func Prefix(r Reason) string { return lookup(r).prefix }

// FrameText returns "prefix: msg". An empty msg selects the reason's default message. It returns msg
// alone for Accepted, and "" for Canceled. To send a frame whose reason can be RateLimited, use [Frame].
func FrameText(r Reason, msg string) string {
	t := lookup(r)
	switch {
	case r == Canceled:
		return ""
	case t.prefix == "":
		return msg
	case msg == "":
		return t.prefix + ": " + t.fallback
	default:
		return t.prefix + ": " + msg
	}
}
