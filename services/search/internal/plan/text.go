package plan

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
)

// RankWindow is the number of matches that are ranked together. The newest RankWindow matches come
// first, in order of score, followed by the next RankWindow, and so on.
const RankWindow = 500

// maxScopeTerms is the maximum number of authors or channels that are passed to the GIN index.
// Longer lists cost more there than as a filter.
const maxScopeTerms = 16

// maxGuestTerms is the number of a guest's channels up to which they are passed to the GIN index.
const maxGuestTerms = 256

// Hits plans a full-text query for the (created_at, id, edit_id, score) of up to limit matches,
// newest first. page.Offset must be 0. It returns false if nothing can match.
func Hits(f *nostr.Filter, r access.Reader, page Page, limit int) (Plan, bool) {
	return buildPage(f, r, outHits, &page, limit, 0)
}

// addText binds the arguments of DriverText. It returns false if nothing can match. page may be
// nil.
func (a arguments) addText(f *nostr.Filter, r access.Reader, page *Page, out output) bool {
	page = cmp.Or(page, &Page{})
	q := fulltext.Parse(f.Search, page.Prefix)
	if len(q.Alternatives) == 0 {
		return false
	}
	var required, excluded []string
	for _, alt := range q.Alternatives {
		required = append(required, patterns(alt.Required))
		excluded = append(excluded, patterns(alt.Excluded))
	}
	a["required"] = required
	a["excluded"] = excluded
	a["scored"] = q.Scored()
	a["since"] = max(a["since"].(int64), q.Since)
	a["until"] = min(a["until"].(int64), q.Until)
	a["rankedat"] = cmp.Or(page.RankedAt, r.Now)
	if out == outRows {
		limit := a["limit"].(int64)
		a["rows"] = limit - int64(page.Offset)
		a["offset"] = int64(page.Offset)
		a["limit"] = (limit + RankWindow - 1) / RankWindow * RankWindow
	}

	terms := []string{fmt.Sprintf("'!t%d'", r.Community)}
	if words := q.TSQuery(); words != "" {
		terms = append(terms, words)
	}
	if slices.Equal(f.Kinds, []nostr.Kind{nostr.KindMetadata}) {
		terms = append(terms, "'"+fulltext.ProfileTerm+"'")
	}
	var prefixes []int32
	var authors []string
	for _, key := range f.Authors {
		prefix := int32(binary.BigEndian.Uint32(key[:]))
		prefixes = append(prefixes, prefix)
		authors = append(authors, fmt.Sprintf("'!a%d'", prefix))
	}
	if len(authors) > 0 && len(authors) <= maxScopeTerms {
		terms = append(terms, "("+strings.Join(authors, " | ")+")")
	}
	a["prefixes"] = prefixes
	a["terms"] = strings.Join(terms, " & ")
	return true
}

// patterns returns a LIKE pattern for each phrase, separated by "|".
func patterns(phrases []fulltext.Phrase) string {
	list := make([]string, len(phrases))
	for i, p := range phrases {
		list[i] = "%" + p.String() + "%"
	}
	return strings.Join(list, "|")
}

// textMatches defines the relation matches: up to @limit readable matches, newest first.
//
// A GIN index returns rows in no particular order, so it must visit every match to find the newest.
// For a common word, it is much cheaper to read documents newest first and stop at the limit. The
// statement does that if at least 1% of a sample matches, for as many rows as should then fill a
// RankWindow. The GIN scan continues from there, and does not run if the limit was reached.
//
// Documents have no ID, so those with the same ord are read in commit order.
//
// The + 0 stops the planner from using the B-tree index instead of the GIN index.
var textMatches = `,
alternatives AS MATERIALIZED (
    SELECT string_to_array(required, '|') AS required, string_to_array(excluded, '|') AS excluded
    FROM unnest(@required::text[], @excluded::text[]) AS a (required, excluded)
), newest AS NOT MATERIALIZED (
    SELECT * FROM search.documents d
    WHERE d.community_id = @community AND d.ord BETWEEN @low AND @high
    ORDER BY d.ord DESC, d.seq DESC
), scanned AS MATERIALIZED (
    SELECT * FROM (SELECT * FROM newest LIMIT 50000) AS d
    WHERE {match} AND EXISTS (SELECT FROM (SELECT * FROM newest LIMIT 1000) AS d WHERE {match} OFFSET 9)
), last_scanned AS MATERIALIZED (
    SELECT ord, seq FROM scanned ORDER BY ord, seq LIMIT 1
), matches AS (
    SELECT e.created_at, e.id, e.pubkey, e.size, e.body, k.edit_id, k.words FROM (
        SELECT * FROM (
            SELECT * FROM scanned
            UNION ALL
            (SELECT * FROM (
                SELECT * FROM search.documents d
                WHERE search.terms(d.words, d.community_id, d.channel_id, d.author) @@ (SELECT ({terms})::tsquery)
                    AND d.community_id + 0 = @community AND d.ord + 0 BETWEEN @low AND @high OFFSET 0
            ) AS d
            WHERE {match} AND NOT EXISTS (SELECT FROM last_scanned l WHERE (d.ord, d.seq) >= (l.ord, l.seq) OFFSET 0)
            ORDER BY d.ord DESC, d.seq DESC)
            OFFSET 0
        ) AS e
        WHERE ` + access.ReadableEvent + ` OFFSET 0
    ) AS k` + lookupBySeq + `{checks}
    WHERE ` + access.ReaderAdmitted + ` AND ` + unexpired + ` AND ` + idMatches + ` AND ` + authorMatches + `
        AND ` + isCurrent + `{cursor}
    LIMIT @limit
)`

