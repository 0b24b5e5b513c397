package plan

import (
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// SQL fragments. The alias k is a candidate's row in another table, e is its event, and d is one of
// the driver's values.
var (
	// Conditions on event columns. A NULL list means no restriction.
	unexpired     = access.Unexpired("e", "@now")
	idMatches     = `(@ids::bytea[] IS NULL OR e.id = ANY (@ids::bytea[]))`
	kindMatches   = `(@kinds::int[] IS NULL OR e.kind = ANY (@kinds::int[]))`
	authorMatches = `(@authors::bytea[] IS NULL OR e.pubkey = ANY (@authors::bytea[]))`

	// tagMatches filters on the tag row, which avoids an event lookup. The keys of different
	// communities can collide by chance.
	tagMatches = `k.community_id = @community AND k.ord BETWEEN @low AND @high
            AND (@kinds::int[] IS NULL OR k.kind = ANY (@kinds::int[]))`

	eventInRange = `e.ord BETWEEN @low AND @high`

	lookupBySeq = ` CROSS JOIN ingest.events_by_seq(@community, k.seq) AS e`
	lookupByID  = ` CROSS JOIN ingest.events_by_id(@community, k.id) AS e`

	// tagConditions defines the relation conditions, which has the keys of each tag condition.
	tagConditions = `,
conditions AS MATERIALIZED (
    SELECT array_agg(` + tagKey("v.tag") + `) AS keys FROM unnest(@tags::bytea[]) AS v (tag)
    GROUP BY get_byte(v.tag, 0)
)`
	hasTags = `e.tag_keys IS NOT NULL AND NOT EXISTS (SELECT FROM conditions c WHERE NOT c.keys && e.tag_keys OFFSET 0)`

	// Clauses that limit the final result.
	firstRows = "LIMIT @limit"
	pageRows  = "LIMIT @rows OFFSET @offset"
)

// tagKey returns the commitlog.IndexKey of a tag from encodeTag. Unlike ingest.index_key, it reads
// the salt once for any number of values.
func tagKey(tag string) string {
	return `ingest.author_key(sha256((SELECT c.index_salt FROM ingest.communities c WHERE c.id = @community) || ` +
		tag + `))`
}

// source holds the SQL for a driver's scan.
type source struct {
	// outer is the FROM clause that produces the driver's values as d, or empty for a single scan.
	outer string
	// scan is the FROM clause that runs for each value, and conditions is its WHERE clause.
	scan, conditions string
	// order is the column by which the scan is ordered, or empty if it has no order.
	order string
}

var sources = [numDrivers]source{
	DriverIDs: {
		scan:       `unnest(@ids::bytea[]) AS k (id)` + lookupByID,
		conditions: eventInRange + ` AND ` + kindMatches + ` AND ` + authorMatches,
	},
	DriverAddress: {
		// Keys are sorted first so that event lookups stop
		// at the limit.
		scan: `(
            SELECT a.ord, a.id FROM unnest(@kinds::int[]) AS dk (kind)
            CROSS JOIN unnest(@authors::bytea[]) AS da (pubkey)
            CROSS JOIN LATERAL (
                SELECT ingest.ord(a.created_at, a.id) AS ord, a.id FROM ingest.addresses a
                WHERE a.community_id = @community AND a.kind = dk.kind AND a.pubkey = da.pubkey OFFSET 0
            ) AS a
            ORDER BY a.ord DESC OFFSET 0
        ) AS k` + lookupByID,
		conditions: `k.ord BETWEEN @low AND @high`,
		order:      "k.ord",
	},
	DriverTag: {
		scan:       `ingest.event_tags k` + lookupBySeq,
		conditions: `k.key = (SELECT ` + tagKey("@value::bytea") + `) AND ` + tagMatches + ` AND ` + authorMatches,
		order:      "k.ord",
	},
	DriverChannel: {
		// events_channel has thread replies in a range of their own. The ranges are merged before any
		// filter, which would otherwise read all of a range that has no matches.
		outer: readableChannels,
		scan: `(
            (` + channelRange("false") + `) UNION ALL (` + channelRange("true") + `)
            ORDER BY ord DESC OFFSET 0
        ) AS e`,
		conditions: kindMatches + ` AND ` + authorMatches,
		order:      "e.ord",
	},
	DriverAuthors: {
		outer: `unnest(@authors::bytea[], @authorkeys::bigint[]) AS d (pubkey, key)`,
		scan:  `ingest.events e`,
		conditions: `e.community_id = @community AND e.author_key = d.key AND e.pubkey = d.pubkey AND ` +
			eventInRange + ` AND ` + kindMatches,
		order: "e.ord",
	},
	DriverKinds: {
		outer:      `unnest(@kinds::int[]) AS d (kind)`,
		scan:       `ingest.events e`,
		conditions: `e.community_id = @community AND e.kind = d.kind AND ` + eventInRange + ` AND ` + authorMatches,
		order:      "e.ord",
	},
	DriverAction: {
		// The kinds must be literals for the planner to use this partial index.
		scan: `ingest.event_tags k` + lookupBySeq,
		conditions: `k.key = (SELECT ` + tagKey("@value::bytea") + `) AND k.kind IN (` +
			kindList(func(r kind.Rules) bool { return r.Feeds&kind.NeedsAction != 0 }) + `) AND ` + tagMatches +
			` AND ` + authorMatches,
		order: "k.ord",
	},
	DriverTime: {
		scan:       `ingest.events e`,
		conditions: `e.community_id = @community AND public.whole_community(e.community_id) AND ` + eventInRange,
		order:      "e.ord",
	},
}

var readableChannels = `unnest(@channels::text[]) AS q (h)
        CROSS JOIN LATERAL (
            SELECT ch.id FROM ingest.channels_by_h(@community, q.h) AS ch WHERE ` + access.ReadableChannel + `
        ) AS d`

// channelRange selects the events of channel d that have a value of in_thread, newest first.
func channelRange(inThread string) string {
	return `SELECT * FROM ingest.events e
            WHERE e.community_id = @community AND e.channel_id = d.id AND e.in_thread = ` + inThread + `
                AND ` + eventInRange + `
            ORDER BY e.ord DESC`
}

// topLevelSource is the source for DriverChannel without thread replies.
var topLevelSource = source{
	outer:      readableChannels,
	scan:       `(` + channelRange("false") + ` OFFSET 0) AS e`,
	conditions: kindMatches + ` AND ` + authorMatches,
	order:      "e.ord",
}

// byKindSource is the source for DriverChannel that reads only the wanted kinds.
var byKindSource = source{
	outer: readableChannels + ` CROSS JOIN unnest(@kinds::int[]) AS wanted (kind)`,
	scan:  `ingest.events e`,
	conditions: `e.community_id = @community AND e.channel_id = d.id AND nullif(e.kind, 9) = wanted.kind AND ` +
		eventInRange + ` AND ` + authorMatches,
	order: "e.ord",
}

// kindList returns the comma-separated kinds whose rules match.
func kindList(match func(kind.Rules) bool) string {
	var list []string
	for _, k := range kind.List(match) {
		list = append(list, strconv.Itoa(int(k)))
	}
	return strings.Join(list, ", ")
}

// tagKeys produces the key of each of the driver's tag values.
var tagKeys = `(SELECT ` + tagKey("v.tag") + ` AS key FROM unnest(@values::bytea[]) AS v (tag) OFFSET 0) AS d`

// multiValueSource is the source for DriverTag with several values.
var multiValueSource = source{
	outer:      tagKeys,
	scan:       `ingest.event_tags k` + lookupBySeq,
	conditions: `k.key = d.key AND ` + tagMatches + ` AND ` + authorMatches,
	order:      "k.ord",
}

// render returns the SQL for s, with @name parameters.
func render(s Shape) string {
	with := access.ReaderCTE
	if s.Tags {
		with += tagConditions
	}
	src := sources[s.Driver]
	switch {
	case s.Driver == DriverText:
		return with + renderText(s)
	case s.Driver == DriverLog:
		return with + renderResume(s)
	case s.MultiValue:
		src = multiValueSource
	case s.ByKind:
		src = byKindSource
	case s.Driver == DriverChannel && s.TopLevel:
		src = topLevelSource
	}
	const anyRows = "\n        LIMIT @limit"
	switch s.out {
	case outCount:
		return with + "\nSELECT count(*) FROM (\n    SELECT " + distinctIf(s.MultiValue) + "x.id FROM (" +
			candidates(s, src, "e.id", anyRows) + "\n    ) AS x LIMIT @limit\n) AS c"
	case outIDs:
		return with + "\nSELECT " + distinctIf(s.MultiValue) + "x.id FROM (" +
			candidates(s, src, "e.id", anyRows) + "\n) AS x LIMIT @limit"
	case outAuthors:
		return with + "\nSELECT x.pubkey FROM (" + candidates(s, src, "e.pubkey", anyRows) + "\n) AS x LIMIT @limit"
	case outKeys:
		return with + "\nSELECT " + distinctIf(s.MultiValue) + "x.created_at, x.id FROM (" +
			newest(s, src, "e.created_at, e.id") + "\n) AS x ORDER BY x.created_at DESC, x.id LIMIT @limit"
	case outRows, outHits:
	}
	const columns = "e.created_at, e.id, e.size, e.body"
	if s.Stepped {
		return with + stepped(s.limitClause(), newest(s, src, columns))
	}
	if !s.MultiValue {
		return with + withinBytes("\n        SELECT x.* FROM ("+newest(s, src, columns)+
			"\n        ) AS x\n        ORDER BY x.created_at DESC, x.id "+s.limitClause())
	}
	// An event can match several values, so deduplicate the keys before fetching the JSON.
	return with + withinBytes(`
        SELECT k.created_at, k.id, e.size, e.body FROM (
            SELECT DISTINCT x.created_at, x.id, x.seq FROM (`+newest(s, src, "e.created_at, e.id, e.seq")+`
            ) AS x
            ORDER BY x.created_at DESC, x.id `+s.limitClause()+`
        ) AS k`+lookupBySeq)
}

// limitClause returns the LIMIT clause for the final result.
func (s Shape) limitClause() string {
	if s.Paged {
		return pageRows
	}
	return firstRows
}

// stepped runs the candidate scan over three time ranges, newest first, skipping older ranges once
// the limit is reached. This avoids reading limit rows for each of many values and discarding most
// of them.
func stepped(rows, candidates string) string {
	step := func(n, filled string) string {
		in := strings.NewReplacer("@low", "@low"+n, "@high", "@high"+n).Replace(candidates)
		return ",\ns" + n + " AS MATERIALIZED (\n        SELECT x.* FROM (" + in +
			"\n        ) AS x" + filled + "\n        ORDER BY x.created_at DESC, x.id LIMIT @limit\n)"
	}
	const (
		count1 = "(SELECT count(*) FROM s1)"
		count2 = "(SELECT count(*) FROM s2)"
	)
	return step("1", "") + step("2", "\n        WHERE "+count1+" < @limit") +
		step("3", "\n        WHERE "+count1+" + "+count2+" < @limit") + withinBytes(`
        SELECT * FROM (SELECT * FROM s1 UNION ALL SELECT * FROM s2 UNION ALL SELECT * FROM s3) AS s
        ORDER BY created_at DESC, id `+rows)
}

// newest returns the candidates that include the newest @limit matches of each driver value. The
// indexes do not order events whose ord is equal, so all of those are kept for the final sort.
func newest(s Shape, src source, columns string) string {
	if src.order == "" {
		return candidates(s, src, columns, "")
	}
	return candidates(s, src, columns, "\n        ORDER BY "+src.order+" DESC FETCH FIRST (@limit) ROWS WITH TIES")
}

// candidates returns the driver's scan with all conditions applied. limit ends each value's scan.
func candidates(s Shape, src source, columns, limit string) string {
	conditions := access.ReaderAdmitted + " AND " + src.conditions + " AND " + unexpired
	if s.Paged {
		conditions += " AND " + afterCursor
	}
	scan := "\n        SELECT " + columns + "\n        FROM " + src.scan + checks(s) +
		"\n        WHERE " + conditions + limit
	if src.outer == "" {
		return scan
	}
	return "\n        SELECT y.* FROM " + src.outer + "\n        CROSS JOIN LATERAL (" + scan + "\n        ) AS y"
}

// afterCursor skips the cursor's event, and the earlier ones with the same ord. @high excludes the
// rest of the earlier pages.
const afterCursor = `(e.ord < @cursor OR e.id > @after)`

// checks returns the per-candidate conditions that must not affect the choice of an index.
func checks(s Shape) string {
	var c []string
	if s.Tags {
		c = append(c, hasTags)
	}
	if s.TopLevel {
		c = append(c, "NOT e.in_thread")
	}
	switch {
	case s.Driver == DriverChannel, s.Driver == DriverText: // the driver checks the channel
	case s.Driver == DriverLog && s.Channel:
		c = append(c, "e.channel_id = ANY ("+scopeIDs+")")
	case s.Driver == DriverLog:
		c = append(c, onGlobalTopic, access.ReadableEvent)
	case s.Channel:
		c = append(c, access.ReadableInChannels)
	default:
		c = append(c, access.ReadableEvent)
	}
	if !s.Channel {
		c = append(c, access.InGuestScope)
	}
	if s.Audience {
		c = append(c, access.InAudience)
	}
	c = append(c, access.NotVanished)
	return "\n        CROSS JOIN LATERAL (SELECT WHERE " + strings.Join(c, "\n            AND ") + " OFFSET 0) AS allowed"
}

// withinBytes returns the result of Rows for rows, of which it keeps those that start within the
// first @bytes of JSON.
func withinBytes(rows string) string {
	return withHead(`
    SELECT created_at, id, body, before FROM (
        SELECT created_at, id, body,
            sum(size) OVER (ORDER BY created_at DESC, id ROWS UNBOUNDED PRECEDING) - size AS before
        FROM (` + rows + `
        ) AS r
    ) AS w
    WHERE before < @bytes ORDER BY created_at DESC, id`)
}

// Readable returns an array of those of the given channel IDs that the reader can read.
func Readable(channels string) string {
	return `ARRAY(SELECT q.h FROM unnest(` + channels + `::text[]) AS q (h)
    WHERE ` + access.ReaderAdmitted + ` AND EXISTS (SELECT FROM ingest.channels_by_h(@community, q.h) AS ch
        WHERE ` + access.ReadableChannel + `))`
}

// withHead adds what a subscription needs to rows, so that a single statement is enough.
func withHead(rows string) string {
	return `
SELECT pg_catalog.pg_is_in_recovery() AS standby, h.history, h.seq, page.created_at, page.id, page.body,
    CASE WHEN coalesce(page.before, 0) = 0 THEN ` + Readable("@subscribed") + ` END AS readable,
    ` + access.ReaderAdmitted + ` IS TRUE AS admitted
FROM commitlog.heads h LEFT JOIN (` + rows + `
) AS page ON true
WHERE h.community_id = @community`
}

func distinctIf(many bool) string {
	if many {
		return "DISTINCT "
	}
	return ""
}
