package channelmodel

import (
	"maps"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Channel roles. A non-member has the empty role.
const (
	owner  = "owner"
	admin  = "admin"
	member = "member"
	guest  = "guest"
)

// Channel is the modeled state of a channel. The zero value is a channel that does not exist.
type Channel struct {
	// Exists is false before creation and after deletion.
	Exists bool
	// Private hides the channel from non-members. Archived makes it read-only.
	Private, Archived bool
	// Name is required. About, Topic and Purpose are optional.
	Name, About, Topic, Purpose string
	// Roles maps each member's hex public key to its role.
	Roles map[string]string

	codes map[string]string // invite code to its creator
}

// Visible reports whether key can see and read the channel.
func (c *Channel) Visible(key string) bool { return c.Exists && (!c.Private || c.Roles[key] != "") }

// Owners returns the number of owners.
func (c *Channel) Owners() int {
	n := 0
	for _, role := range c.Roles {
		if role == owner {
			n++
		}
	}
	return n
}

// State returns the expected tags of the relay-signed state events for channel h, by kind and in
// sorted order. It omits the role tags of kind 39003, which are the same for all channels.
func (c *Channel) State(h string) map[nostr.Kind]nostr.Tags {
	meta := nostr.Tags{{"d", h}, {"name", c.Name}, {"t", "stream"}, {"join_role", member}}
	for _, text := range []nostr.Tag{{"about", c.About}, {"topic", c.Topic}, {"purpose", c.Purpose}} {
		if text[1] != "" {
			meta = append(meta, text)
		}
	}
	if c.Private {
		meta = append(meta, nostr.Tag{"private"}, nostr.Tag{"restricted"}, nostr.Tag{"closed"})
	} else {
		meta = append(meta, nostr.Tag{"public"})
	}
	if c.Archived {
		meta = append(meta, nostr.Tag{"archived", "true"})
	}
	admins := nostr.Tags{{"d", h}, {"t", "stream"}}
	members := nostr.Tags{{"d", h}, {"t", "stream"}}
	for key, role := range c.Roles {
		members = append(members, nostr.Tag{"p", key, "", role})
		if role == owner || role == admin {
			admins = append(admins, nostr.Tag{"p", key, role})
		}
	}
	return map[nostr.Kind]nostr.Tags{
		nostr.KindChannelMetadata: Sorted(meta), nostr.KindChannelAdmins: Sorted(admins),
		nostr.KindChannelMembers: Sorted(members),
		nostr.KindChannelRoles:   {{"d", h}},
	}
}

// Sorted returns a sorted copy of tags for comparison with State. It omits the tags that no command changes:
// the roles, the creator and the time of creation.
func Sorted(tags nostr.Tags) nostr.Tags {
	list := slices.DeleteFunc(slices.Clone(tags), func(t nostr.Tag) bool {
		return t[0] == "role" || t[0] == "P" || t[0] == "created_at"
	})
	slices.SortFunc(list, slices.Compare[nostr.Tag])
	return list
}

// clone returns a deep copy.
func (c *Channel) clone() Channel {
	other := *c
	other.Roles = maps.Clone(c.Roles)
	other.codes = maps.Clone(c.codes)
	return other
}

func (c *Channel) manages(key string) bool { return c.Roles[key] == owner || c.Roles[key] == admin }

// validCode reports whether code was created by a current owner or admin.
func (c *Channel) validCode(code string) bool { return c.manages(c.codes[code]) }

// revokeStaleCodes deletes the codes whose creator no longer manages the channel. They stay revoked
// even if the creator is promoted again.
func (c *Channel) revokeStaleCodes() {
	maps.DeleteFunc(c.codes, func(_, creator string) bool { return !c.manages(creator) })
}
