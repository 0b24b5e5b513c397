package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// ManagementType is the media type of a NIP-86 call.
const ManagementType = "application/nostr+json+rpc"

// maxManagementCall fits a fully escaped description of 4,096 bytes.
const maxManagementCall = 32 << 10

// Operations for moderators. Buzz defines the lists, except for their optional fields.
var (
	// Manage calls a method of the relay management API (NIP-86). Only supportedmethods is open to all
	// members.
	Manage = define[Verbatim[ManagementCall], ManagementResult](Route{
		Pattern: "POST /{$}", Service: Gateway, Caller: Moderator, MaxBody: maxManagementCall, Consumes: ManagementType,
	})
	// ApplyManagement performs one of the ManagementChanges.
	ApplyManagement = define[Verbatim[ManagementCall], ManagementResult](Route{
		Pattern: "POST /internal/management", Service: Ingest, Caller: Internal, MaxBody: maxManagementCall,
	})
	// ReadManagement performs one of the ManagementLists.
	ReadManagement = define[ManagementMethod, ManagementResult](Route{
		Pattern: "GET /internal/management/{method}", Service: Search, Caller: Internal,
	})

	// ListReports lists reports (NIP-56), newest first.
	ListReports = define[ReportQuery, []Report](Route{
		Pattern: "GET /moderation/reports", Service: Search, Caller: Moderator,
	})
	// ListModerationActions lists the moderation log, newest first.
	ListModerationActions = define[ModerationQuery, []ModerationAction](Route{
		Pattern: "GET /moderation/audit", Service: Search, Caller: Moderator,
	})
	// ListRestrictions lists the active bans and timeouts, newest first.
	ListRestrictions = define[ModerationQuery, []Restriction](Route{
		Pattern: "GET /moderation/restricted", Service: Search, Caller: Moderator,
	})
)

// GetOwnBan tells a banned key when its ban ends. The refusal of a banned key cannot, because Buzz's apps match
// its text.
var GetOwnBan = define[Empty, OwnBan](Route{Pattern: "GET /api/ban", Service: Ingest, Caller: AnyKey})

// OwnBan describes the caller's ban.
type OwnBan struct {
	// EndsAt is in Unix seconds. It is absent if the key is not banned, or is banned without an end.
	EndsAt int64 `json:"ends_at,omitempty"`
}

// ManagementChanges returns the NIP-86 methods that change the community. changerelayminpow is an
// extension.
func ManagementChanges() []string {
	return []string{
		"banpubkey", "unbanpubkey", "allowpubkey", "unallowpubkey", "assignrole", "banevent", "allowevent",
		"allowkind", "disallowkind", "blockip", "unblockip",
		"changerelayname", "changerelaydescription", "changerelayicon", "changerelayminpow",
	}
}

// ManagementLists returns the NIP-86 methods that read a list.
func ManagementLists() []string {
	return []string{
		"listbannedpubkeys", "listallowedpubkeys", "listbannedevents", "listeventsneedingmoderation",
		"listblockedips", "listallowedkinds",
	}
}

// ManagementCall is a NIP-86 request. Unknown fields are ignored.
type ManagementCall struct {
	Method string            `json:"method"`
	Params []json.RawMessage `json:"params,omitempty"`
}

// ManagementMethod selects a NIP-86 method that has no parameters.
type ManagementMethod struct {
	Method string `json:"-" path:"method"`
}

// ManagementResult is a NIP-86 response.
type ManagementResult struct {
	Result json.RawMessage `json:"result"`
	// AdmittedBy extends NIP-86. It is the owner through which a removed agent still has access (NIP-OA).
	AdmittedBy *nostr.PubKey `json:"admitted_by,omitempty"`
}

// Limits of a moderation list.
const (
	DefaultModerationLimit = 100
	MaxModerationLimit     = 500
)

// ModerationQuery limits a list.
type ModerationQuery struct {
	// Limit is 1 to 500. The default is 100.
	Limit *int `json:"-" query:"limit"`
}

