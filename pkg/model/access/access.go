package access

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// Role is a key's own role in a community. Non-members have the empty role.
type Role string

// Community roles.
const (
	RoleOwner  Role = "owner"
	RoleAdmin  Role = "admin"
	RoleMember Role = "member"
	RoleGuest  Role = "guest"
)

// Moderates reports whether the role may manage members and moderate the community.
func (r Role) Moderates() bool { return r == RoleOwner || r == RoleAdmin }

// seesOpenChannels reports whether a user with the role sees open channels without joining them.
func (r Role) seesOpenChannels() bool {
	switch r {
	case RoleOwner, RoleAdmin, RoleMember, "":
		return true
	case RoleGuest:
	}
	return false
}

// Community holds the settings of a community that affect access.
type Community struct {
	// Active is false if the community is missing or archived.
	Active bool
	// Closed admits only members.
	Closed bool
	// Public also admits anonymous readers.
	Public bool
}

// Channel is a channel as it relates to one user.
type Channel struct {
	// Private hides the channel from non-members.
	Private bool
	// Member is true if the user is a member of the channel.
	Member bool
}

// User holds the facts about one key in one community.
type User struct {
	// Anonymous is true for a reader without a key. The other fields are then zero.
	Anonymous bool
	// Role is the value of [StoredRole].
	Role Role
	// Member is the value of [Member]. It matters only in a closed community.
	Member bool
	// LockedOut is the value of [LockedOut].
	LockedOut bool
}

// Admitted reports whether u has access to c. Its SQL form is [Admitted].
func (u User) Admitted(c Community) bool {
	switch {
	case !c.Active:
		return false
	case u.LockedOut:
		return false
	case u.Anonymous:
		return c.Public
	}
	return !c.Closed || u.Member
}

// Moderates reports whether u is a moderator of c. Its SQL form is [Moderator].
func (u User) Moderates(c Community) bool { return u.Role.Moderates() && u.Admitted(c) }

// Sees reports whether ch is visible to u, provided that u is admitted. Its SQL form is
// [SeesChannel].
func (u User) Sees(ch Channel) bool { return ch.Member || !ch.Private && u.Role.seesOpenChannels() }

// Reads reports whether u can read ch, a channel of c.
func (u User) Reads(c Community, ch Channel) bool { return u.Admitted(c) && u.Sees(ch) }

// Seat is a key's place in a channel that it [User.Sees]. It decides what the key writes there, unless the channel is
// archived or the key is timed out. Authors can delete their own events whatever their seat.
type Seat struct {
	// Role is the value of [StoredChannelRole].
	Role string
	// Restricted is true if only members write in the channel.
	Restricted bool
	// Announcement is true if those who join the channel become its guests (join_role).
	Announcement bool
}

// Posts reports whether the key writes in the channel. A guest of the channel does not, and a non-member writes only
// what it could after joining. Its SQL form is [Posts].
func (s Seat) Posts() bool {
	switch s.Role {
	case "owner", "admin", "member", "bot":
		return true
	case "":
		return !s.Restricted && !s.Announcement
	}
	return false
}

// Reacts reports whether the key reacts in the channel. The readers of an announcement channel do.
func (s Seat) Reacts() bool {
	return s.Posts() || s.Announcement && (s.Role == "guest" || s.Role == "" && !s.Restricted)
}

// profileKinds describe their author.
var profileKinds = []nostr.Kind{
	nostr.KindMetadata, nostr.KindRelayList, nostr.KindAgentProfile, nostr.KindPresence, nostr.KindEmojiSet,
	nostr.KindUserStatus,
}

// IsProfile reports whether events of kind k describe their author, as a name or presence does.
func IsProfile(k nostr.Kind) bool { return slices.Contains(profileKinds, k) }

func isPrivate(k nostr.Kind) bool { return kind.Of(k).Readers.IsPrivate() }

// GuestReads reports whether a guest can read an event of kind k that is outside any channel,
// provided that the guest is in the event's audience. own is true if the guest wrote the event, and
// peer if its author shares a channel with the guest. The SQL form is [InGuestScope].
func GuestReads(k nostr.Kind, own, peer bool) bool {
	return own || isPrivate(k) || IsProfile(k) && peer
}

// personalKinds affect only their author's own data. Replaceable kinds do too.
var personalKinds = []nostr.Kind{nostr.KindDeletion, nostr.KindFollowSet, nostr.KindBookmarkSet, nostr.KindPairing}

// GuestWrites reports whether a guest can publish an event of kind k outside any channel. Guests
// keep their own profiles and lists, but do not address the whole community.
func GuestWrites(k nostr.Kind) bool {
	return isPrivate(k) || IsProfile(k) || k.IsReplaceable() || slices.Contains(personalKinds, k)
}
