package plan

import (
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// SQL fragments. The alias k is a candidate's key (created_at, id), e is its event, and d is one of
// the driver's values.
var (
	// Conditions on event columns. A NULL list means no restriction.
	unexpired     = access.Unexpired("e", "@now")
	kindMatches   = `(@kinds::int[] IS NULL OR e.kind = ANY (@kinds::int[]))`
	authorMatches = `(@authors::bytea[] IS NULL OR e.pubkey = ANY (@authors::bytea[]))`

	// tagKindMatches filters on the tag row's kind, which avoids an event lookup.
	tagKindMatches = `(@kinds::int[] IS NULL OR k.kind = ANY (@kinds::int[]))`

	// lookup fetches the event for key k, probing only one partition. Close it with lookupEnd.
	//
	// Index: events_time.
	lookup = `
        CROSS JOIN LATERAL (
            SELECT e.created_at, e.id, e.pubkey, e.kind, e.channel_id, e.raw
            FROM ingest.events e
            WHERE e.community_id = @community AND e.created_at = k.created_at AND e.id = k.id
                AND ` + unexpired
	lookupEnd = ` OFFSET 0
        ) AS e`
	lookupByAuthor        = lookup + " AND " + authorMatches + lookupEnd
	lookupByKindAndAuthor = lookup + " AND " + kindMatches + " AND " + authorMatches + lookupEnd

	// Time range conditions, which also enable partition pruning.
	keyInRange   = `k.created_at BETWEEN @since AND @until`
	eventInRange = `e.created_at BETWEEN @since AND @until`

	// oneTag and manyTags check an event's tag conditions. They probe once per value with unnest. With
	// value = ANY (list), the planner may use a filter instead of an index condition when a partition
	// looks empty, and then scan every tag with that name for each candidate.
	//
	// Index: event_tags_value.
	oneTag = `EXISTS (
            SELECT FROM unnest(@values1::bytea[]) AS v (value)
            WHERE EXISTS (
                SELECT FROM ingest.event_tags t
                WHERE t.community_id = @community AND t.name = @tag1 AND t.value = v.value
                    AND t.created_at = e.created_at AND t.id = e.id OFFSET 0) OFFSET 0)`
	manyTags = `@conditions = (
            SELECT count(DISTINCT c.name)
            FROM unnest(@names::text[], @namevalues::bytea[]) AS c (name, value)
            WHERE EXISTS (
                SELECT FROM ingest.event_tags t
                WHERE t.community_id = @community AND t.name = c.name AND t.value = c.value
                    AND t.created_at = e.created_at AND t.id = e.id OFFSET 0))`

	// notInThread lets a top-level channel query use its partial index. The topLevel check still
	// excludes replies that were stored without the in_thread flag.
	//
	// Index: events_timeline.
	notInThread = ` AND NOT e.in_thread`

	// topLevel is true if e is not a reply, or is a direct reply that was broadcast to the channel.
	//
	// Index: replies_pkey.
	topLevel = `NOT EXISTS (
            SELECT FROM ingest.replies r
            WHERE r.community_id = @community AND r.id = e.id AND NOT (r.broadcast AND r.depth = 1) OFFSET 0)`

	// Clauses that limit a driver's scan.
	newestKey   = "\n        ORDER BY k.created_at DESC, k.id LIMIT @limit"
	newestEvent = "\n        ORDER BY e.created_at DESC, e.id LIMIT @limit"
	limitOnly   = "\n        LIMIT @limit"

	// afterCursor is the middle of the keyset condition built by cursorCondition. Earlier events in
	// the cursor's second are scanned again and filtered out.
	afterCursor = `.created_at < @cursor OR `
	// firstRows and pageRows limit the final result.
	firstRows = "LIMIT @limit"
	pageRows  = "LIMIT @rows OFFSET @offset"
)

// source holds the SQL for a driver's scan.
type source struct {
	// outer is the FROM clause that produces the driver's values as d, or empty for a single scan.
	// where is an optional condition on those values.
	outer, where string
	// scan is the FROM clause that runs for each value. conditions is appended to its WHERE clause.
	scan, conditions string
	// byKey is true if scan produces keys k and then looks up their events.
	byKey bool
}

var sources = [numDrivers]source{
	DriverIDs: {
		// Index: event_ids_pkey. Keys are sorted first so that event lookups stop at the limit.
		scan: `(
            SELECT i.created_at, i.id FROM unnest(@ids::bytea[]) AS d (id)
            CROSS JOIN LATERAL (
                SELECT i.created_at, i.id FROM ingest.event_ids i
                WHERE i.community_id = @community AND i.id = d.id OFFSET 0
            ) AS i
            WHERE i.created_at BETWEEN @since AND @until
            ORDER BY i.created_at DESC, i.id OFFSET 0
        ) AS k` + lookupByKindAndAuthor,
		byKey: true,
	},
	DriverAddress: {
		// Index: addresses_pkey (first three columns). Keys are sorted first, as for DriverIDs.
		scan: `(
            SELECT a.created_at, a.id FROM unnest(@kinds::int[]) AS dk (kind)
            CROSS JOIN unnest(@authors::bytea[]) AS da (pubkey)
            CROSS JOIN LATERAL (
                SELECT a.created_at, a.id FROM ingest.addresses a
                WHERE a.community_id = @community AND a.kind = dk.kind AND a.pubkey = da.pubkey OFFSET 0
            ) AS a
            WHERE a.created_at BETWEEN @since AND @until
            ORDER BY a.created_at DESC, a.id OFFSET 0
        ) AS k` + lookup + lookupEnd,
		byKey: true,
	},
	DriverTag: {
		// Index: event_tags_value.
		scan: `ingest.event_tags k` + lookupByAuthor,
		conditions: ` AND k.community_id = @community AND k.name = @tag AND k.value = @value AND ` + tagKindMatches +
			` AND ` + keyInRange,
		byKey: true,
	},
	DriverChannel: {
		// Index: channels_h_key, then events_channel.
		outer: `unnest(@channels::text[]) AS d (h)
        CROSS JOIN LATERAL (
            SELECT ch.id, ch.visibility FROM ingest.channels ch
            WHERE ch.community_id = @community AND ch.h = d.h OFFSET 0
        ) AS ch`,
		where: access.ReadableChannel,
		scan:  `ingest.events e`,
		conditions: ` AND e.community_id = @community AND e.channel_id = ch.id AND ` + eventInRange + ` AND ` + unexpired +
			` AND ` + kindMatches + ` AND ` + authorMatches,
	},
	DriverAuthors: {
		// Index: events_author.
		outer: `unnest(@authors::bytea[]) AS d (pubkey)`,
		scan:  `ingest.events e`,
		conditions: ` AND e.community_id = @community AND e.pubkey = d.pubkey AND ` + eventInRange + ` AND ` + unexpired +
			` AND ` + kindMatches,
	},
	DriverKinds: {
		// Index: events_kind.
		outer:      `unnest(@kinds::int[]) AS d (kind)`,
		scan:       `ingest.events e`,
		conditions: ` AND e.community_id = @community AND e.kind = d.kind AND ` + eventInRange + ` AND ` + unexpired,
	},
	DriverAction: {
		// Index: event_tags_action. The kinds must be literals for the planner to use this partial index.
		scan: `ingest.event_tags k` + lookupByAuthor,
		conditions: ` AND k.community_id = @community AND k.name = 'p' AND k.kind IN (` + actionKinds() +
			`) AND k.value = @value AND ` + tagKindMatches + ` AND ` + keyInRange,
		byKey: true,
	},
	DriverTime: {
		// Index: events_time.
		scan:       `ingest.events e`,
		conditions: ` AND e.community_id = @community AND ` + eventInRange + ` AND ` + unexpired,
	},
}

// actionKinds returns the comma-separated kinds covered by event_tags_action.
func actionKinds() string {
	var list []string
	for _, k := range kind.List(func(r kind.Rules) bool { return r.Feeds&kind.NeedsAction != 0 }) {
		list = append(list, strconv.Itoa(int(k)))
	}
	return strings.Join(list, ", ")
}

// multiValueSource is the source for DriverTag with several values.
//
// Index: event_tags_value, once for each value.
var multiValueSource = source{
	outer: `unnest(@values::bytea[]) AS d (value)`,
	scan:  `ingest.event_tags k` + lookupByAuthor,
	conditions: ` AND k.community_id = @community AND k.name = @tag AND k.value = d.value AND ` + tagKindMatches +
		` AND ` + keyInRange,
	byKey: true,
}

// render returns the SQL for s, with @name parameters.
func render(s Shape) string {
	if s.Driver == DriverText {
		return renderText(s)
	}
	src := sources[s.Driver]
	if s.MultiValue {
		src = multiValueSource
	}
	switch s.out {
	case outCount:
		return access.ReaderCTE + "\nSELECT count(*) FROM (\n    SELECT " + distinctIf(s.MultiValue) + "x.id FROM (" +
			candidates(s, src, "e.id", limitOnly) + "\n    ) AS x LIMIT @limit\n) AS c"
	case outIDs:
		return access.ReaderCTE + "\nSELECT " + distinctIf(s.MultiValue) + "x.id FROM (" +
			candidates(s, src, "e.id", limitOnly) + "\n) AS x LIMIT @limit"
	case outAuthors:
		return access.ReaderCTE + "\nSELECT x.pubkey FROM (" + candidates(s, src, "e.pubkey", limitOnly) +
			"\n) AS x LIMIT @limit"
	case outRows, outKeys, outHits:
	}
	// Selecting the columns that the scan is ordered by saves Postgres from sorting its rows again.
	key := "e.created_at, e.id"
	newest := newestEvent
	if src.byKey {
		key = "k.created_at, k.id"
		newest = newestKey
	}
	if s.out == outKeys {
		return access.ReaderCTE + "\nSELECT " + distinctIf(s.MultiValue) + "x.created_at, x.id FROM (" +
			candidates(s, src, key, newest) + "\n) AS x ORDER BY x.created_at DESC, x.id LIMIT @limit"
	}
	if s.Stepped {
		return access.ReaderCTE + stepped(s.limitClause(), candidates(s, src, key+", e.raw", newest))
	}
	if !s.MultiValue {
		return access.ReaderCTE + withinBytes("\n        SELECT x.created_at, x.id, x.raw FROM ("+
			candidates(s, src, key+", e.raw", newest)+
			"\n        ) AS x\n        ORDER BY x.created_at DESC, x.id "+s.limitClause())
	}
	// An event can match several values, so deduplicate the keys before fetching the JSON.
	return access.ReaderCTE + withinBytes(`
        SELECT k.created_at, k.id, e.raw FROM (
            SELECT DISTINCT x.created_at, x.id FROM (`+candidates(s, src, key, newest)+`
            ) AS x
            ORDER BY x.created_at DESC, x.id `+s.limitClause()+`
        ) AS k`+lookup+lookupEnd)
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
		in := strings.NewReplacer("@since", "@since"+n, "@until", "@until"+n).Replace(candidates)
		return ",\ns" + n + " AS MATERIALIZED (\n        SELECT x.created_at, x.id, x.raw FROM (" + in +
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

// candidates returns the driver's scan with all conditions applied.
func candidates(s Shape, src source, columns, newest string) string {
	scan := "\n        SELECT " + columns + "\n        FROM " + src.scan +
		checks(s) +
		"\n        WHERE " + access.ReaderAdmitted + src.conditions + topLevelCondition(s) + cursorCondition(s, src) + newest
	if src.outer == "" {
		return scan
	}
	where := ""
	if src.where != "" {
		where = "\n        WHERE " + src.where
	}
	return "\n        SELECT y.* FROM " + src.outer + "\n        CROSS JOIN LATERAL (" + scan + "\n        ) AS y" + where
}

// topLevelCondition returns the partial index condition for a top-level channel query, if it
// applies.
func topLevelCondition(s Shape) string {
	if s.TopLevel && s.Driver == DriverChannel {
		return notInThread
	}
	return ""
}

// cursorCondition returns the keyset condition that skips earlier pages.
func cursorCondition(s Shape, src source) string {
	switch {
	case !s.Paged:
		return ""
	case src.byKey:
		return " AND (k" + afterCursor + "k.id > @after)"
	default:
		return " AND (e" + afterCursor + "e.id > @after)"
	}
}

// checks returns the per-candidate conditions that need other tables.
func checks(s Shape) string {
	var c []string
	switch {
	case s.Driver == DriverChannel, s.Driver == DriverText: // the driver checks the channel
	case !s.Channel:
		c = append(c, access.ReadableEvent)
	default:
		c = append(c, access.ReadableInChannels)
	}
	switch s.Tags {
	case NoTags:
	case OneTag:
		c = append(c, oneTag)
	case ManyTags:
		c = append(c, manyTags)
	}
	if !s.Channel {
		c = append(c, access.InGuestScope)
	}
	if s.TopLevel {
		c = append(c, topLevel)
	}
	if s.Audience {
		c = append(c, access.InAudience)
	}
	c = append(c, access.NotVanished)
	return "\n        CROSS JOIN LATERAL (SELECT WHERE " + strings.Join(c, "\n            AND ") + " OFFSET 0) AS allowed"
}

// withinBytes keeps the rows that start within the first @bytes of JSON. octet_length does not
// detoast, so the JSON of omitted rows is never fetched.
func withinBytes(rows string) string {
	return `
SELECT created_at, id, raw FROM (
    SELECT created_at, id, raw,
        sum(octet_length(raw)) OVER (ORDER BY created_at DESC, id ROWS UNBOUNDED PRECEDING)
            - octet_length(raw) AS before
    FROM (` + rows + `
    ) AS r
) AS w
WHERE before < @bytes
ORDER BY created_at DESC, id`
}

func distinctIf(many bool) string {
	if many {
		return "DISTINCT "
	}
	return ""
}
