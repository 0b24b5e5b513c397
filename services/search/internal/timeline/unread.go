package timeline

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Limits on the work of one summary.
const (
	// maxChannels is the number of joined channels that are counted, most recently joined first.
	maxChannels = "1000"
	// maxThreads is the number of followed threads that are counted, most recently active first.
	maxThreads = "200"
	// maxScan is the number of events that one scan of a timeline examines.
	maxScan = "1000"
	// maxRecent is the number of mentions, and of the user's own messages, that are considered. They
	// are taken from the newest maxRecentScan events that name the user or that the user wrote. Hidden
	// events can fill that scan, so the samples of unreadIn report mentions too.
	maxRecent     = "500"
	maxRecentScan = "2000"
	// maxGroups is the number of the user's groups whose mentions are considered, most recently joined
	// first. Each contributes its newest maxGroupScan.
	maxGroups    = "100"
	maxGroupScan = "200"
)

var (
	maxCount  = strconv.Itoa(api.MaxUnreadCount)
	isMessage = `e.kind = ANY (` + kindArray() + `)`

	// notAttribution is false if e names the user only as the owner of its workflow.
	notAttribution = userKey(eventlog.AttributionTag) + ` <> ALL (e.tag_keys)`

	// afterPosition is true if e is another user's message that follows the position of t.
	afterPosition = isMessage + ` AND e.pubkey <> ` + user + ` AND (` + arrival + `, e.seq) > (t.arrived_at, t.seq)
            AND ` + visible
)

// user is the reader's key.
const user = `($2::bytea[])[1]`

// userKey returns the index key of a tag that names the user.
func userKey(name rune) string {
	return `(SELECT ingest.index_key(@community, '` + string(name) + `', ingest.tag_key(` + user + `)))`
}

// inScope is true if the summary covers a channel. $4 lists h values, or is NULL for all.
func inScope(channel string) string {
	return `($4::text[] IS NULL OR ` + channel + ` = ANY ((SELECT ids FROM scope)::bigint[]))`
}

// positionIn joins the user's position in a timeline as p. Without a row, it precedes every event.
//
// Index: read_positions_pkey.
func positionIn(channel, root string) string {
	return `
    CROSS JOIN LATERAL (
        SELECT coalesce(p.arrived_at, 0) AS arrived_at, coalesce(p.seq, 0) AS seq, p.rewound_at
        FROM (SELECT) AS always LEFT JOIN (
            SELECT * FROM ingest.read_positions p WHERE p.community_id = @community AND p.pubkey = ` + user + `
                AND p.channel_id = ` + channel + ` AND p.root_id = ` + root + ` OFFSET 0
        ) AS p ON true
    ) AS p`
}

// unreadIn returns a sample of the unread messages of each timeline t in a relation. Messages count
// if they are in the user's part of the timeline, which begins at t.since.
//
// The newest ones give the count. If that reaches its limit, two more scans look for the first
// one. The last is needed only if the margin before t.since has more events than one scan examines.
func unreadIn(relation string, source scan, counts string) string {
	sample := func(low, direction, limit string) string {
		return `SELECT ` + arrival + ` AS arrived_at, e.seq, e.id,
            coalesce(` + userKey('p') + ` = ANY (e.tag_keys) AND ` + notAttribution + `, false) AS mention
        FROM (` + source(low, endOfTime, direction) + ` LIMIT ` + maxScan + `) AS e
        WHERE ` + afterPosition + ` AND ` + counts + ` LIMIT ` + limit
	}
	return `
    SELECT t.channel_id, t.root_id, u.arrived_at, u.seq, u.id, u.mention FROM ` + relation + ` t
    CROSS JOIN LATERAL (
        WITH newest AS MATERIALIZED (` + sample("t.since - "+window, descending, maxCount) + `)
        SELECT * FROM newest
        UNION ALL
        SELECT * FROM ((` + sample("t.since - "+window, ascending, maxCount) + `)
            UNION ALL (` + sample("t.since", ascending, "10") + `) OFFSET 0) AS oldest
        WHERE (SELECT count(*) FROM newest) = ` + maxCount + `
    ) AS u`
}