// Validate checks the limit.
func (q *ModerationQuery) Validate() error {
	if q.Size() < 1 || q.Size() > MaxModerationLimit {
		return fmt.Errorf("limit must be 1 to %d", MaxModerationLimit)
	}
	return nil
}

// Size returns Limit or its default.
func (q *ModerationQuery) Size() int {
	if q.Limit == nil {
		return DefaultModerationLimit
	}
	return *q.Limit
}

// ReportQuery selects reports.
type ReportQuery struct {
	ModerationQuery
	// Status is open, resolved, dismissed or escalated. The default is all.
	Status string `json:"-" query:"status"`
}

// Validate checks the limit and the status.
func (q *ReportQuery) Validate() error {
	if !slices.Contains([]string{"", "open", "resolved", "dismissed", "escalated"}, q.Status) {
		return errors.New("status must be open, resolved, dismissed or escalated")
	}
	return q.ModerationQuery.Validate()
}

// Report is a NIP-56 report and its resolution.
type Report struct {
	// ID and EventID are both the report's event ID.
	ID       nostr.ID     `json:"id"`
	EventID  nostr.ID     `json:"report_event_id"`
	Reporter nostr.PubKey `json:"reporter_pubkey"`
	// TargetKind is event, blob or pubkey.
	TargetKind string `json:"target_kind"`
	Target     string `json:"target"`
	// Channel is null unless the moderator can read the reported event's channel.
	Channel    *string    `json:"channel_id"`
	Type       string     `json:"report_type"`
	Note       *string    `json:"note"`
	Status     string     `json:"status"`
	ResolvedBy *string    `json:"resolved_by"`
	ResolvedAt *time.Time `json:"resolved_at"`
	// ActionID is always null. Entries of the log refer to reports instead.
	ActionID  *string   `json:"action_id"`
	CreatedAt time.Time `json:"created_at"`
	Action    string    `json:"action,omitempty"`
}

// ModerationAction is an entry of the moderation log. Keys and event IDs are in hex.
type ModerationAction struct {
	ID        string     `json:"id"`
	Actor     *string    `json:"actor_pubkey"`
	Action    string     `json:"action"`
	PubKey    *string    `json:"target_pubkey"`
	EventID   *string    `json:"target_event_id"`
	Reason    *string    `json:"public_reason"`
	CreatedAt time.Time  `json:"created_at"`
	CommandID string     `json:"command_id,omitempty"`
	ReportID  string     `json:"report_id,omitempty"`
	Subject   string     `json:"subject,omitempty"`
	ExpiresAt *time.Time `json:"expires_at,omitempty"`

	// Channel and the remaining fields are always null, because the log does not record them.
	Channel          *string `json:"channel_id"`
	ReasonCode       *string `json:"reason_code"`
	PrivateReason    *string `json:"private_reason"`
	MatchedPrincipal *string `json:"matched_principal"`
}

// Restriction holds one user's ban, timeout or both.
type Restriction struct {
	PubKey       nostr.PubKey `json:"pubkey"`
	Banned       bool         `json:"banned"`
	BanExpiresAt *time.Time   `json:"ban_expires_at"`
	BanReason    *string      `json:"ban_reason"`
	MutedUntil   *time.Time   `json:"muted_until"`
	MuteReason   *string      `json:"mute_reason"`
	// Role is the community role that the user has, or gets back when the ban is lifted.
	Role string `json:"role,omitempty"`
	// Rank is the user's role, or the one that the ban has removed. Only a higher role can lift the ban.
	Rank string `json:"rank,omitempty"`
	// RemovalAt is the earliest time at which a ban without an end removes the user's role and memberships.
	RemovalAt *time.Time `json:"removal_at,omitempty"`
	// Removed is true once the ban has removed them.
	Removed bool `json:"removed,omitempty"`
	// Actor and UpdatedAt describe the newer of the ban and the timeout.
	Actor     *string   `json:"actor_pubkey"`
	UpdatedAt time.Time `json:"updated_at"`
}
