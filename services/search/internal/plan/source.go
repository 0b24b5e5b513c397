package plan

import "github.com/apiary-relay/apiary/pkg/model/access"

// source holds the SQL for a driver's scan.
type source struct {
	// outer is the FROM clause that produces the driver's values, or empty for a single scan.
	outer string
	// entries selects the rows of one value's range of the index, newest first. It is empty for a driver
	// without a budget.
	entries string
	// scan is the FROM clause that runs for each value, or the part of it that follows entries.
	scan string
	// alias names entries. The scan is ordered by its column ord, or has no order if alias is empty.
	alias string
	// conditions holds what the index does not apply. It may be empty.
	conditions string
}

// The values of the drivers.
var (
	readableChannels = `unnest(@channels::text[]) AS q (h)
        CROSS JOIN LATERAL (
            SELECT ch.id FROM ingest.channels_by_h(@community, q.h) AS ch WHERE ` + access.ReadableChannel + `
        ) AS d`
	// tagKeys produces the key of each of the driver's tag values.
	tagKeys = `(SELECT ` + tagKey("v.tag") + ` AS key FROM unnest(@values::bytea[]) AS v (tag) OFFSET 0) AS d`
)

const (
	eachAuthor = `unnest(@authorkeys::bigint[], @authors::bytea[]) AS author (key, pubkey)`
	eachKind   = ` CROSS JOIN unnest(@kinds::int[]) AS wanted (kind)`
)

// The conditions that select one value's range of an index. An expression such as "+ 0" matches the definition
// of the intended index, and rules out the others.
const (
	ofCommunity      = `e.community_id = @community AND public.whole_community(e.community_id)`
	ofKind           = `e.community_id = @community AND e.kind = wanted.kind`
	ofAuthor         = `e.community_id = @community AND e.author_key = author.key`
	tagAndKind       = `e.key + 0 = d.key AND nullif(e.kind, 9) = wanted.kind`
	channelAndKind   = `e.community_id = @community AND e.channel_id = d.id AND nullif(e.kind, 9) = wanted.kind`
	channelAndAuthor = `e.community_id + 0 = @community AND e.channel_id + 0 = d.id AND e.author_key = author.key`
	authorAndKind    = `e.community_id + 0 = @community AND e.author_key = author.key AND nullif(e.kind, 9) = wanted.kind`
	outsideAndKind   = `e.community_id + 0 = @community AND e.channel_id IS NULL AND e.kind + 0 = wanted.kind`
)

// isAuthor tells apart the authors whose author_key is equal.
const isAuthor = `e.pubkey = author.pubkey`

// rangeOf selects the rows of a table that meet an index's condition, newest first.
func rangeOf(table, condition string) string {
	return `SELECT * FROM ingest.` + table + ` e WHERE ` + condition + `
            AND ` + eventInRange + ` ORDER BY e.ord DESC`
}

// channelRange selects the events of channel d that have a value of in_thread, newest first.
func channelRange(inThread string) string {
	return rangeOf("events", `e.community_id = @community AND e.channel_id = d.id AND e.in_thread = `+inThread)
}

// fromEvents returns a source that scans an index of ingest.events.
func fromEvents(outer, entries, conditions string) source {
	return source{outer: outer, entries: entries, alias: "e", conditions: conditions}
}

// fromTags returns a source that scans an index of ingest.event_tags.
func fromTags(outer, condition string) source {
	return source{
		outer: outer, entries: rangeOf("event_tags", condition), scan: lookupBySeq, alias: "k", conditions: authorMatches,
	}
}

// sources is keyed by the fields of a Shape that select an index.
var sources = map[Shape]source{
	{Driver: DriverIDs}: {
		scan:       `unnest(@ids::bytea[]) AS k (id)` + lookupByID,
		conditions: eventInRange + ` AND ` + kindMatches + ` AND ` + authorMatches,
	},
	{Driver: DriverAddress}: {
		// Keys are sorted first so that event lookups stop at the limit.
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
		alias:      "k",
	},
	{Driver: DriverTag}:                   fromTags("", `e.key = (SELECT `+tagKey("@value::bytea")+`)`),
	{Driver: DriverTag, MultiValue: true}: fromTags(tagKeys, `e.key = d.key`),
	{Driver: DriverTag, ByKind: true}:     fromTags(tagKeys+eachKind, tagAndKind),

	// events_channel has thread replies in a range of their own. The ranges are merged before any
	// filter, which would otherwise read all of a range that has no matches.
	{Driver: DriverChannel}: fromEvents(readableChannels,
		`(`+channelRange("false")+`) UNION ALL (`+channelRange("true")+`) ORDER BY ord DESC`,
		kindMatches+` AND `+authorMatches),
	{Driver: DriverChannel, TopLevel: true}: fromEvents(readableChannels, channelRange("false"),
		kindMatches+` AND `+authorMatches),
	{Driver: DriverChannel, ByKind: true}: fromEvents(readableChannels+eachKind, rangeOf("events", channelAndKind),
		authorMatches),
	{Driver: DriverChannel, ByAuthor: true}: fromEvents(readableChannels+` CROSS JOIN `+eachAuthor,
		rangeOf("events", channelAndAuthor), isAuthor+` AND `+kindMatches),

	{Driver: DriverAuthors}: fromEvents(eachAuthor, rangeOf("events", ofAuthor), isAuthor+` AND `+kindMatches),

	{Driver: DriverAuthors, ByKind: true}: fromEvents(eachAuthor+eachKind, rangeOf("events", authorAndKind), isAuthor),

	{Driver: DriverKinds}: fromEvents(`unnest(@kinds::int[]) AS wanted (kind)`, rangeOf("events", ofKind), authorMatches),
	{Driver: DriverTime}:  fromEvents("", rangeOf("events", ofCommunity), ""),
}

// outsideSource is the second source of a shape with Outside.
var outsideSource = fromEvents(`unnest(@outside::int[]) AS wanted (kind)`, rangeOf("events", outsideAndKind),
	authorMatches)

func sourceOf(s Shape) source {
	key := Shape{Driver: s.Driver, ByKind: s.ByKind, ByAuthor: s.ByAuthor}
	if !s.ByKind && !s.ByAuthor {
		key.MultiValue = s.MultiValue
		key.TopLevel = s.TopLevel && s.Driver == DriverChannel
	}
	return sources[key]
}
