package access

// Retired is true if the key was replaced, or stands for an imported author. Such a key is also
// [LockedOut].
func Retired(community, key string) string {
	return `EXISTS (SELECT ` + keyIn("archived_identities", community, key) + `
        AND (acl_archived_identities.imported OR acl_archived_identities.replaced_by IS NOT NULL) OFFSET 0)`
}

// CurrentKey returns the key that has replaced key, or key itself if it was never replaced.
func CurrentKey(community, key string) string {
	return `coalesce((SELECT acl_archived_identities.replaced_by ` + keyIn("archived_identities", community, key) +
		`), ` + key + `)`
}
