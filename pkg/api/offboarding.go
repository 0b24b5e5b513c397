package api

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on people who leave a community, or return to it (ADR 176).
var (
	// Offboard bans people permanently, and revokes everything that acts for them. The caller must outrank each
	// person, so only OffboardMember can offboard an owner. Either all of the people are offboarded, or none is.
	// Memberships and roles count again if the ban is lifted within 30 days. Repeating the call is harmless.
	Offboard = define[OffboardRequest, Offboarding](Route{
		Pattern: "POST /api/offboard", Service: Ingest, Caller: Moderator, MaxBody: 16 << 10,
	})
	// OffboardMember is Offboard for operators, who can offboard anyone.
	OffboardMember = operate[OffboardMemberRequest, Offboarding]("POST /operator/communities/offboard")
	// ReinstateMember lifts a person's ban and reactivates their company account. It is the way back for an
	// owner who is locked out. The person's former secrets and automations stay revoked.
	ReinstateMember = operate[ReinstateRequest, Reinstatement]("POST /operator/communities/reinstate")
	// SetOperatorKey names the all-in-one's current operator key. If the community was created for another
	// operator key, the current key takes over that key's role and channels, and that key is removed.
	SetOperatorKey = operate[MemberRef, OperatorKeyChange]("PUT /operator/communities/operator-key")
)

// RemovalDelay is how long a ban without an end keeps a person's role and memberships.
const RemovalDelay = 30 * 24 * time.Hour

// Limits of offboarding.
const (
	// MaxOffboarded is the maximum number of people in one request.
	MaxOffboarded = 20
	// MaxConsequences is the maximum length of each list in an Offboarding.
	MaxConsequences = 1000
	// MaxReasonBytes is the maximum size of a moderator's reason.
	MaxReasonBytes = 1024
)

// OffboardRequest selects the people to offboard.
type OffboardRequest struct {
	// PubKeys has 1 to 20 keys. A replaced key stands for the person's current key.
	PubKeys []nostr.PubKey `json:"pubkeys"`
	// Reason appears in the moderation log and the list of bans. It has at most 1,024 bytes.
	Reason string `json:"reason,omitempty"`
	// DryRun returns the consequences, and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
}

// Validate checks the keys and the reason.
func (r *OffboardRequest) Validate() error {
	switch {
	case len(r.PubKeys) == 0, len(r.PubKeys) > MaxOffboarded, slices.Contains(r.PubKeys, nostr.PubKey{}):
		return fmt.Errorf("pubkeys must have 1 to %d public keys", MaxOffboarded)
	case len(r.Reason) > MaxReasonBytes, strings.ContainsRune(r.Reason, 0):
		return errcode.TextTooLong.Errorf("reason must be text of at most %d bytes", MaxReasonBytes)
	}
	return nil
}

// OffboardMemberRequest selects the people to offboard from a community.
type OffboardMemberRequest struct {
	CommunityRef
	OffboardRequest
}

// Offboarding lists the consequences of offboarding people. It omits the private channels that the caller
// cannot read, and everything in them.
type Offboarding struct {
	// People holds the current keys of the people, with their roles.
	People []OffboardedKey `json:"people"`
	// Revoked names the kinds of things that stop acting for the people, such as "webhooks". It is the same for
	// everyone, and does not say which of them a person has.
	Revoked []string `json:"revoked"`
	// Admitted holds the members whom the people or their agents added, invited or gave a role, moderators first.
	// These members keep their access, unless the request names them too.
	Admitted []OffboardedKey `json:"admitted"`
	// Orphans holds what loses its owner.
	Orphans []Orphan `json:"orphans"`
	// BotSecrets holds the bots' tokens, webhooks and workflows whose secrets the people received. They keep
	// working, so rotate them.
	BotSecrets []Orphan `json:"bot_secrets"`
	// Truncated is true if Admitted, Orphans or BotSecrets was cut at 1,000 elements.
	Truncated bool `json:"truncated"`
}

// OffboardedKey describes a key that an Offboarding concerns.
type OffboardedKey struct {
	PubKey nostr.PubKey `json:"pubkey"`
	// Name can be empty. Role is empty for a key that is not a member.
	Name string `json:"name"`
	Role string `json:"role"`
}

// Orphan is something whose owner is offboarded.
type Orphan struct {
	// Type is agent, channel, repository, token, webhook or workflow.
	Type string `json:"type"`
	// ID is an agent's public key, a repository's name, or the ID of a channel, token, webhook or workflow.
	ID string `json:"id"`
	// Name and ChannelName are empty for a bot's webhook or workflow in a channel that the caller cannot read.
	Name string `json:"name"`
	// ChannelName is the name of the channel of a repository, webhook or workflow.
	ChannelName string `json:"channel_name,omitempty"`
	// BotName is set in BotSecrets.
	BotName string `json:"bot_name,omitempty"`
}

// OperatorKeyChange is the result of SetOperatorKey.
type OperatorKeyChange struct {
	// Removed is the former operator key, if the call has removed it.
	Removed nostr.PubKey `json:"removed,omitzero"`
	// Founder is the owner for whom the community was created, if the relay has no record that this is an operator
	// key. A key that was replaced before the relay kept such records has none.
	Founder nostr.PubKey `json:"founder,omitzero"`
}

// maxPersonBytes fits any email address and any SCIM userName.
const maxPersonBytes = 512

// ReinstateRequest selects a person in a community.
type ReinstateRequest struct {
	CommunityRef
	// Person is a public key, or names a company account by its verified email address, its ID, or its SCIM
	// userName or externalId.
	Person string `json:"person"`
}

// Validate checks that Person is one line of 1 to 512 bytes.
func (r *ReinstateRequest) Validate() error {
	if r.Person == "" || len(r.Person) > maxPersonBytes || strings.ContainsFunc(r.Person, unicode.IsControl) {
		return fmt.Errorf("person must be a line of 1 to %d bytes", maxPersonBytes)
	}
	return nil
}

// Reinstatement says what ReinstateMember has changed. The flags are false if nothing kept the
// person out.
type Reinstatement struct {
	// PubKey is absent if the person's account has no key. Their next sign-in then gives it one.
	PubKey nostr.PubKey `json:"pubkey,omitzero"`
	// Role is absent if the key is not a member, as after a ban of more than 30 days.
	Role string `json:"role,omitempty"`
	// Unbanned is true if the key was banned, and Reactivated if the account was deactivated.
	Unbanned    bool `json:"unbanned"`
	Reactivated bool `json:"reactivated"`
	// KeyDetached is true if the account had a key that the person could not use: a replaced key, or a key that
	// a moderator chose and that has never signed in.
	KeyDetached bool `json:"key_detached"`
}
