package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

type insertAttachmentsArgs struct {
	Communities []int64
	Hashes      [][]byte
	IDs         [][]byte
	Edited      [][]byte
	Channels    []int64
	PubKeys     [][]byte
	Created     []int64
	Expires     []int64
	Confines    []bool
	Kinds       []int32
}

// The community's icon stays public, because no event shares it.
var sqlInsertAttachments = stmt.Exec[insertAttachmentsArgs](`
WITH q AS (
    SELECT * FROM unnest(@communities::bigint[], @hashes::bytea[], @ids::bytea[], @edited::bytea[],
        @channels::bigint[], @pubkeys::bytea[], @created::bigint[], @expires::bigint[], @confines::boolean[],
        @kinds::int[])
        AS q (community_id, sha256, event_id, edited_id, channel_id, pubkey, created_at, expires_at, confines, kind)
), confined AS (
    INSERT INTO ingest.channel_files (community_id, sha256)
    SELECT community_id, sha256 FROM q
    WHERE confines AND NOT EXISTS (SELECT FROM ingest.communities_by_id(q.community_id) AS c
        WHERE strpos(c.icon, encode(q.sha256, 'hex')) > 0)
    ON CONFLICT DO NOTHING
)
INSERT INTO ingest.attachments
    (community_id, sha256, event_id, edited_id, channel_id, pubkey, kind, created_at, expires_at)
SELECT community_id, sha256, event_id, edited_id, nullif(channel_id, 0), pubkey, kind, created_at, nullif(expires_at, 0)
FROM q`)

var sqlEraseAttachments = stmt.Exec2[[]tenant.ID, [][]byte](`
DELETE FROM ingest.attachments WHERE ctid = ANY (ARRAY(
    SELECT a.ctid FROM unnest($1::bigint[], $2::bytea[]) AS q (community_id, id) CROSS JOIN LATERAL (
        SELECT ctid FROM ingest.attachments WHERE community_id = q.community_id AND event_id = q.id
        UNION SELECT ctid FROM ingest.attachments WHERE community_id = q.community_id AND edited_id = q.id) AS a))`,
	stmt.Uses("attachments_edited", "attachments_event"))

// FileSettings is a query for the text of those settings of community $1 that can name a file. It scans the
// community's channels.
const FileSettings = `
SELECT icon || ' ' || description AS setting FROM ingest.communities WHERE id = $1
UNION ALL SELECT concat_ws(' ', picture, banner, about, topic, purpose)
    FROM ingest.channels WHERE community_id = $1 AND public.whole_community(community_id)`

// ErasedByTrash is true for a row of ingest.deleted_channels that the trash has added.
const ErasedByTrash = `(deleted_at <= 'epoch') IS TRUE`

// sqlEraseUploads deletes the attachments itself, so that they keep no file of the transaction's next item.
// Nor do those of an erased channel, which goes in pages. A hold can begin between two of those pages.
var sqlEraseUploads = stmt.Exec2[tenant.ID, []int64](`
WITH erased AS (
    DELETE FROM ingest.attachments WHERE ctid = ANY (ARRAY(
        SELECT a.ctid FROM unnest($2::bigint[]) AS q (seq) CROSS JOIN ingest.events_by_seq($1, q.seq) AS e
        CROSS JOIN LATERAL (
            SELECT ctid FROM ingest.attachments WHERE community_id = $1 AND event_id = e.id
            UNION SELECT ctid FROM ingest.attachments WHERE community_id = $1 AND edited_id = e.id) AS a))
    RETURNING sha256, pubkey, event_id
)
SELECT CASE
    WHEN (SELECT legal_hold FROM ingest.communities WHERE id = $1) THEN false
    WHEN NOT media.settle_upload($1, own.sha256, own.pubkey, own.shared_at) THEN false
    WHEN EXISTS (SELECT FROM ingest.attachments other WHERE other.community_id = $1 AND other.sha256 = own.sha256
        AND other.event_id NOT IN (SELECT event_id FROM erased)
        AND NOT EXISTS (SELECT FROM ingest.deleted_channels
            WHERE community_id = $1 AND channel_id = other.channel_id AND `+ErasedByTrash+` OFFSET 0)
        OFFSET 0) THEN false
    WHEN strpos((SELECT lower(string_agg(setting, ' ')) FROM (`+FileSettings+`) AS s),
        encode(own.sha256, 'hex')) > 0 THEN false
    ELSE media.erase_upload($1, own.sha256, own.pubkey) END
FROM (
    SELECT a.sha256, a.pubkey, max(e.committed_at) AS shared_at
    FROM erased a CROSS JOIN ingest.events_by_id($1, a.event_id) AS e GROUP BY 1, 2) AS own`,
	stmt.Uses("attachments_edited", "attachments_event", "attachments_pkey"), stmt.ScansCommunity("channels"))

// EraseUploads returns a command that erases the authors' own uploads of the files that the events at the given
// positions, or their edits, share. An upload stays if another event shares the file, a setting names it, or the
// author has uploaded it again since. Run the command under the community lock, before erasing those events.
func EraseUploads(community tenant.ID, positions []int64) stmt.Command {
	return sqlEraseUploads(community, positions)
}

// queueAttachments records the files that the entries share.
func queueAttachments(b *pgx.Batch, entries []*entry, st *policy.State) {
	var communities, channels, created, expires []int64
	var hashes, ids, edited, pubkeys [][]byte
	var confines []bool
	var kinds []int32
	for _, e := range entries {
		var target []byte
		if e.Event.Kind == nostr.KindMessageEdit && e.Reference != nil {
			target = e.Reference[:]
		}
		for _, hash := range e.SharedFiles(st) {
			communities = append(communities, int64(e.Community))
			hashes = append(hashes, hash[:])
			ids = append(ids, e.Event.ID[:])
			edited = append(edited, target)
			channels = append(channels, e.channel.ID)
			pubkeys = append(pubkeys, e.Event.PubKey[:])
			created = append(created, e.Event.CreatedAt)
			expires = append(expires, e.ExpiresAt)
			confines = append(confines, e.ConfinesFiles())
			kinds = append(kinds, int32(e.Event.Kind))
		}
	}
	if len(hashes) > 0 {
		sqlInsertAttachments(insertAttachmentsArgs{
			Communities: communities, Hashes: hashes, IDs: ids, Edited: edited, Channels: channels, PubKeys: pubkeys,
			Created: created, Expires: expires, Confines: confines, Kinds: kinds,
		}).Queue(b)
	}
}

// queueEraseAttachments withdraws the files that the events or their edits share.
func queueEraseAttachments(b *pgx.Batch, list []storedEvent) {
	var communities []tenant.ID
	var ids [][]byte
	for _, st := range list {
		if st.message || st.mentionsFiles {
			communities = append(communities, st.community)
			ids = append(ids, bytesOf(st.id))
		}
	}
	if len(ids) > 0 {
		sqlEraseAttachments(communities, ids).Queue(b)
	}
}