// sqlUnread returns one row per timeline that has unread messages or is a followed thread.
//
// A user's part of a channel begins when they joined, and that of a thread with their first message
// or mention in it. Imported messages are not in it. Marking a message unread lifts those limits.
//
// Index: channels_h_key, channel_members_pubkey, channels_pkey, event_tags_key, events_pkey,
// events_author, replies_pkey, replies_newest, read_positions_rewound, group_members_pubkey, and those
// of the scans.
var sqlUnread = statement(`,
scope AS MATERIALIZED (
    SELECT ARRAY(SELECT ch.id FROM unnest($4::text[]) AS q (h) CROSS JOIN LATERAL (
        SELECT ch.id FROM ingest.channels ch WHERE ch.community_id = @community AND ch.h = q.h OFFSET 0) AS ch) AS ids
),
joined AS MATERIALIZED (
    SELECT m.channel_id, ''::bytea AS root_id, p.arrived_at, p.seq, m.added_at, r.rewound,
        greatest(p.arrived_at, CASE WHEN NOT r.rewound THEN floor(date_part('epoch', m.added_at))::bigint END) AS since
    FROM (
        SELECT m.channel_id, m.added_at FROM (
            SELECT * FROM ingest.channel_members m
            WHERE m.community_id = @community AND m.pubkey = ` + user + ` OFFSET 0
        ) AS m
        WHERE ` + access.ReaderAdmitted + ` AND ` + inScope("m.channel_id") + `
        ORDER BY m.added_at DESC LIMIT ` + maxChannels + `
    ) AS m` + positionIn("m.channel_id", "''") + `
    CROSS JOIN LATERAL (SELECT coalesce(p.rewound_at > m.added_at, false) AS rewound) AS r
),
involved AS MATERIALIZED (
    SELECT e.channel_id, e.id, e.seq, ` + arrival + ` AS arrived_at, e.imported, e.in_thread, e.pubkey,
        coalesce((SELECT r.root_id FROM ingest.replies r WHERE r.community_id = @community AND r.id = e.id),
            e.id) AS root_id
    FROM (
        (SELECT e.* FROM (
            SELECT e.seq FROM (
                SELECT k.community_id, k.seq, k.kind FROM ingest.event_tags k
                WHERE k.key = ` + userKey('p') + `
                ORDER BY k.ord DESC LIMIT ` + maxRecentScan + `
            ) AS e WHERE e.community_id = @community AND ` + isMessage + ` OFFSET 0
        ) AS k` + lookup("e.seq = k.seq") + `
        WHERE ` + notAttribution + ` AND e.channel_id IS NOT NULL AND ` + access.ReadableEvent + `
        LIMIT ` + maxRecent + `)
        UNION ALL
        (SELECT e.* FROM (
            SELECT e.seq FROM (
                SELECT ingest.index_key(@community, '` + api.GroupTag + `', convert_to(g.handle, 'UTF8')) AS key,
                    floor(date_part('epoch', g.added_at))::bigint AS since
                FROM ingest.group_members g WHERE g.pubkey = ` + user + ` AND g.community_id = @community
                ORDER BY g.added_at DESC LIMIT ` + maxGroups + `
            ) AS g
            CROSS JOIN LATERAL (
                SELECT k.community_id, k.seq, k.kind, k.ord FROM ingest.event_tags k
                WHERE k.key = g.key AND k.ord >= ` + firstOrd("g.since") + `
                ORDER BY k.ord DESC LIMIT ` + maxGroupScan + `
            ) AS e WHERE e.community_id = @community AND ` + isMessage + ` ORDER BY e.ord DESC LIMIT ` + maxRecent + `
        ) AS k` + lookup("e.seq = k.seq") + `)
        UNION ALL
        (SELECT e.* FROM (
            SELECT * FROM ingest.events e
            WHERE e.community_id = @community AND e.author_key = (SELECT ingest.author_key(` + user + `))
            ORDER BY e.ord DESC LIMIT ` + maxRecentScan + `
        ) AS e WHERE e.pubkey = ` + user + ` AND ` + isMessage + ` LIMIT ` + maxRecent + `)
        OFFSET 0
    ) AS e
    WHERE ` + access.ReaderAdmitted + ` AND e.channel_id IS NOT NULL AND ` + inScope("e.channel_id") + `
        AND ` + access.ReadableEvent + ` AND ` + visible + `
),
followed AS MATERIALIZED (
    SELECT f.channel_id, f.root_id, p.arrived_at, p.seq, f.first_seq, p.rewound_at IS NOT NULL AS rewound,
        greatest(p.arrived_at, CASE WHEN p.rewound_at IS NULL THEN f.first_at END) AS since
    FROM (
        SELECT f.* FROM (
            SELECT channel_id, root_id, min(seq) AS first_seq, min(arrived_at) AS first_at FROM (
                SELECT channel_id, root_id, seq, arrived_at FROM involved
                UNION ALL
                SELECT e.channel_id, e.root_id, NULL, NULL FROM (
                    SELECT p.channel_id, p.root_id FROM ingest.read_positions p
                    WHERE p.community_id = @community AND p.pubkey = ` + user + ` AND p.rewound_at IS NOT NULL
                    ORDER BY p.rewound_at DESC LIMIT ` + maxRecent + `
                ) AS e
                WHERE ` + access.ReaderAdmitted + ` AND ` + inScope("e.channel_id") + ` AND ` + access.ReadableEvent + `
            ) AS f GROUP BY channel_id, root_id
        ) AS f
        CROSS JOIN LATERAL (
            SELECT r.created_at FROM ingest.replies r WHERE r.community_id = @community AND r.root_id = f.root_id
            ORDER BY r.created_at DESC, r.id LIMIT 1
        ) AS latest
        ORDER BY latest.created_at DESC LIMIT ` + maxThreads + `
    ) AS f` + positionIn("f.channel_id", "f.root_id") + `
),
unread (channel_id, root_id, arrived_at, seq, id, mention) AS (` +
	unreadIn("joined", scanChannel, sinceJoining) + `
    UNION ALL` +
	unreadIn("followed", scanThread, `e.in_thread AND (t.rewound OR NOT e.imported AND e.seq >= t.first_seq)`) + `
    UNION ALL
    SELECT e.channel_id, t.root_id, e.arrived_at, e.seq, e.id, true FROM involved e
    CROSS JOIN LATERAL (SELECT CASE WHEN e.in_thread THEN e.root_id ELSE '' END AS root_id) AS t` +
	positionIn("e.channel_id", "t.root_id") + `
    WHERE e.pubkey <> ` + user + ` AND (e.arrived_at, e.seq) > (p.arrived_at, p.seq)
        AND (NOT e.imported OR p.rewound_at IS NOT NULL)
    UNION ALL
    SELECT t.channel_id, t.root_id, ` + arrival + `, e.seq, e.id, true FROM joined t
    CROSS JOIN LATERAL (
        SELECT ingest.index_key(@community, '` + string(eventlog.EveryoneTag) + `', int8send(t.channel_id))
        OFFSET 0
    ) AS everyone (key)
    CROSS JOIN LATERAL (
        SELECT k.seq FROM ingest.event_tags k
        WHERE k.key = everyone.key AND k.ord >= ` + firstOrd("t.since - "+window) + `
        ORDER BY k.ord DESC LIMIT ` + maxCount + `
    ) AS k` + lookup("e.seq = k.seq") + `
    WHERE e.channel_id = t.channel_id AND ` + afterPosition + ` AND ` + sinceJoining + `
)
SELECT (SELECT ch.h FROM ingest.channels ch WHERE ch.community_id = @community AND ch.id = u.channel_id), u.root_id,
    least(count(u.id), ` + maxCount + `), least(count(*) FILTER (WHERE u.mention), ` + maxCount + `),
    (array_agg(u.id ORDER BY u.arrived_at, u.seq))[1],
    (array_agg(u.id ORDER BY u.arrived_at DESC NULLS LAST, u.seq DESC))[1],
    (array_agg(u.id ORDER BY u.arrived_at DESC, u.seq DESC) FILTER (WHERE u.mention))[:` +
	strconv.Itoa(api.MaxMentionIDs) + `],
    bool_or(u.id IS NULL)
FROM (
    SELECT channel_id, root_id, arrived_at, seq, id, bool_or(mention) AS mention FROM unread GROUP BY 1, 2, 3, 4, 5
    UNION ALL
    SELECT channel_id, root_id, NULL, NULL, NULL, false FROM followed
) AS u
GROUP BY u.channel_id, u.root_id
ORDER BY max(u.arrived_at) DESC, max(u.seq) DESC, u.root_id`)

