package access

// OwnerOf returns the owner of an agent, or NULL for any other key. Ownership lets the owner edit
// and delete what the agent publishes, so it requires an attestation that the agent has signed. A
// provisional one only admits the key (ADR 72).
func OwnerOf(community, key string) string {
	return `(SELECT acl_agents.owner ` + keyIn("agents", community, key) + ` AND NOT acl_agents.provisional)`
}

// Owns is true if owner is the value of [OwnerOf] for the key. It is never NULL.
func Owns(community, owner, key string) string {
	return `coalesce(` + OwnerOf(community, key) + ` = ` + owner + `, false)`
}

// MayPrompt is true if the key may prompt agent, the alias of a row of ingest.hosted_agents.
func MayPrompt(community, agent, key string) string {
	return `(` + Admitted(community, key) + ` AND (` + Owns(community, key, agent+".pubkey") + `
        OR ` + key + ` = ANY (` + agent + `.prompters) OR ` + agent + `.anyone AND NOT ` + Guest(community, key) + `))`
}

// MayPush is true if the key may push to the repositories of the channel with the given surrogate key, wherever they
// are hosted. A repository's own rules can ask for more. A turn needs it for both its asker and its agent.
func MayPush(community, channel, key string) string {
	return `(` + PostingMember(community, channel, key) + ` AND ` + Admitted(community, key) + `
        AND ` + TimedOutUntil(community, key) + ` IS NULL)`
}

// Fingerprint returns the 32 hex digits that identify ch, the alias of a row of ingest.channels,
// until the channel becomes more visible. The first 16 digits never change. They depend on the time
// of creation instead of the channel's key, which would reveal the number of hidden channels.
func Fingerprint(ch string) string {
	hash := func(at string) string {
		return `encode(sha256(convert_to(` + ch + `.h, 'UTF8') || timestamptz_send(` + at + `)), 'hex')`
	}
	return `(left(` + hash(ch+`.created_at`) + `, 16)
        || substr(` + hash(`coalesce(`+ch+`.widened_at, `+ch+`.created_at)`) + `, 17, 16))`
}
