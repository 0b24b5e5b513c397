package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/postgres/stmt"
)

// Unlisted is a membership that the channel's stored member list (kind 39002) omits.
type Unlisted struct {
	Channel string
	Member  nostr.PubKey
	// Type, Labels and Creator are the channel's identity tags (NIP-CL).
	Type    string
	Labels  []string
	Creator nostr.PubKey
	// Signer has signed the channel's state.
	Signer nostr.PubKey
}

// stateOf returns the FROM and WHERE clauses of the state event e of channel ch that has the given kind.
func stateOf(kind string) string {
	return `FROM ingest.events e WHERE e.community_id = @community AND e.channel_id = ch.id
    AND nullif(e.kind, 9) = ` + kind
}

// A list omits the members beyond its end, and those who joined while its next version is due.
var sqlUnlisted = stmt.Query[struct{ access.Reader }, Unlisted](access.ReaderCTE+`
SELECT ch.h AS channel, ch.member, ch.type, ch.labels, ch.creator, state.pubkey AS signer FROM (
    SELECT ch.id, ch.h, ch.type, ch.labels, coalesce(ch.source_creator, ch.created_by) AS creator,
        m.pubkey AS member
    FROM (SELECT unnest(keys) AS key FROM reader) AS own
    CROSS JOIN LATERAL (
        SELECT * FROM ingest.channel_members m WHERE m.community_id = @community AND m.pubkey = own.key OFFSET 0
    ) AS m
    CROSS JOIN ingest.channels_by_id(@community, m.channel_id) AS ch
    WHERE ingest.list_position(m.role, m.added_at, m.pubkey) > ch.last_listed
        OR ch.members_due_at IS NOT NULL AND NOT EXISTS (SELECT `+stateOf("39002")+`
            AND ingest.index_key(@community, 'p', ingest.tag_key(m.pubkey)) = ANY (e.tag_keys) OFFSET 0)
    OFFSET 0
) AS ch
CROSS JOIN LATERAL (SELECT e.pubkey `+stateOf("39000")+` ORDER BY e.ord DESC LIMIT 1) AS state
ORDER BY ch.id`, stmt.Uses("channel_members_pubkey", "events_channel_kind"))

// Unlisted returns the memberships of r's keys that no stored list shows. It ignores keys without access to the
// community.
func (s *Store) Unlisted(ctx context.Context, r access.Reader) (list []Unlisted, err error) {
	err = s.Read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		list, err = sqlUnlisted(struct{ access.Reader }{r}).All(ctx, conn)
		return err
	})
	return list, err
}
