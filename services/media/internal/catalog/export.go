package catalog

import (
	"context"
	"fmt"
	"io"
	"uuid"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/audit"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
)

// exportChunk is the maximum size of a chunk. In base64, it must fit the clients' limit on a response.
const exportChunk = 4 << 20

// sqlNextUpload returns user $2's newest upload before that of blob $3, if they have one. Unlike a list, it includes
// blocked blobs. If the user has deleted $3 meanwhile, the export starts again.
var sqlNextUpload = stmt.Query3[tenant.ID, nostr.PubKey, []byte, Blob](`
SELECT sha256 AS hash, `+blobColumns+`, uploaded_at FROM media.uploads u
CROSS JOIN LATERAL (
    SELECT `+blobColumns+` FROM media.blobs WHERE community_id = u.community_id AND sha256 = u.sha256 OFFSET 0) AS b
WHERE community_id = $1 AND pubkey = $2 AND uploaded_at > '-infinity'
    AND (uploaded_at, sha256) < (coalesce((SELECT uploaded_at FROM media.uploads`+whereUpload+`), 'infinity'), $3)
    AND NOT `+access.Vanished("$1", "$2", "u.signed_at")+`
ORDER BY uploaded_at DESC, sha256 DESC LIMIT 1`, stmt.Uses("uploads_pubkey"))

var sqlCommunityByUUID = stmt.Query1[uuid.UUID, tenant.ID](`
SELECT id FROM ingest.communities WHERE uuid = $1 AND deleting_at IS NULL`)

// Export implements api.ExportFiles. operator is zero for a call without a key. Export returns a chunk only after
// its audit record is committed.
func (c *Catalog) Export(
	ctx context.Context, operator nostr.PubKey, q api.FileExportQuery,
) (chunk api.FileExportChunk, err error) {
	id, err := uuid.Parse(q.CommunityID)
	if err != nil {
		return chunk, fault.New(fault.Invalid, "malformed community id")
	}
	community, err := sqlCommunityByUUID(id).One(ctx, c.DB)
	if err != nil {
		return chunk, notFound(err)
	}
	blobs, err := sqlNextUpload(community, q.PubKey, q.After[:]).All(ctx, c.DB)
	if err != nil || len(blobs) == 0 {
		return chunk, err
	}
	b := blobs[0]
	chunk.File = &api.ExportedFile{SHA256: b.Hash, Extension: b.Ext, Size: b.Size, UploadedAt: b.UploadedAt.Unix()}
	if chunk.Data, err = c.readChunk(ctx, b, min(q.Offset, b.Size)); err != nil {
		return chunk, fmt.Errorf("read file: %w", err)
	}
	record := &busv1.AuditRecord{
		Community: int64(community), Action: string(audit.UserExported), ObjectType: "pubkey", ObjectId: q.PubKey.String(),
		Details: map[string]string{"part": "files"},
	}
	if !operator.IsZero() {
		record.Actor = operator[:]
	}
	return chunk, c.inTx(ctx, func(tx pgx.Tx) error { return commitlog.AppendAudit(ctx, tx, record) })
}

func (c *Catalog) readChunk(ctx context.Context, b Blob, offset int64) ([]byte, error) {
	object, err := c.Objects.Open(ctx, b.ObjectKey)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	data := make([]byte, min(b.Size-offset, exportChunk))
	_, err = io.ReadFull(io.NewSectionReader(object, offset, int64(len(data))), data)
	return data, err
}
