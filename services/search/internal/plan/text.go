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

// RankWindow is the maximum number of matches that are ranked together. The newest come first, in order of
// score, followed by the next window, and so on.
const RankWindow = 100

// Step limits one statement for Hits, which starts no further segment once it has reached either field.
type Step struct {
	// Cost counts 1 for each candidate that the reader can read, and 1 more for each KiB of its text. Hidden
	// candidates cost nothing, or the place where a search stops would tell which words they have (P5).
	Cost int64
	// Segments counts the segments of time that have documents.
	Segments int64
}

// maxScopeTerms is the maximum number of authors or channels that are passed to the GIN index.
// Longer lists cost more there than as a filter.
const maxScopeTerms = 16

// maxGuestTerms is the number of a guest's channels up to which they are passed to the GIN index.
const maxGuestTerms = 256

// Hits plans one step of a full-text search, which finds up to limit matches. page.Offset must be 0. It
// returns false if nothing can match.
//
// Each row has a match's created_at, ID, edit_id, size and score, newest first, and two NULLs. If there are fewer
// than limit, a last row with a NULL ID has the created_at from which on the step has searched, or NULL if
// nothing is older. Its last two columns are the step's cost and number of segments. That row is missing if the
// reader has no access to the community.
func Hits(f *nostr.Filter, r access.Reader, page Page, limit int, step Step) (Plan, bool) {
	page.step = step
	return buildPage(f, r, outHits, &page, limit, 0)
}

