package access

// The functions in this file return SQL expressions about one authenticated key. Their arguments
// are SQL expressions too, such as "$1" or "e.pubkey", and must never contain client input. Qualify
// every column, because an unqualified column would resolve inside the subquery. The subqueries use
// aliases that start with "acl_".

// keyIn returns the FROM and WHERE clauses that look up a key in a relation of the ingest schema.
func keyIn(relation, community, key string) string {
	alias := "acl_" + relation
	return `FROM ingest.` + relation + ` ` + alias +
		` WHERE ` + alias + `.community_id = ` + community + ` AND ` + alias + `.pubkey = ` + key
}

// StoredRole returns the key's own [Role], which is empty for a non-member. It outlasts a ban,
// unlike [ActiveRole].
func StoredRole(community, key string) string {
	return `coalesce((SELECT acl_community_members.role ` + keyIn("community_members", community, key) + `), '')`
}

// Guest is true if the key has [RoleGuest].
func Guest(community, key string) string {
	return `(` + StoredRole(community, key) + ` = 'guest')`
}

// Member is true if the key is a member, or is an agent that is admitted through its owner. It
// ignores bans.
func Member(community, key string) string {
	return `EXISTS (SELECT ` + keyIn("effective_members", community, key) + ` OFFSET 0)`
}

// LockedOut is true if the key has no access whatever its memberships: it is [Barred] or [Lapsed].
func LockedOut(community, key string) string {
	return `EXISTS (SELECT ` + keyIn("effective_bans", community, key) + ` OFFSET 0)`
}

// Lapsed is true if the key is [LockedOut] only because a lease has expired, so that a sign-in would
// restore its access.
func Lapsed(community, key string) string {
	return `((SELECT bool_and(acl_effective_bans.lapsed) ` + keyIn("effective_bans", community, key) + `) IS TRUE)`
}

// LeasedUntil returns when the lease of the key or of its owner expires, whichever is first, as a
// timestamptz. It is NULL if neither has a lease. Cached decisions expire then.
func LeasedUntil(community, key string) string {
	until := func(key string) string { return `(SELECT acl_leases.until ` + keyIn("leases", community, key) + `)` }
	owner := `(SELECT acl_agents.owner ` + keyIn("agents", community, key) + `)`
	return `least(` + until(key) + `, ` + until(owner) + `)`
}

// TimedOutUntil returns when the timeouts of the key and its owner end, as a timestamptz. It is
// NULL if neither is timed out.
func TimedOutUntil(community, key string) string {
	return `(SELECT max(acl_effective_timeouts.expires_at) ` + keyIn("effective_timeouts", community, key) + `)`
}

// Admits is like [Admitted] for a caller that has joined ingest.communities with the alias c. It
// does not check whether the community is archived.
func Admits(c, key string) string {
	return `(NOT ` + LockedOut(c+".id", key) + ` AND (` + c + `.access <> 'closed' OR ` + Member(c+".id", key) + `))`
}

// Admitted is true if the key has access to the community. Its Go form is [User.Admitted].
func Admitted(community, key string) string {
	return `EXISTS (SELECT FROM ingest.communities acl_community WHERE acl_community.id = ` + community +
		` AND acl_community.archived_at IS NULL AND ` + Admits("acl_community", key) + ` OFFSET 0)`
}

// Deactivated is true if the key is not [Admitted], unless it is a member who only needs to sign in.
func Deactivated(community, key string) string {
	return `(NOT (` + Admitted(community, key) + ` OR ` + Lapsed(community, key) + ` AND ` + Member(community, key) + `))`
}

// ModeratorRole is true if role is a [Role] that moderates. Its Go form is [Role.Moderates].
func ModeratorRole(role string) string { return role + ` IN ('owner', 'admin')` }

// Moderator is true if the key moderates the community. Its Go form is [User.Moderates].
func Moderator(community, key string) string {
	return `(` + ModeratorRole(StoredRole(community, key)) + ` AND ` + Admitted(community, key) + `)`
}

// inChannel returns the FROM and WHERE clauses that look up a member of a channel.
func inChannel(community, channel, key string) string {
	return keyIn("channel_members", community, key) + ` AND acl_channel_members.channel_id = ` + channel
}

// InChannel is true if the key is a member of the channel with the given surrogate key.
func InChannel(community, channel, key string) string {
	return `EXISTS (SELECT ` + inChannel(community, channel, key) + ` OFFSET 0)`
}

// StoredChannelRole returns the key's role in the channel with the given surrogate key, or an empty
// string for a non-member. It outlasts a ban, unlike [ActiveChannelRole].
func StoredChannelRole(community, channel, key string) string {
	return `coalesce((SELECT acl_channel_members.role ` + inChannel(community, channel, key) + `), '')`
}

// SeesChannel is true if ch, the alias of a row of ingest.channels, is visible to the key. Reading
// it also requires [Admitted]. Its Go form is [User.Sees].
func SeesChannel(community, ch, key string) string {
	return `(` + ch + `.visibility = 'open' AND NOT ` + Guest(community, key) +
		` OR ` + InChannel(community, ch+".id", key) + `)`
}

// SharesChannel is true if both keys are members of one channel. It reads all memberships of both.
// Probing for the second key in each channel of the first would be cheaper, but the planner chooses
// the wrong index for that while the table is small.
func SharesChannel(community, key, other string) string {
	return `(` + channelsOf(community, key) + ` && ` + channelsOf(community, other) + `)`
}

// channelsOf returns an array of the channels that the key is a member of.
func channelsOf(community, key string) string {
	return `ARRAY(SELECT acl_channel_members.channel_id ` + keyIn("channel_members", community, key) + `)`
}

// VanishedUntil returns the time of the key's latest NIP-62 vanish request in Unix seconds, or NULL.
func VanishedUntil(community, key string) string {
	return `(SELECT acl_vanished.until ` + keyIn("vanished", community, key) + `)`
}

// Vanished is true if a NIP-62 vanish request of the key covers createdAt, in Unix seconds.
func Vanished(community, key, createdAt string) string {
	return `EXISTS (SELECT ` + keyIn("vanished", community, key) + ` AND acl_vanished.until >= ` + createdAt + ` OFFSET 0)`
}

// Unexpired is true if e, the alias of a row of ingest.events, has not expired (NIP-40) by now, in
// Unix seconds. It is false for an event that is [Hidden] or marked with [EraseNow].
func Unexpired(e, now string) string {
	return `(` + e + `.expires_at IS NULL OR ` + e + `.expires_at > ` + now + `)`
}

// EraseNow is the value of ingest.events.expires_at that hides an event for good, and makes the next
// sweep erase it.
const EraseNow = `1`

// DatabaseTime is the start of the transaction in Unix seconds.
const DatabaseTime = `extract(epoch FROM now())`

// Live is true if e, the alias of a row of ingest.events, has neither expired by now nor vanished.
// Such rows remain in the table until a background job deletes them.
func Live(community, e, now string) string {
	return `(` + Unexpired(e, now) + ` AND NOT ` + Vanished(community, e+".pubkey", e+".created_at") + `)`
}
