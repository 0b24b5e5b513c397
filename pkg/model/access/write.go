package access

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

// PostingMember is true if the key is a member of the channel with the given surrogate key, and not its guest.
func PostingMember(community, channel, key string) string {
	return `(` + StoredChannelRole(community, channel, key) + ` NOT IN ('', 'guest'))`
}

// Posts is true if the key sees ch, the alias of a row of ingest.channels, and writes there. It also needs to be
// [Admitted]. Its Go form is [Seat.Posts].
func Posts(community, ch, key string) string {
	return `coalesce((SELECT acl_channel_members.role <> 'guest' ` + inChannel(community, ch+".id", key) + `),
        ` + ch + `.visibility = 'open' AND NOT ` + ch + `.restricted AND NOT ` + ch + `.announcement
        AND NOT ` + Guest(community, key) + `)`
}
