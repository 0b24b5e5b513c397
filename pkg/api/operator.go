package api

import (
	"net/mail"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations for operators, which "apiary community" also calls. Public keys in
// their inputs are in hex or npub form. An operation that also exists in Buzz keeps Buzz's path and body.
var (
	// GetStatus returns the state of all replicas that are connected to NATS. It takes 0.5 to 8 seconds.
	GetStatus = operate[StatusQuery, Status]("GET /operator/status")
	// SendTestEmail makes each workflow replica send an email. It returns the status with its findings.
	SendTestEmail = operate[TestEmail, Status]("POST /operator/test-email")

	// ListCommunities lists a page of all communities, oldest first.
	ListCommunities = operate[PageQuery, CommunityPage]("GET /operator/communities/all")
	// ListOwnedCommunities lists an owner's oldest 1,000 communities.
	ListOwnedCommunities = operate[OwnerQuery, OwnedCommunities]("GET /operator/communities")
	// CheckHost reports whether a community can be created for a hostname.
	CheckHost = operate[HostQuery, Availability]("GET /operator/communities/availability")
	// CreateCommunity creates a community. If the hostname already has a community, it replaces that
	// community's owner instead, unless create_only or keep_owner is set.
	CreateCommunity = operate[CommunityRequest, CreatedCommunity]("POST /operator/communities")
	// ArchiveCommunity takes a community offline and keeps its data. If the gateways cannot be told, it
	// fails with status 503 although the change is committed. Repeat it to tell them.
	ArchiveCommunity = operate[OwnedRef, Archived]("POST /operator/communities/archive")
	// UnarchiveCommunity brings an archived community back online.
	UnarchiveCommunity = operate[OwnedRef, Archived]("POST /operator/communities/unarchive")
	// TransferCommunity changes a community's owner. The previous owner becomes a member.
	TransferCommunity = operate[TransferRequest, Transferred]("POST /operator/communities/transfer")
	// DeleteCommunity starts deleting an archived community. Repeat it to see the progress.
	DeleteCommunity = operate[DeletionRequest, Deletion]("POST /operator/communities/delete")
	// ReconnectClients asks a community's clients to connect again.
	ReconnectClients = operate[CommunityRef, Empty]("POST /operator/communities/reconnect")

	// RenameCommunity changes a community's primary hostname, and keeps the previous one as an
	// alias.
	RenameCommunity = operate[RenameRequest, Renamed]("POST /operator/communities/rename")
	// AddAlias adds a hostname to a community.
	AddAlias = operate[AliasRequest, Alias]("POST /operator/communities/aliases")
	// RemoveAlias removes a hostname, and closes the connections that use it.
	RemoveAlias = operate[AliasRequest, Alias]("DELETE /operator/communities/aliases")
	// ReleaseHost makes a deleted community's hostname available for reuse.
	ReleaseHost = operate[HostRequest, Released]("POST /operator/communities/release")

	// ListCommunityMembers lists a page of a community's members, by public key.
	ListCommunityMembers = operate[MemberQuery, MemberPage]("GET /operator/communities/members")
	// PutCommunityMember adds a member or changes a member's role.
	PutCommunityMember = operate[MemberRequest, Empty]("POST /operator/communities/members")
	// RemoveCommunityMember removes a key from a community and its channels.
	RemoveCommunityMember = operate[MemberRef, Removal]("DELETE /operator/communities/members")
	// InviteOwner creates a single-use invite for the owner role, and revokes the previous owner
	// invite. Claiming it closes an open community that has no owner and no name, unless its access is declared.
	InviteOwner = operate[CommunityRef, OwnerInvite]("POST /operator/communities/owner-invite")

	// GetCommunitySettings returns a community's settings.
	GetCommunitySettings = operate[HostQuery, SettingsView]("GET /operator/communities/settings")
	// UpdateCommunitySettings changes any of a community's settings. The owner's limits do not apply.
	UpdateCommunitySettings = operate[HostSettings, SettingsView]("PATCH /operator/communities/settings")
	// GetRetention returns the retention periods of a community and its channels.
	GetRetention = operate[HostQuery, Retention]("GET /operator/communities/retention")
	// SetChannelRetention gives a channel its own retention period.
	SetChannelRetention = operate[RetentionChange, Retention]("PUT /operator/communities/retention")
	// PreviewRetention counts what a policy would delete, and changes nothing. It reads all of the
	// community's events, and the gateway waits for it for only a minute.
	PreviewRetention = define[RetentionChange, Retention](Route{
		Pattern: "POST /operator/communities/retention/preview", Service: Ingest, Caller: Operator,
		MaxBody: maxOperatorBody, Timeout: time.Hour,
	})

	// StartReindex rebuilds a community's search index in the background.
	StartReindex = define[HostRequest, ReindexStarted](Route{
		Pattern: "POST /operator/communities/reindex", Service: Search, Caller: Operator, MaxBody: maxOperatorBody,
	})
	// GetReindex returns the progress of a rebuild.
	GetReindex = define[HostQuery, ReindexProgress](Route{
		Pattern: "GET /operator/communities/reindex", Service: Search, Caller: Operator,
	})
)

// maxOperatorBody fits the settings, or 63 aliases of 261 bytes and a description.
const maxOperatorBody = maxSettingsBody

func operate[In, Out any](pattern string) Operation[In, Out] {
	op := define[In, Out](Route{Pattern: pattern, Service: Ingest, Caller: Operator})
	if op.Route.hasBody {
		op.Route.MaxBody = maxOperatorBody
	}
	return op
}

// StatusQuery selects the parts of the status.
type StatusQuery struct {
	// Diagnose adds the findings of "apiary doctor".
	Diagnose bool `json:"-" query:"diagnose"`
}

// Status is the JSON form of GetStatusResponse in status.proto.
type Status = Verbatim[map[string]any]

// TestEmail names a recipient.
type TestEmail struct {
	Address string `json:"address"`
}

// Validate checks that the address has no display name or angle brackets.
func (e *TestEmail) Validate() error {
	if parsed, err := mail.ParseAddress(e.Address); err != nil || parsed.Address != e.Address {
		return errcode.EmailInvalid.Errorf("address must be an email address, such as you@example.com")
	}
	return nil
}

// HostQuery selects a hostname.
type HostQuery struct {
	Host string `json:"-" query:"host"`
}

// HostRequest selects a hostname.
type HostRequest struct {
	Host string `json:"host"`
}

// CommunityRef selects a community by its ID or, if that is empty, by any of its hostnames.
type CommunityRef struct {
	CommunityID string `json:"community_id,omitempty"`
	Host        string `json:"host,omitempty"`
}

// PageQuery selects a page of a list.
type PageQuery struct {
	// Cursor is the previous page's Next.
	Cursor string `json:"-" query:"cursor"`
	// Limit is capped at the default, which is 100 communities or 1,000 members.
	Limit int `json:"-" query:"limit"`
}

// MaxMemberCount is the number at which Community.Members stops counting.
const MaxMemberCount = 100_000

// Community is an entry in the list of all communities.
type Community struct {
	CommunityID string `json:"community_id"`
	// Hosts lists the primary hostname, and then the aliases in alphabetical order.
	Hosts      []string   `json:"hosts,omitempty"`
	Name       string     `json:"name"`
	Access     Access     `json:"access"`
	Members    int        `json:"members"`
	CreatedAt  time.Time  `json:"created_at"`
	ArchivedAt *time.Time `json:"archived_at"`
	Deleting   bool       `json:"deleting"`
	// Owner is the longest-serving owner who is not banned, if there is one.
	Owner nostr.PubKey `json:"owner_pubkey,omitzero"`
}

// CommunityPage is a page of communities.
type CommunityPage struct {
	Communities []Community `json:"communities"`
	// Next is empty on the last page.
	Next string `json:"next"`
}

// OwnerQuery selects an owner.
type OwnerQuery struct {
	Owner string `json:"-" query:"owner_pubkey"`
}

// OwnedCommunities lists the communities of one owner, except those that are being deleted.
type OwnedCommunities struct {
	Owner nostr.PubKey `json:"owner_pubkey"`
	// MaxCommunities is 0 if there is no limit.
	MaxCommunities int              `json:"max_communities_per_owner"`
	Communities    []OwnedCommunity `json:"communities"`
}

// OwnedCommunity is an entry of OwnedCommunities.
type OwnedCommunity struct {
	CommunityID string     `json:"community_id"`
	Host        string     `json:"host"`
	CreatedAt   time.Time  `json:"created_at"`
	ArchivedAt  *time.Time `json:"archived_at"`
}

// Availability describes a hostname.
type Availability struct {
	Host        string  `json:"host"`
	Normalized  string  `json:"normalized_host"`
	Available   bool    `json:"available"`
	CommunityID *string `json:"community_id"`
	// Retired is set if the hostname belonged to a deleted community and has not been released.
	Retired bool `json:"retired"`
}

// CommunityRequest describes a community to create. Hostnames must be normalized: lowercase, with no
// trailing dot or default port.
type CommunityRequest struct {
	Host    string   `json:"host"`
	Aliases []string `json:"aliases,omitempty"`
	Owner   string   `json:"initial_owner_pubkey,omitempty"`
	// CreateOnly fails if the hostname has a community. It requires an owner.
	CreateOnly bool `json:"create_only,omitempty"`
	// KeepOwner leaves an existing community unchanged. Otherwise its owner becomes an admin.
	KeepOwner bool `json:"keep_owner,omitempty"`
	// Access defaults to closed, or to open without an owner.
	Access      Access `json:"access,omitempty"`
	Name        string `json:"name,omitempty"`
	Description string `json:"description,omitempty"`
}

// CreatedCommunity is a new or existing community.
type CreatedCommunity struct {
	CommunityID string `json:"community_id"`
	Host        string `json:"host"`
	// Status is created or existed.
	Status         string        `json:"status"`
	Owner          *nostr.PubKey `json:"owner_pubkey,omitempty"`
	MaxCommunities int           `json:"max_communities_per_owner"`
	// Differences names the attributes in which an existing community differs from the request.
	Differences []string `json:"differences,omitempty"`
}

// OwnedRef selects a community only if it has the expected owner.
type OwnedRef struct {
	CommunityRef
	// Owner is required, unless AnyOwner is set.
	Owner    string `json:"owner_pubkey,omitempty"`
	AnyOwner bool   `json:"any_owner,omitempty"`
}

// Archived is the result of archiving or unarchiving.
type Archived struct {
	CommunityID string     `json:"community_id"`
	Host        string     `json:"host"`
	ArchivedAt  *time.Time `json:"archived_at"`
	// Status is archived or active.
	Status string `json:"status"`
}

// TransferRequest names a community's next owner.
type TransferRequest struct {
	CommunityRef
	NewOwner string `json:"new_owner_pubkey"`
	// ExpectedOwner is required, unless AnyOwner is set.
	ExpectedOwner string `json:"expected_owner_pubkey,omitempty"`
	// AnyOwner replaces the longest-serving owner, if there is one.
	AnyOwner bool `json:"any_owner,omitempty"`
}

// Transferred is the result of a transfer.
type Transferred struct {
	CommunityID string       `json:"community_id"`
	NewOwner    nostr.PubKey `json:"new_owner_pubkey"`
	// Status is transferred or already_owner.
	Status   string        `json:"status"`
	Previous *nostr.PubKey `json:"previous_owner,omitempty"`
}

// DeletionRequest confirms a deletion with the community's owner.
type DeletionRequest struct {
	CommunityRef
	Owner string `json:"owner_pubkey"`
	// RequestID is an idempotency key of 1 to 128 bytes.
	RequestID string `json:"request_id"`
	// Acknowledgement is optional. Buzz requires it, and knows only version 1, which accepts that the deletion is
	// permanent.
	Acknowledgement int `json:"acknowledgement_version,omitempty"`
}

// DeletionAcknowledgement is the only version of DeletionRequest.Acknowledgement.
const DeletionAcknowledgement = 1

// Deletion is the progress of a deletion.
type Deletion struct {
	CommunityID string `json:"community_id"`
	Host        string `json:"host"`
	RequestID   string `json:"request_id"`
	// Stage is requested, purging or deleted.
	Stage string `json:"stage"`
	// Status is Buzz's name for Stage, and has the same value.
	Status string `json:"status"`
	// RequestedAt is in Unix seconds.
	RequestedAt int64 `json:"requested_at"`
	// Removed is the number of rows purged so far.
	Removed uint64 `json:"removed"`
}

// RenameRequest names a community and its next primary hostname.
type RenameRequest struct {
	CommunityRef
	// NewHost must be normalized. It is either free or one of the community's aliases.
	NewHost string `json:"new_host"`
}

// Renamed is the result of changing a community's primary hostname.
type Renamed struct {
	Host string `json:"host"`
	// Status is renamed, or unchanged if the hostname was already the primary one.
	Status string `json:"status"`
}

// AliasRequest names a hostname of a community.
type AliasRequest struct {
	CommunityRef
	Alias string `json:"alias"`
}

// Alias is the result of adding or removing a hostname.
type Alias struct {
	Alias string `json:"alias"`
	// Status is added, existed or removed.
	Status string `json:"status"`
}

// Released is the result of releasing a hostname.
type Released struct {
	Host string `json:"host"`
	// Status is released, or free if the hostname was not reserved.
	Status string `json:"status"`
}

// MemberQuery selects a page of a community's members.
type MemberQuery struct {
	HostQuery
	PageQuery
}

// CommunityMember is an entry of MemberPage.
type CommunityMember struct {
	PubKey nostr.PubKey `json:"pubkey"`
	Role   string       `json:"role"`
	// Since is in Unix seconds.
	Since int64 `json:"since"`
}

// MemberPage is a page of members.
type MemberPage struct {
	Members []CommunityMember `json:"members"`
	// Next is empty on the last page.
	Next string `json:"next"`
}

// MemberRef selects a key in a community.
type MemberRef struct {
	CommunityRef
	PubKey string `json:"pubkey"`
}

// MemberRequest gives a key a role.
type MemberRequest struct {
	MemberRef
	// Role is owner, admin, member or guest.
	Role string `json:"role"`
}

// Removal is the result of removing a member.
type Removal struct {
	// Removed is false if the key was in neither the community nor any of its channels.
	Removed bool `json:"removed"`
	// AdmittedBy is the owner through whom an agent still has access.
	AdmittedBy *nostr.PubKey `json:"admitted_by,omitempty"`
}

// OwnerInvite is valid for a day.
type OwnerInvite struct {
	Code string `json:"code"`
}

// HostSettings changes the settings of the community at a hostname.
type HostSettings struct {
	HostQuery
	Settings
}

// RetentionChange sets a channel's retention period. A preview can omit the channel to try a period
// for the whole community.
type RetentionChange struct {
	Host    string `json:"host"`
	Channel string `json:"channel,omitempty"`
	// Days is 0 for forever, and -1 for the community's period. A preview can omit it.
	Days *int32 `json:"days,omitempty"`
}

// Retention holds periods in days. 0 means forever.
type Retention struct {
	Days int32 `json:"days"`
	// Channels lists the channels with their own retention period, by ID.
	Channels map[string]int32 `json:"channels"`
	// InForce has the periods that apply until a shorter one starts, by channel ID. The empty key is the community.
	InForce map[string]int32 `json:"in_force,omitempty"`
	// Expired is set only in a preview.
	Expired *Expired `json:"expired,omitempty"`
}

// Expired counts what a retention policy deletes.
type Expired struct {
	Events    int64 `json:"events"`
	Files     int64 `json:"files"`
	FileBytes int64 `json:"file_bytes"`
}

// ReindexStarted describes a rebuild that was just requested.
type ReindexStarted struct {
	// Events is the number of events to scan, or 0 if counting them took too long.
	Events int64 `json:"events"`
}

// ReindexProgress describes the latest rebuild.
type ReindexProgress struct {
	Scanned int64 `json:"scanned"`
	Done    bool  `json:"done"`
}
