// Package errcode lists the stable codes of the relay's errors. Clients branch on a code, because a
// message may be reworded in any release. A client must treat an unknown code like the general one
// for the response's status.
package errcode

// Code identifies a kind of error. A released code keeps its meaning and its HTTP status.
type Code string

// General codes. An error without a specific code has the one for its status.
const (
	// Invalid (400) means that the request is malformed. Repeating it will not help.
	Invalid Code = "invalid"
	// ProofOfWorkRequired (400) means that the event has too little proof of work (NIP-13).
	ProofOfWorkRequired Code = "proof_of_work_required"
	// Unauthorized (401) means that the credentials are missing, invalid or already used.
	Unauthorized Code = "unauthorized"
	// Forbidden (403) means that the caller lacks permission.
	Forbidden Code = "forbidden"
	// Blocked (403) means that the caller, their network or the event is banned.
	Blocked Code = "blocked"
	// NotFound (404) means that the resource is missing or hidden.
	NotFound Code = "not_found"
	// AlreadyExists (409) means that the name or resource is taken.
	AlreadyExists Code = "already_exists"
	// Conflict (409) means that the request does not fit the resource's current state.
	Conflict Code = "conflict"
	// RateLimited (429) means that the caller must wait. See the Retry-After header.
	RateLimited Code = "rate_limited"
	// Internal (500) is a fault of the relay. The message has a reference to its log.
	Internal Code = "internal"
	// Unsupported (501) means that the relay does not implement the request.
	Unsupported Code = "unsupported"
	// Unavailable (503) means that the relay is overloaded or lacks a dependency. Try again.
	Unavailable Code = "unavailable"
	// Timeout (504) means that a deadline expired. A write may have taken effect.
	Timeout Code = "timeout"
)

// Codes for the form of a request.
const (
	// UnknownParameter (400) means that the operation has no such query parameter or body field.
	UnknownParameter Code = "unknown_parameter"
	// MethodNotAllowed (405) means that the path does not support the method.
	MethodNotAllowed Code = "method_not_allowed"
	// UploadTooSlow (408) means that the body stopped arriving.
	UploadTooSlow Code = "upload_too_slow"
	// LengthRequired (411) means that the request must state its length.
	LengthRequired Code = "length_required"
	// TooLarge (413) means that the body or file exceeds a limit.
	TooLarge Code = "too_large"
	// UnsupportedType (415) means that the relay does not accept the file's media type.
	UnsupportedType Code = "unsupported_type"
	// Unprocessable (422) means that the relay cannot process the image or video safely.
	Unprocessable Code = "unprocessable"
	// OriginFailed (502) means that the relay could not download the file to mirror.
	OriginFailed Code = "origin_failed"
)

// Codes for refusals.
const (
	// MembershipRequired (403) means that the community is closed and the key is not a member.
	MembershipRequired Code = "relay_membership_required"
	// ModeratorRequired (403) means that only the community's owners and admins may do this.
	ModeratorRequired Code = "moderator_required"
	// OwnerRequired (403) means that only the community's owners may do this.
	OwnerRequired Code = "owner_required"
	// OperatorRequired (403) means that only the relay's operator may do this or allow it.
	OperatorRequired Code = "operator_required"
	// ChannelAdminRequired (403) means that only the channel's owners and admins may do this.
	ChannelAdminRequired Code = "channel_admin_required"
	// ScopeRequired (403) means that the API token lacks a scope.
	ScopeRequired Code = "scope_required"
	// LimitReached (409) means that there are too many of something. Remove one first.
	LimitReached Code = "limit_reached"
)

// Codes for invites. They are those of Buzz.
const (
	// InviteInvalid (403) means that the invite is unknown or was revoked.
	InviteInvalid Code = "invite_invalid"
	// InviteExpired (403) means that the invite has expired.
	InviteExpired Code = "invite_expired"
	// InviteExhausted (403) means that the invite has no uses left.
	InviteExhausted Code = "invite_exhausted"
	// JoinPolicyRequired (403) means that the claim lacks a valid receipt for the join policy.
	JoinPolicyRequired Code = "join_policy_required"
	// JoinPolicyNotAccepted (400) means that the version is outdated or the age is not confirmed.
	JoinPolicyNotAccepted Code = "join_policy_not_accepted"
	// JoinPolicyNotConfigured (404) means that the relay has no such policy.
	JoinPolicyNotConfigured Code = "join_policy_not_configured"
)

// Codes for the state of a community.
const (
	// HostTaken (409) means that the hostname belongs to another community or to the operator API.
	HostTaken Code = "host_taken"
	// HostRetired (409) means that the hostname belonged to a deleted community and is still reserved.
	HostRetired Code = "host_retired"
	// OwnerConflict (409) means that the community has another owner than the expected one.
	OwnerConflict Code = "owner_conflict"
	// NotArchived (409) means that the community must be archived first.
	NotArchived Code = "not_archived"
	// Moved (409) means that another cell serves the community.
	Moved Code = "moved"
	// DeletionConflict (409) means that the request ID does not match the community's deletion.
	DeletionConflict Code = "deletion_conflict"
	// NoMembers (409) means that closing the community would lock everyone out.
	NoMembers Code = "no_members"
	// SignInEnforced (409) means that the community must stay closed while it requires company sign-in.
	SignInEnforced Code = "sign_in_enforced"
)
