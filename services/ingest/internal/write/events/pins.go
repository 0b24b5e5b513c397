package events

import (
	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// sqlMarkPinsDue finds the pin lists that name events $2, and makes package channel sign their channels' state again.
var sqlMarkPinsDue = stmt.Exec2[tenant.ID, [][]byte](`
UPDATE ingest.channels SET snapshot_due = true WHERE community_id = $1 AND id = ANY (ARRAY(
    SELECT (SELECT e.channel_id FROM ingest.events e WHERE e.community_id = $1 AND e.seq = list.seq)
    FROM unnest($2::bytea[]) AS q (id) CROSS JOIN LATERAL (
        SELECT t.seq FROM ingest.event_tags t
        WHERE t.key = ingest.index_key($1, 'e', ingest.tag_key(q.id)) AND t.community_id = $1 AND t.kind = 39005
        OFFSET 0) AS list)) AND num_nulls(deleted_at) = 1`, stmt.Uses("event_tags_key"))

// queuePinsDue must be called for the events of one community that someone deletes or hides.
func queuePinsDue(b *pgx.Batch, deleted ...storedEvent) {
	var ids [][]byte
	for _, st := range deleted {
		if st.channel != "" && st.reaction == nil {
			ids = append(ids, bytesOf(st.id))
		}
	}
	if len(ids) > 0 {
		sqlMarkPinsDue(deleted[0].community, ids).Queue(b)
	}
}
