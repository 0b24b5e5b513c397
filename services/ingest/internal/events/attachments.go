package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

const (
	// The community's icon stays public, because no event shares it.
	// Indexes: attachments_pkey, channel_files_pkey, communities_pkey.
	sqlInsertAttachments = `
WITH q AS (
    SELECT * FROM unnest($1::bigint[], $2::bytea[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bytea[], $7::bigint[],
        $8::bigint[], $9::boolean[], $10::int[])
        AS q (community_id, sha256, event_id, edited_id, channel_id, pubkey, created_at, expires_at, confines, kind)
), confined AS (
    INSERT INTO ingest.channel_files (community_id, sha256)
    SELECT community_id, sha256 FROM q
    WHERE confines AND NOT EXISTS (SELECT FROM ingest.communities c
        WHERE c.id = q.community_id AND strpos(c.icon, encode(q.sha256, 'hex')) > 0 OFFSET 0)
    ON CONFLICT DO NOTHING
)
INSERT INTO ingest.attachments
    (community_id, sha256, event_id, edited_id, channel_id, pubkey, kind, created_at, expires_at)
SELECT community_id, sha256, event_id, edited_id, nullif(channel_id, 0), pubkey, kind, created_at, nullif(expires_at, 0)
FROM q`

	// Indexes: attachments_event, attachments_edited.
	sqlEraseAttachments = `
DELETE FROM ingest.attachments a
WHERE (a.event_id = ANY ($2::bytea[]) OR a.edited_id = ANY ($2::bytea[]))
    AND EXISTS (SELECT FROM unnest($1::bigint[], $2::bytea[]) AS q (community_id, id)
        WHERE q.community_id = a.community_id AND q.id IN (a.event_id, a.edited_id) OFFSET 0)`
)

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
		b.Queue(sqlInsertAttachments,
			communities, hashes, ids, edited, channels, pubkeys, created, expires, confines, kinds)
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
		b.Queue(sqlEraseAttachments, communities, ids)
	}
}