// isCurrent is false if event e is an earlier version of a canvas. Every version is indexed, because deleting
// one makes the previous one current.
var isCurrent = `(e.kind IS DISTINCT FROM 40100 OR e.id IS NOT DISTINCT FROM (
            SELECT v.id FROM ingest.events v
            WHERE v.community_id = @community AND v.channel_id = e.channel_id AND nullif(v.kind, 9) = 40100
                AND ` + access.Live("@community", "v", "@now") + `
            ORDER BY v.ord DESC LIMIT 1))`

// documentMatches is true if document d matches the filter. Authors are compared only by prefix.
const documentMatches = `(@kinds::int[] IS NULL OR d.kind = ANY (@kinds::int[]))
        AND (@prefixes::int[] IS NULL OR d.author = ANY (@prefixes::int[]))
        AND EXISTS (SELECT FROM alternatives a
            WHERE d.words LIKE ALL (a.required) AND d.words NOT LIKE ALL (a.excluded) OFFSET 0)`

// channelScope defines the relation scope: the readable channels in @channels, and their GIN terms.
var channelScope = `,
scope AS MATERIALIZED (
    SELECT array_agg(ch.id) AS ids, CASE WHEN count(*) > ` + strconv.Itoa(maxScopeTerms) + ` THEN ''
        ELSE ' & (' || string_agg(quote_literal('!c' || ch.id), ' | ') || ')' END AS terms
    FROM unnest(@channels::text[]) AS d (h)
    CROSS JOIN ingest.channels_by_h(@community, d.h) AS ch
    WHERE ` + access.ReadableChannel + `
)`

// readerScope defines the relation readable, which has every channel that the reader can read. A match
// in another channel is dropped before it is sorted or counts toward a sample. It only narrows the
// search: access.ReadableEvent still decides.
//
// It also defines scope, whose GIN terms keep the index from returning what a guest cannot read. Outside
// channels, a guest reads only profiles and its own events.
var readerScope = `,
reader_keys AS MATERIALIZED (SELECT unnest(keys) AS key FROM reader),
readable AS MATERIALIZED (
    SELECT m.channel_id AS id FROM reader_keys q CROSS JOIN LATERAL (
        SELECT m.channel_id FROM ingest.channel_members m
        WHERE m.community_id = @community AND m.pubkey = q.key OFFSET 0
    ) AS m
    UNION ALL
    SELECT ch.id FROM ingest.channels ch
    WHERE ch.community_id = @community AND ch.visibility = 'open' AND NOT (SELECT is_guest FROM reader)
), scope AS MATERIALIZED (
    SELECT CASE WHEN count(*) BETWEEN 1 AND ` + strconv.Itoa(maxGuestTerms) + `
        THEN ' & (' || string_agg(quote_literal(t.term), ' | ') || ')' ELSE '' END AS terms
    FROM (
        SELECT '!c' || id FROM readable
        UNION ALL SELECT '!a' || (ingest.author_key(key) >> 32) FROM reader_keys
        UNION ALL SELECT '` + fulltext.ProfileTerm + `'
    ) AS t (term)
    WHERE (SELECT is_guest FROM reader)
)`

// scopeIDs is the array of the surrogate keys in channelScope.
const scopeIDs = `(SELECT ids FROM scope)::bigint[]`

// score rates match m. Relevance is the term frequency part of BM25, with k1 = 1.2, b = 0.5 and an
// average length of 150 bytes. It uses no corpus statistics, which would depend on hidden messages.
// Recency adds up to 50%, and half of that at an age of 30 days.
const score = `coalesce((
        SELECT sum(n / (n + 0.6 + 0.004::float8 * octet_length(m.words))) FROM (
            SELECT (octet_length(m.words) - octet_length(replace(m.words, phrase, '')))::float8 / octet_length(phrase)
            FROM unnest(@scored::text[]) AS phrase OFFSET 0
        ) AS f (n)), 1) * (1 + 0.5 / (1 + greatest(@rankedat::bigint - m.created_at::float8, 0) / 2592000))`

// rankedRows orders the matches by window and score, and applies the same size limit as
// withinBytes.
var rankedRows = withHead(`
SELECT created_at, id, body, before FROM (
    SELECT *, sum(size) OVER (ORDER BY tier, score DESC, created_at DESC, id ROWS UNBOUNDED PRECEDING) - size AS before
    FROM (
        SELECT created_at, id, size, body, (row_number() OVER () - 1) / ` + strconv.Itoa(RankWindow) + ` AS tier,
            ` + score + ` AS score
        FROM matches m ORDER BY tier, score DESC, created_at DESC, id ` + pageRows + `
    ) AS r
) AS w
WHERE before < @bytes
ORDER BY tier, score DESC, created_at DESC, id`)

// renderText returns the SQL for a shape with DriverText.
func renderText(s Shape) string {
	var sql, cursor string
	match := documentMatches
	const terms = "@terms::text || (SELECT terms FROM scope)"
	if s.Channel {
		sql += channelScope
		match += " AND d.channel_id = ANY (" + scopeIDs + ")"
	} else {
		sql += readerScope
		match += " AND (d.channel_id IS NULL OR d.channel_id IN (SELECT id FROM readable))"
	}
	if s.out == outHits {
		cursor = " AND " + afterCursor
	}
	sql += strings.NewReplacer("{match}", match, "{terms}", terms, "{checks}", checks(s), "{cursor}", cursor).
		Replace(textMatches)
	return sql + map[output]string{
		outRows:    rankedRows,
		outCount:   "\nSELECT count(*) FROM matches",
		outIDs:     "\nSELECT id FROM matches",
		outAuthors: "\nSELECT pubkey FROM matches",
		outHits:    "\nSELECT created_at, id, edit_id, " + score + " FROM matches m ORDER BY created_at DESC, id",
	}[s.out]
}
