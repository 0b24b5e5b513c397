package events

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// sqlIndexChannelTags adds the keys of the buzz-channel tags to up to $1 repository and project
// announcements that lack them. $2 is the tag's code. A body can be searched as text, because Pack
// changes only runs of 64 hex digits.
//
// The statement takes the community locks, because an update changes the event's ctid. A concurrent
// deletion that had already looked up the ctid would leave the event in place.
var sqlIndexChannelTags = stmt.Exec2[int, string](`
WITH missing AS MATERIALIZED (
    SELECT e.community_id, e.seq, found.keys FROM ingest.communities c CROSS JOIN (VALUES (30617),
        (30621)) AS wanted (kind)
    CROSS JOIN LATERAL (
        SELECT community_id, seq, tag_keys, body FROM ingest.events
        WHERE community_id = c.id AND kind = wanted.kind AND ord >= 0 OFFSET 0) AS e
    CROSS JOIN LATERAL (
        SELECT array_agg(DISTINCT ingest.index_key(c.id, $2, convert_to(tag[1], 'UTF8'))) AS keys
        FROM regexp_matches(encode(e.body, 'escape'), '\[\s*"buzz-channel"\s*,\s*"([\w-]{1,64})"', 'g') AS tag) AS found
    WHERE NOT found.keys && coalesce(e.tag_keys, '{}')
    LIMIT $1
), locked AS MATERIALIZED (
    SELECT community_id FROM commitlog.heads WHERE community_id = ANY (ARRAY(SELECT community_id FROM missing))
    ORDER BY community_id FOR NO KEY UPDATE
), updated AS (
    UPDATE ingest.events e SET tag_keys = e.tag_keys || m.keys FROM missing m
    WHERE e.ctid = (SELECT ctid FROM ingest.events WHERE community_id = m.community_id AND seq = m.seq)
        AND m.community_id = ANY (ARRAY(SELECT community_id FROM locked))
        AND NOT m.keys && coalesce(e.tag_keys, '{}')
    RETURNING m.keys, e.ord, e.community_id, e.seq, e.kind
)
INSERT INTO ingest.event_tags (key, ord, community_id, seq, kind)
SELECT unnest(keys), ord, community_id, seq, kind FROM updated`, stmt.Scans("communities"),
	stmt.Uses("events_kind"))

// IndexChannelTags lets #buzz-channel filters find up to limit announcements that version 0.1.0 stored,
// including those in its backups. It returns the number of tags that it indexed.
func (s *Store) IndexChannelTags(ctx context.Context, limit int) (int, error) {
	tag, err := sqlIndexChannelTags(limit, string(nostr.BuzzChannelCode)).Exec(ctx, s.Pool)
	if err != nil {
		return 0, fmt.Errorf("index channel tags: %w", err)
	}
	return int(tag.RowsAffected()), nil
}
