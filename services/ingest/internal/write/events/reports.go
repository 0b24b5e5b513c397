package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// maxReportTargets is the number of a report's e tags that count, and separately of its x tags.
const maxReportTargets = 32

type reportedArgs struct {
	access.Reader
	Reporter    nostr.PubKey
	IDs, Hashes [][]byte
}

var sqlInsertReported = stmt.Exec[reportedArgs](access.ReaderCTE+`
INSERT INTO ingest.reported (community_id, target, is_file)
SELECT @community, q.id, false FROM unnest(@ids::bytea[]) AS q (id)
CROSS JOIN ingest.events_by_id(@community, q.id) AS e
WHERE `+access.VisibleEvent+`
UNION ALL
SELECT @community, q.hash, true FROM unnest(@hashes::bytea[]) AS q (hash)
WHERE `+access.ReaderAdmitted+` AND `+access.LiveFile("@community", "q.hash")+`
    AND `+access.ReadsFile("@community", "q.hash", "@reporter")+`
ON CONFLICT DO NOTHING`, stmt.Uses("uploads_pkey"))

// queueReported lets moderators act on those targets of a report (NIP-56) that its author can read. Access is
// checked now, so that removing the author from a channel does not void the report.
func (t *transaction) queueReported(b *pgx.Batch, e *entry) {
	targets := func(name string) (list [][]byte) {
		for tag := range e.Event.Tags.All(name) {
			if id, err := nostr.ParseID(tag.Value()); err == nil && len(list) < maxReportTargets {
				list = append(list, id[:])
			}
		}
		return list
	}
	sqlInsertReported(reportedArgs{
		Reader:   access.Reader{Community: e.Community, Keys: []nostr.PubKey{e.Event.PubKey}, Now: t.begunAt / 1e6},
		Reporter: e.Event.PubKey, IDs: targets("e"), Hashes: targets("x"),
	}).Queue(b)
}
