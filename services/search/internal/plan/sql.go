package plan

import (
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
)

// SQL fragments. The alias k is a candidate's row in another table, e is its event, and d is one of
// the driver's values.
var (
	// Conditions on event columns. A NULL list means no restriction.
	idMatches     = `(@ids::bytea[] IS NULL OR e.id = ANY (@ids::bytea[]))`
	kindMatches   = `(@kinds::int[] IS NULL OR e.kind = ANY (@kinds::int[]))`
	authorMatches = `(@authors::bytea[] IS NULL OR e.pubkey = ANY (@authors::bytea[]))`

	// tagMatches filters on the tag row, which avoids an event lookup. The keys of different
	// communities can collide by chance.
	tagMatches = `k.community_id = @community AND (@kinds::int[] IS NULL OR k.kind = ANY (@kinds::int[]))`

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

	// For a filter without #h, these leave out what it does not ask for about system channels.
	reachedEvent  = access.ReachedEvent(`@system::boolean`)
	reachedNotice = access.ReachedNotice(`@omitted::text[]`)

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

// kindList returns the comma-separated registered kinds that match.
func kindList(match func(nostr.Kind) bool) string {
	var list []string
	for _, k := range kind.List(func(r kind.Rules) bool { return r.Known }) {
		if match(k) {
			list = append(list, strconv.Itoa(int(k)))
		}
	}
	return strings.Join(list, ", ")
}

// render returns the SQL for s, with @name parameters.
func render(s Shape) string {
	with := access.ReaderCTE
	if s.Tags {
		with += tagConditions
	}
	switch s.Driver {
	case DriverText:
		return with + renderText(s)
	case DriverLog:
		return with + renderResume(s)
	default:
	}
	const anyRows = "\n        LIMIT @limit"
	switch s.out {
	case outCount:
		return with + "\nSELECT count(*) FROM (\n    SELECT " + distinctIf(s.MultiValue) + "x.id FROM (" +
			allCandidates(s, "e.id", anyRows) + "\n    ) AS x LIMIT @limit\n) AS c"
	case outIDs:
		return with + "\nSELECT " + distinctIf(s.MultiValue) + "x.id FROM (" +
			allCandidates(s, "e.id", anyRows) + "\n) AS x LIMIT @limit"
	case outAuthors:
		return with + "\nSELECT x.pubkey FROM (" + allCandidates(s, "e.pubkey", anyRows) + "\n) AS x LIMIT @limit"
	case outKeys:
		return with + "\nSELECT " + distinctIf(s.MultiValue) + "x.created_at, x.id FROM (" +
			allCandidates(s, "e.created_at, e.id", newest) + "\n) AS x ORDER BY x.created_at DESC, x.id LIMIT @limit"
	case outRows, outHits:
	}
	const columns = "e.created_at, {id}, e.size, e.body"
	if s.Stepped {
		return with + stepped(s.limitClause(), allCandidates(s, columns, newest))
	}
	if !s.MultiValue {
		return with + withinBytes("\n        SELECT x.* FROM ("+allCandidates(s, columns, newest)+
			"\n        ) AS x\n        ORDER BY x.created_at DESC, x.id "+s.limitClause())
	}
	// An event can match several values, so deduplicate the keys before fetching the JSON.
	return with + withinBytes(`
        SELECT k.created_at, k.id, e.size, e.body FROM (
            SELECT DISTINCT x.created_at, x.id, x.seq FROM (`+allCandidates(s, "e.created_at, {id}, e.seq", newest)+`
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

// newest ends the scan of a value after its newest @limit matches. The indexes do not order events whose ord is
// equal, so all of those are kept for the final sort.
const newest = "\n        ORDER BY {ord} DESC FETCH FIRST (@limit) ROWS WITH TIES"

// allCandidates returns the scans of s with all conditions applied. limit ends each value's scan.
func allCandidates(s Shape, columns, limit string) string {
	sql := candidates(s, sourceOf(s), columns, limit)
	if !s.Outside {
		return sql
	}
	outside := s
	outside.Driver = DriverKinds
	outside.Channel = false
	return sql + "\n        UNION ALL" + candidates(outside, outsideSource, columns, limit)
}

// candidates returns one source's scan with all conditions applied. In columns, {id} is the event's ID.
//
// A statement for Rows numbers the index entries of each value. An entry beyond @budget passes all conditions,
// so the scan ends soon, but it has an empty ID. It then sorts before the events of its second, and is in the
// result exactly if the scan might have missed an event that belongs there.
func candidates(s Shape, src source, columns, limit string) string {
	from := src.scan
	id := "e.id"
	unlessOverrun := func(condition string) string { return condition }
	if src.entries != "" {
		entries := "(" + src.entries + " OFFSET 0)"
		if s.out == outRows {
			budget := "@budget"
			if !s.Channel && !s.Outside {
				budget = "(SELECT CASE WHEN is_guest THEN @guestbudget::bigint ELSE @budget END FROM reader)"
			}
			overrun := src.alias + ".overrun"
			entries = "(SELECT *, row_number() OVER (ORDER BY ord DESC ROWS UNBOUNDED PRECEDING) > " + budget +
				" AS overrun\n        FROM " + entries + " AS entry)"
			id = "CASE WHEN " + overrun + " THEN '' ELSE e.id END AS id"
			unlessOverrun = func(condition string) string { return "(" + overrun + " OR " + condition + ")" }
		}
		from = entries + " AS " + src.alias + src.scan
	}
	conditions := access.UnexpiredEvent
	if src.conditions != "" {
		conditions = src.conditions + " AND " + conditions
	}
	if s.Paged {
		conditions += " AND " + afterCursor
	}
	conditions = access.ReaderAdmitted + " AND " + unlessOverrun(conditions)
	if src.alias == "k" && s.Driver == DriverTag {
		conditions += " AND " + unlessOverrun(tagMatches)
	}
	if limit == newest && src.alias == "" {
		limit = ""
	}
	scan := "\n        SELECT " + strings.Replace(columns, "{id}", id, 1) + "\n        FROM " + from +
		allowed(unlessOverrun(checks(s))) + "\n        WHERE " + conditions +
		strings.Replace(limit, "{ord}", src.alias+".ord", 1)
	if src.outer == "" {
		return scan
	}
	return "\n        SELECT y.* FROM " + src.outer + "\n        CROSS JOIN LATERAL (" + scan + "\n        ) AS y"
}

// afterCursor skips the cursor's event, and the earlier ones with the same ord. @high excludes the
// rest of the earlier pages.
const afterCursor = `(e.ord < @cursor OR e.id > @after)`

// allowed returns a join that applies conditions to each candidate, without affecting the choice of an index.
func allowed(conditions string) string {
	return "\n        CROSS JOIN LATERAL (SELECT WHERE " + conditions + " OFFSET 0) AS allowed"
}

// checks returns the conditions for allowed.
func checks(s Shape) string {
	var c []string
	if s.Tags {
		c = append(c, hasTags)
	}
	if s.TopLevel {
		c = append(c, "NOT e.in_thread")
	}
	// The scan's WHERE clause has the first two, and each case below implies the third.
	known := []string{access.ReaderAdmitted, access.UnexpiredEvent, access.ReadableEvent}
	switch {
	case s.Driver == DriverChannel, s.Driver == DriverText: // the driver checks the channel
	case s.Driver == DriverLog && s.Channel:
		c = append(c, "e.channel_id = ANY ("+scopeIDs+")")
	case s.Driver == DriverLog:
		c = append(c, onGlobalTopic, reachedEvent)
	case s.Channel:
		c = append(c, access.ReadableInChannels)
	default:
		c = append(c, reachedEvent)
	}
	if s.Channel { // the event is in one of the filter's readable channels
		known = append(known, access.InGuestScope)
	}
	if !s.Audience { // no kind that the filter can match has an audience
		known = append(known, access.InAudience)
	}
	if s.Audience && !s.Channel {
		c = append(c, reachedNotice)
	}
	c = append(c, access.VisibleGiven(known...))
	return strings.Join(c, "\n            AND ")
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
