package api

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Operations on groups of users. These are unrelated to NIP-29 groups, which Apiary calls channels.
var (
	// ListGroups lists the community's groups, or a guest's own.
	ListGroups = define[GroupQuery, GroupList](Route{
		Pattern: "GET /api/groups", Service: Ingest, Caller: Member, Compress: true,
	})
	// GetGroup returns a group with its members and channels. Guests cannot call it.
	GetGroup = define[GroupRef, GroupDetails](Route{Pattern: "GET /api/groups/{handle}", Service: Ingest, Caller: Member})
	// CreateGroup creates a group. Only an owner can create one that has a claim.
	CreateGroup = define[GroupRequest, GroupDetails](Route{
		Pattern: "POST /api/groups", Service: Ingest, Caller: Moderator, MaxBody: 4 << 10,
	})
	// UpdateGroup renames a group, sets its Slack ID or changes up to 100 of its members.
	UpdateGroup = define[GroupUpdate, Empty](Route{
		Pattern: "POST /api/groups/{handle}", Service: Ingest, Caller: Moderator, MaxBody: 16 << 10,
	})
	// DeleteGroup deletes a group and the channel memberships that it gave.
	DeleteGroup = define[GroupRef, Empty](Route{
		Pattern: "DELETE /api/groups/{handle}", Service: Ingest, Caller: Moderator,
	})
	// LinkGroup adds a group's present and future members to a channel that the caller administers.
	LinkGroup = define[GroupLink, Empty](Route{
		Pattern: "PUT /api/groups/{handle}/channels/{channel}", Service: Ingest, Caller: Member,
	})
	// UnlinkGroup removes the members who were in a channel only through a group.
	UnlinkGroup = define[GroupLink, Empty](Route{
		Pattern: "DELETE /api/groups/{handle}/channels/{channel}", Service: Ingest, Caller: Member,
	})
)

// Routes of SCIM 2.0 (RFC 7644), with which an identity provider manages people and groups.
var (
	// GetProvisioning reports how many provisioned users match a signed-in person.
	GetProvisioning = define[Empty, Provisioning](Route{Pattern: "GET /api/scim", Service: Ingest, Caller: Owner})
	// ReadSCIM reads users, groups or the service's description.
	ReadSCIM = scimRoute[Empty]("GET /scim/v2/{path...}")
	// CreateSCIM creates a user or group, or searches.
	CreateSCIM = scimRoute[Stream]("POST /scim/v2/{path...}")
	// ReplaceSCIM replaces a user or group.
	ReplaceSCIM = scimRoute[Stream]("PUT /scim/v2/{path...}")
	// PatchSCIM changes a user or group.
	PatchSCIM = scimRoute[Stream]("PATCH /scim/v2/{path...}")
	// DeleteSCIM deletes a user or group.
	DeleteSCIM = scimRoute[Empty]("DELETE /scim/v2/{path...}")
)

// SCIMPath is the path of the SCIM service.
const SCIMPath = "/scim/v2"

func scimRoute[In any](pattern string) *Route {
	return defineRaw[In, Stream](Route{
		Pattern: pattern, Service: Ingest, Caller: Owner, Scopes: []string{ScopeSCIM},
		MaxBody: 1 << 20, Consumes: "application/scim+json", Produces: "application/scim+json",
	})
}

// GroupTag is the name of the tag with which a message mentions a group: ["G", handle].
const GroupTag = "G"

// Limits of groups.
const (
	MaxHandleBytes = 48
	// MaxGroupNameBytes applies to names and to claim values.
	MaxGroupNameBytes = 256
	// MaxGroups is the maximum number of groups per community.
	MaxGroups = 1000
	// MaxGroupMembers is the maximum number of members per group.
	MaxGroupMembers = 10_000
	// MaxGroupChannels is the maximum number of channels that one group is linked to.
	MaxGroupChannels = 100
	// MaxGroupsPerChannel is the maximum number of groups that are linked to one channel.
	MaxGroupsPerChannel = 20
	// MaxGroupChanges is the maximum number of keys in one Update.
	MaxGroupChanges = 100
	// MaxGroupMentions is the maximum number of groups that one message notifies.
	MaxGroupMentions = 10
)

var (
	handlePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)
	slackGroupID  = regexp.MustCompile(`^(?:S[A-Z0-9]{1,31})?$`)
)

// ValidHandle reports whether text can identify a group. "channel", "here" and "everyone" cannot,
// because readers take them to mean all members.
func ValidHandle(text string) bool {
	return len(text) <= MaxHandleBytes && handlePattern.MatchString(text) &&
		!slices.Contains([]string{"channel", "here", "everyone"}, text)
}

