package authstate

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/tenant"
	"github.com/apiary-relay/apiary/services/ingest/internal/policy"
)

// Both statements use primary keys only.
const (
	sqlAnyAttachments = `
SELECT q.n FROM unnest($1::bigint[]) WITH ORDINALITY AS q (id, n)
WHERE EXISTS (SELECT FROM media.communities c WHERE c.id = q.id AND c.attachments = 'any' OFFSET 0)`

	sqlBlobs = `
SELECT q.n, b.type, b.ext, b.size, b.duration, b.blurhash <> ''
FROM unnest($1::bigint[], $2::bytea[]) WITH ORDINALITY AS q (community_id, sha256, n),
LATERAL (SELECT * FROM media.live_blobs b WHERE b.community_id = q.community_id AND b.sha256 = q.sha256 OFFSET 0) b`
)

func (q *query) addAttachments(c *policy.Candidate) {
	for _, a := range c.Attachments {
		q.hasAttachments = true
		for _, link := range a.Links {
			q.blobs.add(policy.BlobKey{Community: c.Community, Hash: link.Hash})
			for _, host := range tenant.Candidates(link.Host) {
				q.hosts.add(host)
			}
		}
	}
}

func (q *query) queueAttachments(b *pgx.Batch, st *policy.State) {
	if !q.hasAttachments {
		return
	}
	st.AnyAttachments = map[int64]bool{}
	st.Blobs = map[policy.BlobKey]policy.Blob{}
	b.Queue(sqlAnyAttachments, q.communities.list).
		Query(forEachOrdinal(func(n int) { st.AnyAttachments[q.communities.list[n]] = true }))

	communities := make([]int64, len(q.blobs.list))
	hashes := make([][]byte, len(q.blobs.list))
	for i, key := range q.blobs.list {
		communities[i] = key.Community
		hashes[i] = key.Hash[:]
	}
	b.Queue(sqlBlobs, communities, hashes).Query(func(rows pgx.Rows) error {
		var n int64
		var blob policy.Blob
		columns := []any{&n, &blob.Type, &blob.Ext, &blob.Size, &blob.Duration, &blob.HasThumbnail}
		_, err := pgx.ForEachRow(rows, columns, func() error {
			st.Blobs[q.blobs.list[n-1]] = blob
			return nil
		})
		return err
	})
}
