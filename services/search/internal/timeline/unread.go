package timeline

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// Limits on the work of one summary.
const (
	// maxChannels is the number of joined channels that are counted. Those who added the user take turns,
	// so that one person's conversations cannot displace the other channels. An agent counts as its owner.
	maxChannels = "1000"
	// maxThreads is the number of followed threads that are counted: those whose last reply is unread, and
	// then the most recently active.
	maxThreads = "200"
	// maxScan is the number of messages that one scan of a timeline examines.
	maxScan = "10000"
	// maxRecent is the number of the user's own messages that are considered. They are taken from the
	// newest maxRecentScan events that the user wrote.
	maxRecent     = "500"
	maxRecentScan = "2000"
	// maxUnanswered is the length of api.UnreadSummary.Unanswered.
	maxUnanswered = "100"
)

var (
	maxCount  = strconv.Itoa(api.MaxUnreadCount)
	isMessage = `e.kind = ANY (` + kindArray() + `)`

	// notAttribution is false if e names the user only as the owner of its workflow.
	notAttribution = userKey(eventlog.AttributionTag) + ` <> ALL (e.tag_keys)`

	// notOthersCard is false if e is an approval request that does not name the user, who therefore cannot decide it.
	notOthersCard = `(e.kind <> 46010 OR ` + userKey('p') + ` = ANY (e.tag_keys))`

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
        SELECT coalesce(p.arrived_at, 0) AS arrived_at, coalesce(p.seq, 0) AS seq, p.rewound_at,
            coalesce(p.unfollowed_seq, 0) AS unfollowed_seq
        FROM (SELECT) AS always LEFT JOIN (
            SELECT * FROM ingest.read_positions p WHERE p.community_id = @community AND p.pubkey = ` + user + `
                AND p.channel_id = ` + channel + ` AND p.root_id = ` + root + ` OFFSET 0
        ) AS p ON true
    ) AS p`
}

// arrivals returns a query for the top-level messages of channel t that follow both its position and
// t.since, in arrival order.
//
// Index: events_arrival.
func arrivals(direction string) string {
	return `SELECT e.* FROM ingest.events e
        WHERE e.community_id = @community AND e.channel_id = t.channel_id AND ` + isMessage + ` AND NOT e.in_thread
            AND (` + arrival + `, e.seq) > (t.since, CASE WHEN t.since = t.arrived_at THEN t.seq ELSE 0 END)
        ORDER BY ` + arrival + ` ` + direction + `, e.seq ` + direction
}

// unreadIn returns a sample of the unread messages of each timeline t in a relation. The query newest
// gives the count. If that reaches its limit, the queries oldest look for the first message.
func unreadIn(relation, counts, newest string, oldest ...string) string {
	sample := func(events string) string {
		return `(SELECT ` + arrival + ` AS arrived_at, e.seq, e.id,
            coalesce(` + userKey('p') + ` = ANY (e.tag_keys) AND ` + notAttribution + `, false) AS mention
        FROM (` + events + ` LIMIT ` + maxScan + `) AS e
        WHERE ` + afterPosition + ` AND ` + counts + ` LIMIT ` + maxCount + `)`
	}
	var samples []string
	for _, events := range oldest {
		samples = append(samples, sample(events))
	}
	return `
    SELECT t.channel_id, t.root_id, u.arrived_at, u.seq, u.id, u.mention FROM ` + relation + ` t
    CROSS JOIN LATERAL (
        WITH newest AS MATERIALIZED ` + sample(newest) + `
        SELECT * FROM newest
        UNION ALL
        SELECT * FROM (SELECT * FROM (` + strings.Join(samples, " UNION ALL ") + `) AS s OFFSET 0) AS oldest
        WHERE (SELECT count(*) FROM newest) = ` + maxCount + `
    ) AS u`
}

// sqlUnread returns one row per timeline that has unread messages or is a followed thread, and one
// per unanswered message.
//
// A user's part of a channel begins when they joined, and that of a thread with their first message
// or mention in it. Imported messages are not in it. Marking a message unread lifts those limits, and
// so does following a thread. Unfollowing one discards the earlier messages and mentions as reasons.
//
// Index: channels_h_key, channel_members_pubkey, channels_pkey, event_tags_key, events_pkey, events_id,
// agents_pkey, events_author, replies_pkey, replies_newest, read_positions_rewound, and those of the scans.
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
            SELECT m.channel_id, m.added_at, coalesce(m.added_by, (SELECT ch.created_by FROM ingest.channels ch
                WHERE ch.community_id = @community AND ch.id = m.channel_id)) AS adder
            FROM ingest.channel_members m
            WHERE m.community_id = @community AND m.pubkey = ` + user + ` OFFSET 0
        ) AS m
        LEFT JOIN LATERAL (
            SELECT a.owner FROM ingest.agents a WHERE a.community_id = @community AND a.pubkey = m.adder OFFSET 0
        ) AS a ON true
        WHERE ` + access.ReaderAdmitted + ` AND ` + inScope("m.channel_id") + `
        ORDER BY row_number() OVER (PARTITION BY coalesce(a.owner, m.adder) ORDER BY m.added_at DESC), m.added_at DESC
        LIMIT ` + maxChannels + `
    ) AS m` + positionIn("m.channel_id", "''") + `
    CROSS JOIN LATERAL (SELECT coalesce(p.rewound_at > m.added_at, false) AS rewound) AS r
),
involved AS MATERIALIZED (
    SELECT e.channel_id, e.id, e.seq, ` + arrival + ` AS arrived_at, e.imported, e.in_thread, e.pubkey,
        ` + isMessage + ` AS is_message,
        coalesce((SELECT r.root_id FROM ingest.replies r WHERE r.community_id = @community AND r.id = e.id),
            e.id) AS root_id
    FROM (
        (` + mentions + `)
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
threads AS MATERIALIZED (
    SELECT f.*, latest.id AS latest_id, latest.created_at AS active_at FROM (
        SELECT channel_id, root_id, min(seq) AS first_seq, max(seq) AS last_seq, min(arrived_at) AS first_at FROM (
            SELECT channel_id, root_id, seq, arrived_at FROM involved WHERE is_message
            UNION ALL
            SELECT e.channel_id, e.root_id, NULL, NULL FROM (
                SELECT p.channel_id, p.root_id FROM ingest.read_positions p
                WHERE p.community_id = @community AND p.pubkey = ` + user + ` AND p.rewound_at IS NOT NULL
                ORDER BY p.rewound_at DESC LIMIT ` + maxRecent + `
            ) AS e
            WHERE e.root_id <> '' AND ` + access.ReaderAdmitted + ` AND ` + inScope("e.channel_id") + `
                AND ` + access.ReadableEvent + `
        ) AS f GROUP BY channel_id, root_id
    ) AS f
    LEFT JOIN LATERAL (
        SELECT r.id, r.created_at FROM ingest.replies r WHERE r.community_id = @community AND r.root_id = f.root_id
        ORDER BY r.created_at DESC, r.id LIMIT 1
    ) AS latest ON true
),
followed AS MATERIALIZED (
    SELECT f.channel_id, f.root_id, p.arrived_at, p.seq, f.first_seq, f.active_at, p.rewound_at IS NOT NULL AS rewound,
        greatest(p.arrived_at, CASE WHEN p.rewound_at IS NULL THEN f.first_at END) AS since
    FROM (SELECT * FROM threads WHERE latest_id IS NOT NULL OFFSET 0) AS f` +
	positionIn("f.channel_id", "f.root_id") + lookup("e.id = f.latest_id") + `
    WHERE p.rewound_at IS NOT NULL OR f.last_seq > p.unfollowed_seq
    ORDER BY e.seq > p.seq AND e.pubkey <> ` + user + ` DESC, f.active_at DESC LIMIT ` + maxThreads + `
),
unread (channel_id, root_id, arrived_at, seq, id, mention) AS (` +
	unreadIn("joined", sinceJoining, arrivals(descending), arrivals(ascending)) + `
    UNION ALL` +
	// Replies are indexed by created_at. The last scan is for a margin with more than maxScan of them.
	unreadIn("followed", `e.in_thread AND (t.rewound OR NOT e.imported AND e.seq >= t.first_seq) AND `+notOthersCard,
		scanThread("t.since - "+window, endOfTime, descending),
		scanThread("t.since - "+window, endOfTime, ascending), scanThread("t.since", endOfTime, ascending)) + `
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
    max(u.active_at), bool_or(u.unanswered)
FROM (
    SELECT channel_id, root_id, arrived_at, seq, id, bool_or(mention) AS mention, NULL::bigint AS active_at,
        false AS unanswered
    FROM unread GROUP BY 1, 2, 3, 4, 5
    UNION ALL
    SELECT channel_id, root_id, NULL, NULL, NULL, false, active_at, false FROM followed
    UNION ALL
    (SELECT channel_id, root_id, NULL, NULL, NULL, false, NULL, true FROM threads
        WHERE latest_id IS NULL AND last_seq IS NOT NULL ORDER BY last_seq DESC LIMIT ` + maxUnanswered + `)
) AS u
GROUP BY u.channel_id, u.root_id
ORDER BY coalesce(max(u.arrived_at), max(u.active_at)) DESC, max(u.seq) DESC, u.root_id`)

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
		var activeAt *int64 // nil unless the row is a followed thread
		var unanswered bool
		err := rows.Scan(
			&t.Channel, &t.Thread, &t.Count, &t.Mentions, &t.First, &t.Last, &t.MentionIds, &activeAt, &unanswered)
		if err != nil {
			return nil, fmt.Errorf("count unread messages: %w", err)
		}
		slices.Reverse(t.GetMentionIds())
		if t.GetCount() > 0 {
			summary.Timelines = append(summary.Timelines, t)
		}
		if activeAt != nil {
			summary.Following = append(summary.Following, t.GetThread())
		}
		if unanswered {
			summary.Unanswered = append(summary.Unanswered, t.GetThread())
		}
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("count unread messages: %w", err)
	}
	return summary, nil
}
