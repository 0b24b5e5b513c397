// Package usergroup defines groups of users: their handles, the tag that mentions them and the JSON
// types of /api/groups. They are unrelated to NIP-29 groups, which Apiary calls channels.
package usergroup

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Tag is the name of the tag with which a message mentions a group: ["G", handle].
const Tag = "G"

// Limits of groups.
const (
	MaxHandleBytes = 48
	// MaxNameBytes applies to names and to claim values.
	MaxNameBytes = 256
	// MaxGroups is the maximum number of groups per community.
	MaxGroups = 1000
	// MaxMembers is the maximum number of members per group.
	MaxMembers = 10_000
	// MaxChannels is the maximum number of channels that one group is linked to.
	MaxChannels = 100
	// MaxPerChannel is the maximum number of groups that are linked to one channel.
	MaxPerChannel = 20
	// MaxChanges is the maximum number of keys in one Update.
	MaxChanges = 100
	// MaxMentions is the maximum number of groups that one message notifies.
	MaxMentions = 10
)

var handlePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]*$`)

// ValidHandle reports whether text can identify a group. "channel", "here" and "everyone" cannot,
// because readers take them to mean all members.
func ValidHandle(text string) bool {
	return len(text) <= MaxHandleBytes && handlePattern.MatchString(text) &&
		!slices.Contains([]string{"channel", "here", "everyone"}, text)
}

// Mentions returns the handles of the first MaxMentions distinct groups that ev mentions. The groups
// need not exist.
func Mentions(ev *nostr.Event) []string {
	var handles []string
	for tag := range ev.Tags.All(Tag) {
		if len(handles) < MaxMentions && ValidHandle(tag.Value()) && !slices.Contains(handles, tag.Value()) {
			handles = append(handles, tag.Value())
		}
	}
	return handles
}

// Source says who decides a group's members.
type Source string

// Sources. A group's source never changes.
const (
	// Manual groups are edited by the community's owners and admins.
	Manual Source = "manual"
	// Claim groups hold the people whose groups claim has a certain value.
	Claim Source = "claim"
	// SCIM groups are created and edited by the identity provider.
	SCIM Source = "scim"
)

// Group describes a group.
type Group struct {
	// Handle identifies the group in its community. It never changes.
	Handle string `json:"handle"`
	Name   string `json:"name"`
	Source Source `json:"source"`
	// Claim is the provider's name for a group whose source is Claim.
	Claim string `json:"claim,omitempty"`
	// MemberCount is 0 for guests.
	MemberCount int `json:"member_count"`
	// Joined reports whether the caller is a member.
	Joined bool `json:"joined"`
}

// List is the response to GET /api/groups, sorted by handle.
type List struct {
	Groups []Group `json:"groups"`
}

// Details is the response to GET /api/groups/{handle}.
type Details struct {
	Group
	// Members is in order of joining.
	Members []nostr.PubKey `json:"members"`
	// Channels holds the IDs of the linked channels that the caller can see.
	Channels []string `json:"channels"`
}

// Provisioning is the response to GET /api/scim.
type Provisioning struct {
	// URL is the base URL of the community's SCIM service.
	URL string `json:"url"`
	// Users and Groups count what the identity provider has provisioned.
	Users  int `json:"users"`
	Groups int `json:"groups"`
	// Matched counts the users who have signed in. Unmatched counts the active people who have signed
	// in but match no user, and whom SCIM therefore cannot deactivate.
	Matched   int `json:"matched"`
	Unmatched int `json:"unmatched"`
}

// Request is the body of POST /api/groups.
type Request struct {
	Handle string `json:"handle"`
	// Name is optional. The default is the handle.
	Name string `json:"name,omitempty"`
	// Claim, if set, fills the group from the provider's groups claim.
	Claim string `json:"claim,omitempty"`
}

// Validate returns an error that describes the first invalid field.
func (r *Request) Validate() error {
	if !ValidHandle(r.Handle) {
		return fmt.Errorf("the handle must have 1 to %d lowercase letters, digits, hyphens or underscores, "+
			"start with a letter or digit, and not be channel, here or everyone", MaxHandleBytes)
	}
	return errors.Join(checkText("name", r.Name), checkText("claim", r.Claim))
}

// Update is the body of POST /api/groups/{handle}. Empty fields change nothing. Remove applies after
// Add.
type Update struct {
	Name   string         `json:"name,omitempty"`
	Add    []nostr.PubKey `json:"add,omitempty"`
	Remove []nostr.PubKey `json:"remove,omitempty"`
}

// Validate returns an error that describes the first invalid field.
func (u *Update) Validate() error {
	if len(u.Add)+len(u.Remove) > MaxChanges {
		return fmt.Errorf("too many keys in one request (maximum %d)", MaxChanges)
	}
	return checkText("name", u.Name)
}

func checkText(field, text string) error {
	if len(text) > MaxNameBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Errorf("the %s must have at most %d bytes and no control characters", field, MaxNameBytes)
	}
	return nil
}
