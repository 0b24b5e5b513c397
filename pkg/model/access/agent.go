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