// sinceJoining is true if e is in the user's part of channel t.
const sinceJoining = `(t.rewound OR NOT e.imported AND e.committed_at >= t.added_at)`

// Unread summarizes what r, which has one key, has not read. channels, unless nil, limits the result
// to those h values.
func Unread(
	ctx context.Context, conn *pgx.Conn, r access.Reader, channels []string,
) (*searchv1.CountUnreadResponse, error) {
	rows, err := conn.Query(ctx, sqlUnread, arguments(r, channels)...)
	if err != nil {
		return nil, fmt.Errorf("count unread messages: %w", err)
	}
	defer rows.Close()
	summary := &searchv1.CountUnreadResponse{}
	for rows.Next() {
		t := &searchv1.UnreadTimeline{}
		var followed bool
		err := rows.Scan(&t.Channel, &t.Thread, &t.Count, &t.Mentions, &t.First, &t.Last, &t.MentionIds, &followed)
		if err != nil {
			return nil, fmt.Errorf("count unread messages: %w", err)
		}
		slices.Reverse(t.GetMentionIds())
		if t.GetCount() > 0 {
			summary.Timelines = append(summary.Timelines, t)
		}
		if followed {
			summary.Following = append(summary.Following, t.GetThread())
		}
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("count unread messages: %w", err)
	}
	return summary, nil
}
