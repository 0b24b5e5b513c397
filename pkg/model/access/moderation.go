package access

// Hidden is true if e, the alias of a row of ingest.events, has been removed and can still be restored. Such an
// event is never [Unexpired], so readers need not check this (ADR 205). Use [Live] instead of its negation.
func Hidden(e string) string { return `((` + e + `.expires_at < 0) IS TRUE)` }

// reported is true if someone who could read an event or a file has reported it.
func reported(community, target, isFile string) string {
	return `EXISTS (SELECT FROM ingest.reported acl_reported WHERE acl_reported.community_id = ` + community +
		` AND acl_reported.target = ` + target + ` AND acl_reported.is_file = ` + isFile + ` OFFSET 0)`
}

// ModeratedStoredEvent is true if a [Reader] who is a moderator may act on event e: they can read it, or one of its
// readers has reported it. It includes expired and [Hidden] events, because a moderator can restore the latter.
var ModeratedStoredEvent = `(` + visibleStoredEvent + ` OR ` + reported("@community", "e.id", "false") + `)`

// ModeratedFile is like [ModeratedStoredEvent] for a file and a moderator's key. It does not check [LiveFile].
func ModeratedFile(community, hash, key string) string {
	return `(` + ReadsFile(community, hash, key) + ` OR ` + reported(community, hash, "true") + `)`
}

// LiveFile is true if the file is stored and not blocked.
func LiveFile(community, hash string) string {
	return `EXISTS (SELECT FROM media.live_uploads acl_upload WHERE acl_upload.community_id = ` + community +
		` AND acl_upload.sha256 = ` + hash + ` OFFSET 0)`
}
