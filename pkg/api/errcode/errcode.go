// Package errcode lists the stable codes of the relay's errors. Clients branch on a code, because a
// message may be reworded in any release. A client must treat an unknown code like the general code
// for the response's status.
package errcode

// Code identifies a kind of error. A released code keeps its meaning and its HTTP status.
type Code string

// General codes. An error without a specific code gets the general code for its status.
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
	// Unsupported (501) means that the relay does not implement the request. For an event, the status is 400.
	Unsupported Code = "unsupported"
	// Unavailable (503) means that the relay is overloaded or lacks a dependency. Try again.
	Unavailable Code = "unavailable"
	// Timeout (504) means that a deadline expired. A write may have taken effect.
	Timeout Code = "timeout"
)

// Codes for sessions.
const (
	// CredentialEnded (401) means that the session or API token is unknown, has expired or was revoked.
	CredentialEnded Code = "credential_ended" //nolint:gosec // not a secret
	// KeyNotHeld (403) means that the relay cannot sign for the caller, because it does not hold the key.
	KeyNotHeld Code = "key_not_held"
	// RecentSignInRequired (403) means that the session is too old for the operation. Sign in again.
	RecentSignInRequired Code = "recent_sign_in_required"
)

// Codes for the form of a request.
const (
	// Incomplete (400) means that a read has used up its budget. The message says how to continue.
	Incomplete Code = "incomplete"
	// UnknownParameter (400) means that the operation has no such query parameter or body field.
	UnknownParameter Code = "unknown_parameter"
	// UnknownRoute (404) means that no community has the hostname, or that no operation has the path.
	UnknownRoute Code = "unknown_route"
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
	// Unprocessable (422) means that the relay cannot process the image, video or Git history safely.
	Unprocessable Code = "unprocessable"
	// MetadataNotRemoved (422) means that a photo or video may hold a location that the relay cannot remove.
	// PUT /upload stores the original.
	MetadataNotRemoved Code = "metadata_not_removed"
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
	// ApprovalRequired (403) means that the relay holds an agent's event until the agent's owner decides.
	ApprovalRequired Code = "approval_required"
	// LimitReached (409) means that there are too many of something. Remove one first.
	LimitReached Code = "limit_reached"
)

// Codes for invites. Buzz uses the same codes.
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
	// OwnerConflict (409) means that the community is not owned by the key that the request expects.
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
	// AccountsStranded (409) means that a new issuer or client would leave accounts behind. Move them, or confirm it.
	AccountsStranded Code = "accounts_stranded"
	// Declared (409) means that the operator's declaration decides this. The message says where to change it.
	Declared Code = "declared"
)

// Codes for a user's access.
const (
	// ClockSkew (401) means that the authentication event is too old or from the future.
	ClockSkew Code = "clock_skew"
	// Banned (403) means that the user is banned from the community, or that their key was replaced.
	Banned Code = "banned"
	// SignInRequired (403) means that the user must sign in with their company account again.
	SignInRequired Code = "sign_in_required"
	// FirstSignIn (403) means that the account has no key yet, and that its person may already be a member.
	FirstSignIn Code = "first_sign_in"
	// SecondAccount (403) means that the account has another key, and can move to the member's key that signed.
	SecondAccount Code = "second_account"
	// KeySelfHeld (403) means that the account is linked to a key that the relay does not hold.
	KeySelfHeld Code = "key_self_held"
	// UserTimedOut (403) means that a moderator timed the user out. The message ends with the time at
	// which the timeout expires, in Unix seconds.
	UserTimedOut Code = "user_timed_out"
	// ChannelAccessRevoked closes a subscription whose reader lost access to one of its channels.
	ChannelAccessRevoked Code = "channel_access_revoked"
)

// Codes for rejected events. The status of a rejected event follows from its NIP-01 prefix, as in Buzz.
// A missing permission can therefore have status 400 instead of 403.
const (
	// TimestampOutOfRange means that the event's created_at is too far from the relay's time.
	TimestampOutOfRange Code = "timestamp_out_of_range"
	// KindNotAccepted means that the community does not accept the event's kind.
	KindNotAccepted Code = "kind_not_accepted"
	// StaleVersion means that the command is based on a version that was replaced.
	StaleVersion Code = "stale_version"
	// ChannelMembershipRequired means that the user is not in the channel, or that it does not exist.
	ChannelMembershipRequired Code = "channel_membership_required"
	// ChannelReadOnly means that the user can read the channel, but not write in it.
	ChannelReadOnly Code = "channel_read_only"
	// ChannelOwnerRequired means that only the channel's owners may do this.
	ChannelOwnerRequired Code = "channel_owner_required"
	// ChannelInviteRequired means that joining needs an invite code, or that the channel does not exist.
	ChannelInviteRequired Code = "channel_invite_required"
	// ChannelArchived means that the channel is read-only.
	ChannelArchived Code = "channel_archived"
	// LastOwner means that the change would leave the channel without an owner.
	LastOwner Code = "last_owner"
	// TooManyParticipants means that a conversation would have more than nine participants.
	TooManyParticipants Code = "too_many_participants"
	// AlreadyMember means that the target is already a member of the community, with another role.
	AlreadyMember Code = "already_member"
	// TargetNotMember means that the target is not a member of the community.
	TargetNotMember Code = "target_not_member"
	// TargetNotInChannel means that the target is not a member of the channel.
	TargetNotInChannel Code = "target_not_in_channel"
	// TargetProtected means that the command cannot apply to its author or to an owner.
	TargetProtected Code = "target_protected"
	// TargetBanned means that the target's ban must be lifted first.
	TargetBanned Code = "target_banned"
	// TargetOwnerBanned means that the target is an agent whose owner's ban must be lifted first.
	TargetOwnerBanned Code = "target_owner_banned"
	// TargetEventNotFound means that the target event is missing, hidden or not the author's to delete.
	TargetEventNotFound Code = "target_event_not_found"
	// ParentNotFound means that the event replies to one that is missing or hidden.
	ParentNotFound Code = "parent_not_found"
	// ReactionExists means that the author has already added this reaction.
	ReactionExists Code = "reaction_exists"
	// EventRemoved means that the event was deleted or removed. Do not sign it again.
	EventRemoved Code = "event_removed"
	// AgentNotAddable means that the agent refuses to be added to channels.
	AgentNotAddable Code = "agent_not_addable"
	// AgentOwnerRequired means that the agent lets only its owner add it to channels.
	AgentOwnerRequired Code = "agent_owner_required"
	// ApproverRequired means that the author is not one of the request's approvers.
	ApproverRequired Code = "approver_required"
	// SuccessorRequired means that the transfer must name the new key.
	SuccessorRequired Code = "successor_required"
)