// addText binds the arguments of DriverText. It returns false if nothing can match.
func (a arguments) addText(f *nostr.Filter, r access.Reader, page *Page) bool {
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
	a["programs"] = page.ByPrograms
	a["cost"] = page.step.Cost
	a["segments"] = page.step.Segments

	terms := []string{fmt.Sprintf("'!t%d'", r.Community)}
	if words := q.TSQuery(); words != "" {
		terms = append(terms, words)
	}
	if slices.Equal(f.Kinds, []nostr.Kind{nostr.KindMetadata}) { // for the time before documents_profiles is built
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

// textMatches is the statement for Hits. Its relation matches has up to @limit readable matches, newest first.
//
// A GIN index returns rows in no particular order, so it must visit every candidate to find the newest. The
// statement therefore asks it for one segment of time after another, and skips those without documents. Postgres
// evaluates the relation segments only as far as it is read.
//
// A segment of a large community has millions of documents. For a common word, it is much cheaper to read
// documents newest first and stop at the limit. The statement does that first if at least 1% of a sample matches.
// It gives the sample up if its first fifth has no match, so a rare word reads little before it asks the index.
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
    WHERE {sample} AND {readable} AND {match}
        AND CASE WHEN EXISTS (SELECT FROM (SELECT * FROM newest LIMIT 200) AS d WHERE {readable} AND {match})
            THEN EXISTS (SELECT FROM (SELECT * FROM newest LIMIT 1000) AS d WHERE {readable} AND {match} OFFSET 9) END
), last_scanned AS MATERIALIZED (
    SELECT ord, seq FROM scanned ORDER BY ord, seq LIMIT 1
), segments AS MATERIALIZED (
    WITH RECURSIVE walk (high, n, cost, found) AS (
        SELECT coalesce((SELECT ord FROM last_scanned), @high), 0::bigint, 0::bigint, NULL::tid[]
        WHERE ` + access.ReaderAdmitted + `
        UNION ALL
        SELECT s.low - 1, w.n + 1, w.cost + c.cost, c.found
        FROM (SELECT * FROM walk WHERE cost < @cost AND n < @segments) AS w
        CROSS JOIN LATERAL (
            SELECT greatest({start}, @low) AS low, ({query})::tsquery AS query FROM (
                SELECT d.ord FROM search.documents d WHERE d.community_id = @community AND d.ord BETWEEN @low AND w.high
                ORDER BY d.ord DESC LIMIT 1
            ) AS d OFFSET 0
        ) AS s
        CROSS JOIN LATERAL (
            SELECT coalesce(sum(1 + octet_length(d.words) / 1024)
                    FILTER (WHERE d.channel_id IS NOT NULL OR NOT (SELECT is_guest FROM reader)), 0) AS cost,
                array_agg(d.ctid) FILTER (WHERE {match} AND NOT EXISTS (
                    SELECT FROM last_scanned l WHERE (d.ord, d.seq) >= (l.ord, l.seq) OFFSET 0)) AS found
            FROM (
                SELECT d.ctid, d.* FROM search.documents d
                WHERE {index} @@ s.query AND d.community_id + 0 = @community AND d.ord + 0 BETWEEN s.low AND w.high
                OFFSET 0
            ) AS d
            WHERE {readable}
        ) AS c
    )
    SELECT * FROM walk
), matches AS MATERIALIZED (
    SELECT e.created_at, e.id, k.edit_id, e.size, k.words FROM (
        SELECT * FROM (
            SELECT * FROM scanned
            UNION ALL
            SELECT d.* FROM segments s CROSS JOIN LATERAL (
                SELECT * FROM search.documents d WHERE d.ctid = ANY (s.found) ORDER BY d.ord + 0 DESC, d.seq DESC
            ) AS d
            OFFSET 0
        ) AS e
        WHERE ` + reachedEvent + ` OFFSET 0
    ) AS k` + lookupBySeq + `{checks}
    WHERE ` + access.ReaderAdmitted + ` AND ` + access.UnexpiredEvent + ` AND ` + idMatches + `
        AND ` + authorMatches + ` AND ` + isCurrent + ` AND ` + afterCursor + `
        AND (@programs::boolean IS NULL OR @programs = ` + byProgram + `)
    LIMIT @limit
)
(SELECT created_at, id, edit_id, size, ` + score + `, NULL::bigint, NULL::bigint
FROM matches m ORDER BY created_at DESC, id)
UNION ALL
SELECT (SELECT (s.high + 1) >> 30 FROM search.documents d
        WHERE d.community_id = @community AND d.ord BETWEEN @low AND s.high ORDER BY d.ord DESC LIMIT 1),
    NULL, NULL, 0, 0, s.cost, s.n
FROM (SELECT * FROM segments ORDER BY n DESC LIMIT 1) AS s WHERE (SELECT count(*) FROM matches) < @limit`

// byProgram is true if event e is from an agent, a bot or the relay, which signs for workflows and webhooks.
var byProgram = `(` + access.OwnerOf("@community", "e.pubkey") + ` IS NOT NULL
            OR ` + access.Bot("@community", "e.pubkey") + `
            OR EXISTS (SELECT FROM ingest.relay_keys k WHERE k.pubkey = e.pubkey OFFSET 0))`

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

// readerChannels defines the relation readable, which has every channel that the reader can read. It only narrows
// a scan: the rules of package access still decide.
const readerChannels = `,
reader_keys AS MATERIALIZED (SELECT unnest(keys) AS key FROM reader),
readable AS MATERIALIZED (
    SELECT m.channel_id AS id FROM reader_keys q CROSS JOIN LATERAL (
        SELECT m.channel_id FROM ingest.channel_members m
        WHERE m.community_id = @community AND m.pubkey = q.key OFFSET 0
    ) AS m
    UNION ALL
    SELECT ch.id FROM ingest.channels ch
    WHERE ch.community_id = @community AND ch.visibility = 'open' AND NOT (SELECT is_guest FROM reader)
)`

// readerScope defines readerChannels, so that a match in another channel is dropped before it is sorted or counted.
//
// It also defines scope, whose GIN terms keep the index from returning what a guest cannot read. Outside
// channels, a guest reads only profiles and its own events.
var readerScope = readerChannels + `, scope AS MATERIALIZED (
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

// renderText returns the SQL for a shape with DriverText.
func renderText(s Shape) string {
	scope := readerScope
	readable := "(d.channel_id IS NULL OR d.channel_id IN (SELECT id FROM readable))"
	sample := "NOT (SELECT is_guest FROM reader)" // it would count the text outside channels that a guest cannot read
	if s.Channel {
		scope = channelScope
		sample = "true"
		readable = "d.channel_id = ANY (" + scopeIDs + ")"
	}
	const (
		terms   = "@terms::text || (SELECT terms FROM scope)"
		columns = "d.words, d.community_id, d.channel_id, d.author"
	)
	start := "d.ord >> 52 << 52" // as in search.segment_prefix
	index := "search.segment_terms(search.segment_prefix(d.community_id, d.ord), " + columns + ")"
	// Each quoted term gets the segment's prefix.
	query := "regexp_replace(" + terms + `, '''([^'']+'')',
                '''' || search.segment_prefix(@community, d.ord) || '\1', 'g')`
	if s.ByKind { // the index of profiles has no segments
		start = "0"
		index = "search.terms(" + columns + ")"
		query = terms
	}
	if s.ByKind {
		index = "d.kind = 0 AND " + index
	}
	return scope + strings.NewReplacer("{match}", documentMatches, "{readable}", readable, "{start}", start,
		"{sample}", sample, "{index}", index, "{query}", query, "{checks}", allowed(checks(s))).Replace(textMatches)
}
