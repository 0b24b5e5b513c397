package timeline

import (
	"strconv"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/eventlog"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Limits on the search for mentions. Each applies to the user, and to each of their groups.
const (
	// maxGroups is the number of the user's groups whose mentions are considered, most recently joined
	// first.
	maxGroups = "100"
	// A tag's own key finds mentions of any age. Anyone can fill its scan with other events, even hidden
	// ones. The newest quarter of the limit is kept.
	maxUserScan  = "2000"
	maxGroupScan = "200"
	// The keys of single channels find the mentions of the last 30 days, whatever happens elsewhere.
	maxMentionChannels = "10000"
	maxChannelMentions = "100"
	mentionSeconds     = "2592000"
	// maxMentions limits the total.
	maxMentions = "5000"
)

var channelMask = strconv.Itoa(eventlog.ChannelMask)

// mentionKeys joins c.key, each key in use in the range of n.key (see eventlog.ChannelMask). It takes one
// step through the index per key.
var mentionKeys = `
        CROSS JOIN LATERAL (
            WITH RECURSIVE step (key) AS (
                SELECT (n.key & ~` + channelMask + `::bigint) - 1
                UNION ALL
                SELECT (SELECT k.key FROM ingest.event_tags k
                    WHERE k.key > step.key AND k.key <= (n.key | ` + channelMask + `) ORDER BY k.key LIMIT 1)
                FROM step WHERE step.key IS NOT NULL
            )
            SELECT key FROM step OFFSET 1 LIMIT ` + maxMentionChannels + `
        ) AS c`

// mentions selects the messages that name the user or one of their groups, and the edits that name the
// user. The caller must check access. The newest event of a channel's key tells whether to skip that
// channel.
//
// Index: group_members_pubkey, event_tags_key, events_pkey.
var mentions = `SELECT e.* FROM (SELECT DISTINCT * FROM (
        SELECT n.key, n.personal, k.seq FROM (
            SELECT ` + userKey('p') + ` AS key, 0 AS since, true AS personal, ` + maxUserScan + ` AS scan
            UNION ALL
            (SELECT ingest.index_key(@community, '` + api.GroupTag + `', convert_to(g.handle, 'UTF8')),
                floor(date_part('epoch', g.added_at))::bigint, false, ` + maxGroupScan + `
            FROM ingest.group_members g WHERE g.pubkey = ` + user + ` AND g.community_id = @community
            ORDER BY g.added_at DESC LIMIT ` + maxGroups + `)
            OFFSET 0
        ) AS n` + mentionKeys + `
        CROSS JOIN LATERAL (
            SELECT e.seq FROM (
                SELECT k.community_id, k.seq, k.kind FROM ingest.event_tags k
                WHERE k.key = c.key AND k.ord >= ` +
	firstOrd(`greatest(n.since, CASE WHEN c.key <> n.key THEN $3::bigint - `+mentionSeconds+` END)`) + `
                ORDER BY k.ord DESC LIMIT CASE WHEN c.key = n.key THEN n.scan ELSE ` + maxChannelMentions + ` END
            ) AS e
            WHERE e.community_id = @community
                AND (` + isMessage + ` OR n.personal AND e.kind = ` + strconv.Itoa(int(nostr.KindMessageEdit)) + `)
                AND (c.key = n.key OR EXISTS (
                    SELECT FROM (
                        SELECT k.seq FROM ingest.event_tags k WHERE k.key = c.key ORDER BY k.ord DESC LIMIT 1
                    ) AS k` + lookup("e.seq = k.seq") + `
                    WHERE ` + inScope("e.channel_id") + ` AND ` + access.ReadableEvent + ` OFFSET 0))
            LIMIT CASE WHEN c.key = n.key THEN n.scan / 4 END
        ) AS k
        LIMIT ` + maxMentions + `
    ) AS k) AS k` + lookup("e.seq = k.seq") + `
    WHERE k.key = ANY (e.tag_keys) AND (NOT k.personal OR ` + notAttribution + `)`
