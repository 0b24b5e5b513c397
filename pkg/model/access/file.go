package access

// The functions in this file return SQL conditions. Their arguments are SQL expressions for a
// community's ID, a file's SHA-256 and a key, which is NULL for an anonymous reader.

// UploadedFile is true if the key has uploaded the file, which proves that it had the bytes.
func UploadedFile(community, hash, key string) string {
	return `EXISTS (SELECT FROM media.live_uploads acl_upload WHERE acl_upload.community_id = ` + community +
		` AND acl_upload.sha256 = ` + hash + ` AND acl_upload.pubkey = ` + key + ` OFFSET 0)`
}

// ChannelFile is true if the file has ever been attached in a channel.
func ChannelFile(community, hash string) string {
	return `EXISTS (SELECT FROM ingest.channel_files acl_file WHERE acl_file.community_id = ` + community +
		` AND acl_file.sha256 = ` + hash + ` OFFSET 0)`
}

// ReadsFile is true if the key may download the file, provided that it is admitted to the community
// or that downloads are public. A channel file is served to its uploaders and to the readers of an
// event that shares it. Any other file is served to everyone who knows its hash (ADR 74).
//
// Only kinds with a public audience share files, so there is no audience to check.
func ReadsFile(community, hash, key string) string {
	inVisibleChannel := `EXISTS (SELECT FROM ingest.channels_by_id(` + community + `, acl_event.channel_id) acl_channel
        WHERE ` + SeesChannel(community, "acl_channel", key) + `)`
	inGuestScope := `(NOT ` + Guest(community, key) + ` OR acl_event.kind = ANY (` + kindArray(profileKinds) + `)
        AND ` + SharesChannel(community, key, "acl_event.pubkey") + `)`
	return `(NOT ` + ChannelFile(community, hash) + ` OR ` + UploadedFile(community, hash, key) + ` OR EXISTS (
    SELECT FROM ingest.attachments acl_event
    WHERE acl_event.community_id = ` + community + ` AND acl_event.sha256 = ` + hash + `
        AND ` + Live(community, "acl_event", DatabaseTime) + `
        AND CASE WHEN acl_event.channel_id IS NULL THEN ` + inGuestScope + ` ELSE ` + inVisibleChannel + ` END
    OFFSET 0))`
}

// ReadsFileIn is like [ReadsFile] for the key's credential with the given ID, which is limited to the channel
// IDs in a text array. It reads what it has uploaded itself, and what is shared in those channels.
func ReadsFileIn(community, hash, key, credential, channels string) string {
	return `(EXISTS (SELECT FROM media.live_uploads acl_upload WHERE acl_upload.community_id = ` + community + `
        AND acl_upload.sha256 = ` + hash + ` AND acl_upload.credential = ` + credential + ` OFFSET 0)
    OR EXISTS (SELECT FROM ingest.attachments acl_event
    WHERE acl_event.community_id = ` + community + ` AND acl_event.sha256 = ` + hash + `
        AND ` + Live(community, "acl_event", DatabaseTime) + `
        AND EXISTS (SELECT FROM ingest.channels_by_id(` + community + `, acl_event.channel_id) acl_channel
            WHERE acl_channel.h = ANY (` + channels + `) AND ` + SeesChannel(community, "acl_channel", key) + `)
    OFFSET 0))`
}
