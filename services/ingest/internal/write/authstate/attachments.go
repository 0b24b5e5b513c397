package authstate

import (
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

var sqlAnyAttachments = stmt.Query1[[]tenant.ID, int](`
SELECT q.n FROM unnest($1::bigint[]) WITH ORDINALITY AS q (id, n)
WHERE EXISTS (SELECT FROM ingest.communities_by_id(q.id) AS c WHERE c.attachments = 'any')`)

type editedMessagesRow struct {
	N    int64
	Body commitlog.JSON
}

var sqlEditedMessages = stmt.Query2[[]tenant.ID, [][]byte, editedMessagesRow](`
SELECT q.n, e.body FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, id, n)
CROSS JOIN ingest.events_by_id(q.community_id, q.id) AS e`)

type blobsArgs struct {
	Communities []tenant.ID
	Hashes      [][]byte
	Readers     [][]byte
	Attached    []bool
}

type blobRow struct {
	policy.Blob
	N int
}

// reader is NULL for an anonymous reader.
var sqlBlobs = stmt.Query[blobsArgs, blobRow](`
SELECT q.n, b.type, b.size, b.duration, b.blurhash <> '' AS has_thumbnail,
    `+access.UploadedFile("q.community_id", "q.sha256", "q.reader")+` AS uploaded,
    q.attached AND `+access.ReadsFile("q.community_id", "q.sha256", "q.reader")+` AS readable
FROM unnest(@communities::bigint[], @hashes::bytea[], @readers::bytea[], @attached::boolean[])
    WITH ORDINALITY AS q (community_id, sha256, reader, attached, n),
LATERAL (SELECT * FROM media.live_blobs b WHERE b.community_id = q.community_id AND b.sha256 = q.sha256 OFFSET 0) b`,
	stmt.Uses("uploads_pkey"))

func (q *query) addAttachments(ve *policy.ValidatedEvent) {
	for _, a := range ve.Attachments {
		q.hasAttachments = true
		for _, link := range a.Links {
			for _, host := range tenant.Candidates(link.Host) {
				q.hosts.add(host)
			}
		}
	}
}

func (q *query) queueAttachments(b *pgx.Batch, st *policy.State) {
	q.queueBlobs(b, st)
	if !q.hasAttachments {
		return
	}
	st.AnyAttachments = map[tenant.ID]bool{}
	sqlAnyAttachments(q.communities.list).
		QueueEach(b, forEachOrdinal(func(n int) { st.AnyAttachments[q.communities.list[n]] = true }))
	q.queueEditedAttachments(b, st)
}

// queueBlobs loads the stored files that the events mention, and the authors' access to them.
func (q *query) queueBlobs(b *pgx.Batch, st *policy.State) {
	var keys []policy.BlobKey
	var communities []tenant.ID
	var hashes, readers [][]byte
	var attached []bool
	for _, c := range q.all {
		for hash, mention := range c.Files {
			var reader []byte
			if key, ok := c.FileReader(); ok {
				reader = key[:]
			}
			keys = append(keys, policy.BlobKey{Event: c.Key(), Hash: hash})
			communities = append(communities, c.Community)
			hashes = append(hashes, hash[:])
			readers = append(readers, reader)
			attached = append(attached, mention == policy.Attached)
		}
	}
	if len(keys) == 0 {
		return
	}
	st.Blobs = map[policy.BlobKey]policy.Blob{}
	sqlBlobs(blobsArgs{
		Communities: communities, Hashes: hashes, Readers: readers, Attached: attached,
	}).QueueEach(b, func(row blobRow) error {
		st.Blobs[keys[row.N-1]] = row.Blob
		return nil
	})
}

// queueEditedAttachments loads the imeta tags of the messages that edits with attachments refer to.
func (q *query) queueEditedAttachments(b *pgx.Batch, st *policy.State) {
	var edits []*policy.ValidatedEvent
	var communities []tenant.ID
	var ids [][]byte
	for _, c := range q.all {
		if c.Event.Kind == nostr.KindMessageEdit && c.Import == nil && len(c.Attachments) > 0 {
			edits = append(edits, c)
			communities = append(communities, c.Community)
			ids = append(ids, c.Reference[:])
		}
	}
	if len(edits) == 0 {
		return
	}
	st.EditedAttachments = map[policy.EventKey][]nostr.Tag{}
	sqlEditedMessages(communities, ids).QueueEach(b, func(row editedMessagesRow) error {
		message, err := wire.DecodeEvent(row.Body, wire.Limits{})
		if err != nil {
			return fmt.Errorf("decode edited message: %w", err)
		}
		st.EditedAttachments[edits[row.N-1].Key()] = slices.Collect(message.Tags.All("imeta"))
		return nil
	})
}
