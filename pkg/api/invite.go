package api

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on invites to the community. Buzz defines their paths and bodies.
var (
	// CreateInvite creates an invite code.
	CreateInvite = define[InviteRequest, NewInvite](Route{
		Pattern: "POST /api/invites", Service: Ingest, Caller: Moderator, MaxBody: 4 << 10, RateLimit: InviteAttempts,
	})
	// CreateInviteEvent creates an invite with the default limits, as a kind 28935 event (NIP-43).
	CreateInviteEvent = define[Empty, RawEvent](Route{
		Pattern: "POST /internal/invite-event", Service: Ingest, Caller: Internal,
	})
	// ListInvites lists the invites that can still be claimed, newest first.
	ListInvites = define[Empty, InviteList](Route{Pattern: "GET /api/invites", Service: Ingest, Caller: Moderator})
	// RevokeInvite makes an invite unusable. People who already claimed it remain members.
	RevokeInvite = define[InviteRef, Empty](Route{
		Pattern: "DELETE /api/invites/{id}", Service: Ingest, Caller: Moderator,
	})
	// RevokeInviteLink is like RevokeInvite, in the form that Buzz's apps use. It also takes the invite's code.
	RevokeInviteLink = define[InviteSelector, RevokedInvite](Route{
		Pattern: "POST /api/invites/revoke", Service: Ingest, Caller: Moderator, MaxBody: 4 << 10,
	})
	// ClaimInvite makes the signing key a member.
	ClaimInvite = define[Claim, Claimed](Route{
		Pattern: "POST /api/invites/claim", Service: Ingest, Caller: AnyKey, MaxBody: 4 << 10, RateLimit: JoinAttempts,
	})
	// CheckInvite fails as ClaimInvite would if a code is unknown, expired or used up. A client can
	// therefore report a bad code before the user creates a key. It reveals no more than ClaimInvite
	// does.
	CheckInvite = define[InviteCode, Empty](Route{
		Pattern: "POST /api/invites/check", Service: Ingest, Caller: Anyone, MaxBody: 4 << 10,
		RateLimit: PolicyAttempts, ReadOnly: true,
	})
	// AcceptJoinPolicy returns the receipt that a claim requires. It does not reveal whether the code is
	// valid.
	AcceptJoinPolicy = define[PolicyAcceptance, PolicyReceipt](Route{
		Pattern: "POST /api/invites/accept-policy", Service: Ingest, Caller: Anyone, MaxBody: 4 << 10,
		RateLimit: PolicyAttempts,
	})
	// GetJoinPolicy returns the policy that invitees must accept.
	GetJoinPolicy = define[Empty, JoinPolicyResponse](Route{
		Pattern: "GET /api/join-policy", Service: Ingest, Caller: Anyone,
	})

	// GetTerms returns the terms of use as a page.
	GetTerms = policyPage("GET /terms")
	// GetPrivacy returns the privacy policy as a page.
	GetPrivacy = policyPage("GET /privacy")
	// GetBuzzTerms returns the terms of use at the path that Buzz's clients open.
	GetBuzzTerms = policyPage("GET /api/join-policy/terms")
	// GetBuzzPrivacy returns the privacy policy at the path that Buzz's clients open.
	GetBuzzPrivacy = policyPage("GET /api/join-policy/privacy")
)

func policyPage(pattern string) *Route {
	return defineRaw[Empty, Stream](Route{Pattern: pattern, Service: Ingest, Caller: Anyone, Produces: "text/html"})
}

// Limits of an invite.
const (
	DefaultInviteTTL  = 72 * time.Hour
	MaxInviteTTL      = 30 * 24 * time.Hour
	MaxInviteUses     = 10_000
	MaxInviteChannels = 10
)

// InviteRequest limits a new invite. The zero value is valid.
type InviteRequest struct {
	// TTLSeconds is how long the code is valid. The default is three days, and the maximum is 30.
	TTLSeconds *int64 `json:"ttl_secs,omitempty"`
	// MaxUses is the number of keys that can join with the code. The default is unlimited.
	MaxUses *uint32 `json:"max_uses,omitempty"`
	// Role is member, which is the default, or guest.
	Role string `json:"role,omitempty"`
	// Channels holds the IDs of up to 10 channels that a new guest joins. The caller must be an owner or admin of
	// each, now and when the invite is used. A key that has been in the community before joins none. A member
	// with a company account also joins them, and keeps their role.
	Channels []string `json:"channels,omitempty"`
	// NeverExpires is always refused, even with ConfirmNeverExpires.
	NeverExpires        bool `json:"never_expires,omitempty"`
	ConfirmNeverExpires bool `json:"confirm_never_expires,omitempty"`
}

