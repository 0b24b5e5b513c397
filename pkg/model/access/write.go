package access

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
