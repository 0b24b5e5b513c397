package access

import (
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// anonymousKey is the zero key as a SQL expression.
const anonymousKey = `decode(repeat('00', 32), 'hex')`

// SQL fragments for event queries. Callers replace the @name parameters with $n placeholders. The
// fragments never contain client input.
const (
	// ReaderCTE defines the reader relation used by the other fragments. It has one row, or none if
	// the community is missing or archived. Parameters: @community, @keys. Columns:
	//
	//   - keys: the reader's keys that have access to the community.
	//   - admitted: keys is not empty, the reader is anonymous in a public community, or @keys is
	//     empty in an open one.
	//   - is_moderator: one of keys is an owner or admin.
	//   - has_vanished: the community has at least one vanish request.
	//
	// Index: communities_pkey, community_members_pkey, agents_pkey, banned_pubkeys_pkey,
	// vanished_pkey.
	ReaderCTE = `WITH reader AS MATERIALIZED (
    SELECT k.keys,
        cardinality(k.keys) > 0 OR (c.access = 'open' AND cardinality(@keys::bytea[]) = 0)
            OR (c.access = 'public' AND ` + anonymousKey + ` = ANY (@keys::bytea[])) AS admitted,
        EXISTS (SELECT FROM unnest(k.keys) AS q (key)
            WHERE EXISTS (SELECT FROM ingest.community_members m
                WHERE m.community_id = c.id AND m.pubkey = q.key
                    AND m.role IN ('owner', 'admin') OFFSET 0) OFFSET 0) AS is_moderator,
        EXISTS (SELECT FROM ingest.vanished v WHERE v.community_id = c.id OFFSET 0) AS has_vanished
    FROM ingest.communities c
    CROSS JOIN LATERAL (
        SELECT ARRAY(SELECT q.key FROM unnest(@keys::bytea[]) AS q (key)
            WHERE q.key <> ` + anonymousKey + ` AND NOT EXISTS (SELECT FROM ingest.effective_bans b
                WHERE b.community_id = c.id AND b.pubkey = q.key OFFSET 0)
                AND (c.access <> 'closed' OR EXISTS (
                    SELECT FROM ingest.effective_members m
                    WHERE m.community_id = c.id AND m.pubkey = q.key OFFSET 0))) OFFSET 0
    ) AS k (keys)
    WHERE c.id = @community AND c.archived_at IS NULL)`

	// Admitted is true if the reader has access to the community.
	Admitted = `(SELECT admitted FROM reader)`

	// ReadableChannel is true if the reader can read ch, a row of ingest.channels.
	//
	// Index: channel_members_pkey.
	ReadableChannel = `(ch.visibility = 'open' OR EXISTS (
        SELECT FROM ingest.channel_members m
        WHERE m.community_id = @community AND m.channel_id = ch.id
            AND m.pubkey = ANY ((SELECT keys FROM reader)::bytea[]) OFFSET 0))`

	// ReadableEvent is true if event e has no channel or is in a readable one.
	//
	// Index: channels_pkey.
	ReadableEvent = `(e.channel_id IS NULL OR EXISTS (
        SELECT FROM ingest.channels ch
        WHERE ch.community_id = @community AND ch.id = e.channel_id AND ` + ReadableChannel + ` OFFSET 0))`

	// ReadableInChannels is true if event e is in a readable channel whose ID is in @channels.
	//
	// Index: channels_pkey.
	ReadableInChannels = `EXISTS (
        SELECT FROM ingest.channels ch
        WHERE ch.community_id = @community AND ch.id = e.channel_id AND ch.h = ANY (@channels::text[])
            AND ` + ReadableChannel + ` OFFSET 0)`

	// NotVanished is true unless a NIP-62 vanish request from its author covers event e.
	//
	// Index: vanished_pkey.
	NotVanished = `(NOT (SELECT has_vanished FROM reader) OR NOT EXISTS (
        SELECT FROM ingest.vanished v
        WHERE v.community_id = @community AND v.pubkey = e.pubkey AND v.until >= e.created_at OFFSET 0))`
)

// InAudience is true if the reader is in event e's audience. It is the SQL equivalent of
// kind.AudienceOf. Rules that the indexed tags cannot express use the synthetic tag from kind.Mark.
// A gift wrap is also hidden from a recipient who later asked to vanish.
//
// Index: event_tags_value, vanished_pkey.
var InAudience = `(e.kind <> ALL (` + kindArray(kind.Parties, kind.Author, kind.Shared, kind.Owner, kind.Moderators) +
	`)
        OR (e.kind <> ALL (` + kindArray(kind.Owner) + `) AND e.pubkey = ANY ((SELECT keys FROM reader)::bytea[]))
        OR (e.kind = ANY (` + kindArray(kind.Moderators) + `) AND (SELECT is_moderator FROM reader))
        OR (e.kind = ANY (` + kindArray(kind.Shared) + `)
            AND ingest.has_tag(@community, e.created_at, e.id, '` + kind.MarkName + `', '` + kind.MarkPublic + `'))
        OR (e.kind = ANY (` + kindArray(kind.Parties, kind.Owner) + `) AND EXISTS (
            SELECT FROM unnest((SELECT keys FROM reader)::bytea[]) AS q (key)
            WHERE ingest.has_tag(@community, e.created_at, e.id,
                    CASE WHEN e.kind = ANY (` + kindArray(kind.Owner) + `) THEN '` + kind.MarkName + `' ELSE 'p' END,
                    ingest.tag_key(q.key))
                AND (e.kind <> 1059 OR NOT EXISTS (
                    SELECT FROM ingest.vanished v
                    WHERE v.community_id = @community AND v.pubkey = q.key
                        AND v.until >= e.created_at OFFSET 0)) OFFSET 0)))`

// kindArray returns a SQL array literal of the kinds that have one of the given reader rules.
func kindArray(readers ...kind.Readers) string {
	var list []string
	for _, k := range kind.List(func(r kind.Rules) bool { return slices.Contains(readers, r.Readers) }) {
		list = append(list, strconv.Itoa(int(k)))
	}
	return "'{" + strings.Join(list, ",") + "}'::int[]"
}