// Validate returns an error that describes the first invalid field.
func (r *InviteRequest) Validate() error {
	const maxSeconds = int64(MaxInviteTTL / time.Second)
	invalid := func(id string) bool { return !nostr.ValidChannelID(id) }
	switch {
	case r.NeverExpires: // Buzz's apps show no other text
		return errors.New("invites that never expire are not allowed on relays that require membership")
	case r.TTLSeconds != nil && (*r.TTLSeconds < 1 || *r.TTLSeconds > maxSeconds):
		return fmt.Errorf("invite TTL must be between 1 and %d seconds", maxSeconds)
	case r.MaxUses != nil && *r.MaxUses == 0:
		return errors.New("max_uses must be at least 1")
	case r.MaxUses != nil && *r.MaxUses > MaxInviteUses:
		return fmt.Errorf("max_uses must be at most %d", MaxInviteUses)
	case r.Role != "" && r.Role != "member" && r.Role != "guest":
		return errors.New("an invite's role must be member or guest")
	case len(r.Channels) > 0 && r.Role != "guest":
		return errors.New("only an invite with the role guest can name channels")
	case len(r.Channels) > MaxInviteChannels || slices.ContainsFunc(r.Channels, invalid):
		return errcode.TooManyItems.Errorf("channels must be at most %d channel IDs", MaxInviteChannels)
	}
	return nil
}

// NewInvite is an invite with its code, which the relay does not store.
type NewInvite struct {
	// ID is as in Invite.
	ID   string `json:"invite_id"`
	Code string `json:"code"`
	// ExpiresAt is in Unix seconds.
	ExpiresAt int64 `json:"expires_at"`
	// MaxUses and UsesRemaining are null for an unlimited invite.
	MaxUses       *uint32 `json:"max_uses"`
	UsesRemaining *uint32 `json:"uses_remaining"`
	URL           string  `json:"url"`
}

// Invite is an invite that can still be claimed.
type Invite struct {
	// ID has the form of a UUID, and also identifies the invite in the audit log.
	ID string `json:"id"`
	// Role is member or guest.
	Role      string       `json:"role"`
	CreatedBy nostr.PubKey `json:"created_by"`
	// CreatedAt and ExpiresAt are in Unix seconds.
	CreatedAt int64 `json:"created_at"`
	ExpiresAt int64 `json:"expires_at"`
	// Uses is the number of claims so far. UseCount repeats it for Buzz's apps.
	Uses     uint32 `json:"uses"`
	UseCount uint32 `json:"use_count"`
	// MaxUses is null for an unlimited invite.
	MaxUses *uint32 `json:"max_uses"`
	// Status is always active, and RevokedAt always null.
	Status    string `json:"status"`
	RevokedAt *int64 `json:"revoked_at"`
	// Channels holds the IDs of those of the invite's channels that the caller can see.
	Channels []string `json:"channels,omitempty"`
}

// InviteList lists invites.
type InviteList struct {
	Invites []Invite `json:"invites"`
	// NextBefore is always null, because the list has one page.
	NextBefore *string `json:"next_before"`
}

// InviteSelector selects an invite by either its ID or its code.
type InviteSelector struct {
	ID   string `json:"id,omitempty"`
	Code string `json:"code,omitempty"`
}

// Validate checks that exactly one field is set.
func (s *InviteSelector) Validate() error {
	if (s.ID == "") == (s.Code == "") {
		return errors.New("give either the invite's id or its code")
	}
	return nil
}

// RevokedInvite is the result of a revocation.
type RevokedInvite struct {
	ID string `json:"id"`
	// RevokedAt is in Unix seconds.
	RevokedAt int64 `json:"revoked_at"`
}

// InviteRef selects an invite.
type InviteRef struct {
	ID string `json:"-" path:"id"`
}

// InviteCode is the secret of an invite.
type InviteCode struct {
	Code string `json:"code"`
}

// Claim redeems an invite.
type Claim struct {
	Code string `json:"code"`
	// Receipt is required if the relay has a join policy.
	Receipt string `json:"policy_receipt,omitempty"`
}

// Claimed is the result of a claim.
type Claimed struct {
	// Status is joined or already_member.
	Status      string `json:"status"`
	CommunityID string `json:"community_id"`
	Host        string `json:"host"`
	Role        string `json:"role"`
}

// JoinPolicy holds the terms that a user must accept before claiming an invite.
type JoinPolicy struct {
	// Terms and Privacy are in Markdown. Either may be empty.
	Terms   string `json:"terms_markdown"`
	Privacy string `json:"privacy_markdown"`
	// RequiresAge is set if users must confirm that they meet the minimum age.
	RequiresAge bool `json:"age_attestation_required"`
	// Version changes whenever the policy does.
	Version string `json:"version"`
}

// JoinPolicyResponse holds the relay's policy, if it has one.
type JoinPolicyResponse struct {
	Policy *JoinPolicy `json:"policy,omitempty"`
}

// PolicyAcceptance is a user's consent to a version of the join policy.
type PolicyAcceptance struct {
	// Code is the invite's code.
	Code         string `json:"code"`
	Version      string `json:"policy_version"`
	AgeConfirmed bool   `json:"age_confirmed,omitempty"`
}

// PolicyReceipt is bound to an invite code, a community and a version of the policy.
type PolicyReceipt struct {
	Receipt string `json:"receipt"`
}
