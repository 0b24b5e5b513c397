package access

// The functions in this file return SQL conditions. Their arguments are SQL expressions for a
// community's ID, a file's SHA-256 and a key, which is NULL for an anonymous reader.

// UploadedFile is true if the key has uploaded the file, which proves that it had the bytes.
//
// Index: uploads_pkey.
func UploadedFile(community, hash, key string) string {
	return `EXISTS (SELECT FROM media.live_uploads up
    WHERE up.community_id = ` + community + ` AND up.sha256 = ` + hash + ` AND up.pubkey = ` + key + ` OFFSET 0)`
}

// ChannelFile is true if the file has ever been attached in a channel.
//
// Index: channel_files_pkey.
func ChannelFile(community, hash string) string {
	return `EXISTS (SELECT FROM ingest.channel_files cf
    WHERE cf.community_id = ` + community + ` AND cf.sha256 = ` + hash + ` OFFSET 0)`
}

// ReadsFile is true if the key may download the file, provided that it is admitted to the community
// or that downloads are public. A channel file is served to its uploaders and to the readers of an
// event that shares it. Any other file is served to everyone who knows its hash (ADR 74).
//
// Index: attachments_pkey.
func ReadsFile(community, hash, key string) string {
	return `(NOT ` + ChannelFile(community, hash) + ` OR ` + UploadedFile(community, hash, key) + ` OR EXISTS (
    SELECT FROM ingest.attachments e
    WHERE e.community_id = ` + community + ` AND e.sha256 = ` + hash + `
        AND (e.expires_at IS NULL OR e.expires_at > extract(epoch FROM now()))
        AND NOT EXISTS (SELECT FROM ingest.vanished v WHERE v.community_id = e.community_id AND v.pubkey = e.pubkey AND v.until >= e.created_at OFFSET 0)
        AND (e.channel_id IS NULL OR EXISTS (SELECT FROM ingest.channels ch WHERE ch.community_id = e.community_id AND ch.id = e.channel_id
          AND (ch.visibility = 'open' OR EXISTS (SELECT FROM ingest.channel_members m WHERE m.community_id = e.community_id AND m.channel_id = ch.id AND m.pubkey = ` + key + ` OFFSET 0)) OFFSET 0))
    OFFSET 0))`
}