// GroupMentions returns the handles of the first MaxGroupMentions distinct groups that ev mentions. The groups
// need not exist.
func GroupMentions(ev *nostr.Event) []string {
	var handles []string
	for tag := range ev.Tags.All(GroupTag) {
		if len(handles) < MaxGroupMentions && ValidHandle(tag.Value()) && !slices.Contains(handles, tag.Value()) {
			handles = append(handles, tag.Value())
		}
	}
	return handles
}

// GroupSource says who decides a group's members.
type GroupSource string

// Sources. A group's source never changes.
const (
	// SourceManual groups are edited by the community's owners and admins.
	SourceManual GroupSource = "manual"
	// SourceClaim groups hold the people whose groups claim has a certain value.
	SourceClaim GroupSource = "claim"
	// SourceSCIM groups are created and edited by the identity provider.
	SourceSCIM GroupSource = "scim"
)

// Group describes a group.
type Group struct {
	// Handle identifies the group in its community. It never changes.
	Handle string      `json:"handle"`
	Name   string      `json:"name"`
	Source GroupSource `json:"source"`
	// Claim is the provider's name for a group whose source is Claim.
	Claim string `json:"claim,omitempty"`
	// SlackID is the ID by which Slack's messages mention the group, if it has one. Guests do not get it.
	SlackID string `json:"slack_id,omitempty"`
	// MemberCount is 0 for guests.
	MemberCount int `json:"member_count"`
	// Joined reports whether the caller is a member.
	Joined bool `json:"joined"`
}

// GroupQuery selects groups.
type GroupQuery struct {
	// Channel, if set, selects the groups that are linked to that channel.
	Channel string `json:"-" query:"channel"`
}

// Validate checks the channel ID.
func (q *GroupQuery) Validate() error {
	if q.Channel != "" && !nostr.ValidChannelID(q.Channel) {
		return errChannel
	}
	return nil
}

// GroupRef selects a group.
type GroupRef struct {
	Handle string `json:"-" path:"handle"`
}

// GroupLink selects a group and a channel.
type GroupLink struct {
	Handle  string `json:"-" path:"handle"`
	Channel string `json:"-" path:"channel"`
}

// GroupList is sorted by handle.
type GroupList struct {
	Groups []Group `json:"groups"`
}

// GroupDetails is a group with its members and channels.
type GroupDetails struct {
	Group
	// Members is in order of joining.
	Members []nostr.PubKey `json:"members"`
	// Channels holds the IDs of the linked channels that the caller can see.
	Channels []string `json:"channels"`
}

// Provisioning is the state of a community's SCIM service.
type Provisioning struct {
	// URL is the base URL of the community's SCIM service.
	URL string `json:"url"`
	// Users and Groups count what the identity provider has provisioned.
	Users  int `json:"users"`
	Groups int `json:"groups"`
	// Matched counts the SCIM users who have signed in. Unmatched counts the active people who have signed
	// in but match no SCIM user. SCIM cannot deactivate those people.
	Matched   int `json:"matched"`
	Unmatched int `json:"unmatched"`
}

// GroupRequest describes a group to create.
type GroupRequest struct {
	Handle string `json:"handle"`
	// Name is optional. The default is the handle.
	Name string `json:"name,omitempty"`
	// Claim, if set, fills the group from the provider's groups claim.
	Claim string `json:"claim,omitempty"`
}

// Validate returns an error that describes the first invalid field.
func (r *GroupRequest) Validate() error {
	if !ValidHandle(r.Handle) {
		return errcode.HandleInvalid.Errorf(
			"the handle must have 1 to %d lowercase letters, digits, hyphens or underscores, "+
				"start with a letter or digit, and not be channel, here or everyone", MaxHandleBytes)
	}
	return errors.Join(checkText("name", r.Name), checkText("claim", r.Claim))
}

// GroupUpdate changes a group. Empty fields change nothing. Remove applies after Add.
type GroupUpdate struct {
	Handle string         `json:"-" path:"handle"`
	Name   string         `json:"name,omitempty"`
	Add    []nostr.PubKey `json:"add,omitempty"`
	Remove []nostr.PubKey `json:"remove,omitempty"`
	// SlackID makes <!subteam^ID> mention the group. An empty string removes the ID.
	SlackID *string `json:"slack_id,omitzero"`
}

// Validate returns an error that describes the first invalid field.
func (u *GroupUpdate) Validate() error {
	if len(u.Add)+len(u.Remove) > MaxGroupChanges {
		return errcode.TooManyItems.Errorf("too many keys in one request (maximum %d)", MaxGroupChanges)
	}
	if u.SlackID != nil && !slackGroupID.MatchString(*u.SlackID) {
		return errors.New("a group's Slack ID is an S and up to 31 capital letters and digits, such as S0614TZR7")
	}
	return checkText("name", u.Name)
}

func checkText(field, text string) error {
	if len(text) > MaxGroupNameBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return errcode.TextTooLong.Errorf(
			"the %s must have at most %d bytes and no control characters", field, MaxGroupNameBytes)
	}
	return nil
}
