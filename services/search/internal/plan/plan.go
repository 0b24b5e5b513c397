package plan

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

// Plan is a SQL statement with its arguments.
type Plan struct {
	// Shape identifies the statement.
	Shape Shape
	// SQL is one of the statements returned by All.
	SQL string
	// Args are the positional arguments.
	Args []any

	// request is nil for a plan from Resume, whose driver is fixed.
	request *request
	// refined is true once Refine has run.
	refined bool
}

// CheckChannels makes a plan from Rows also return which of the channels the reader can read.
func (p *Plan) CheckChannels(channels []string) { p.set("subscribed", channels) }

// set changes an argument that p's statement has.
func (p *Plan) set(name string, value any) {
	p.request.args[name] = value
	p.Args[slices.Index(statementOf(p.Shape).params, name)] = value
}

// Reader returns the first key of the reader, or zero for an anonymous one. p must not be from Resume.
func (p *Plan) Reader() (key nostr.PubKey) {
	if keys := p.request.args["keys"].([][]byte); len(keys) > 0 {
		key = nostr.PubKey(keys[0])
	}
	return key
}

// Rows plans a query for up to limit events. The result ends with the event that brings the total
// JSON size to maxBytes or more. It returns false if nothing can match. The filter must have no search
// query; only Hits accepts one.
//
// Each row has whether the server is a standby, the epoch and seq of the community's head, an
// event's created_at, ID and body, and, only in the first row, the result of CheckChannels. If no
// event matches, there is one row whose event columns are NULL. A row whose ID is empty is no event: it
// says that a scan has overrun. The caller must then discard all rows and call [Plan.NoteOverrun].
func Rows(f *nostr.Filter, r access.Reader, limit int, maxBytes int64) (Plan, bool) {
	return build(f, r, outRows, limit, maxBytes)
}

// Found is like Rows for the events that a search has found, which may be in a system channel that it named.
func Found(ids []nostr.ID, r access.Reader, maxBytes int64) (Plan, bool) {
	p, ok := Rows(&nostr.Filter{IDs: ids}, r, len(ids), maxBytes)
	if ok {
		p.set("system", true)
	}
	return p, ok
}

// Page holds pagination and matching options.
type Page struct {
	// After is an optional event ID. Events created exactly at the filter's Until match only if their
	// ID is greater.
	After []byte
	// Offset is the number of events to skip. It must not be negative.
	Offset int
	// TopLevel excludes replies that were not broadcast. The filter must have one channel and no
	// search query.
	TopLevel bool
	// Prefix matches the last word of the search query as a prefix.
	Prefix bool
	// NewestFirst orders the matches of a search by time instead of by score.
	NewestFirst bool
	// ByPrograms, if set, limits a search to the events of programs if it is true, and of people if it is false.
	ByPrograms *bool
	// RankedAt is the time from which recency is scored, in Unix seconds. It defaults to the reader's.
	RankedAt int64

	step Step // the argument of Hits
}

// PagedRows is like Rows but applies page.
func PagedRows(f *nostr.Filter, r access.Reader, page Page, limit int, maxBytes int64) (Plan, bool) {
	return buildPage(f, r, outRows, &page, limit, maxBytes)
}

// Count plans a query for the number of matches, capped at limit. It returns false if nothing can
// match.
func Count(f *nostr.Filter, r access.Reader, limit int) (Plan, bool) {
	return build(f, r, outCount, limit, 0)
}

// IDs plans a query for up to limit distinct, unordered event IDs. It is used to count the union of
// several filters. It returns false if nothing can match.
func IDs(f *nostr.Filter, r access.Reader, limit int) (Plan, bool) {
	return build(f, r, outIDs, limit, 0)
}

// Keys plans a query for the created_at and ID of the newest limit events. It returns false if
// nothing can match.
func Keys(f *nostr.Filter, r access.Reader, limit int) (Plan, bool) {
	return build(f, r, outKeys, limit, 0)
}

// Authors plans a query for the author of each of up to limit events, unordered. Each tag condition
// must have only one value. It returns false if nothing can match.
func Authors(f *nostr.Filter, r access.Reader, limit int) (Plan, bool) {
	return build(f, r, outAuthors, limit, 0)
}

func build(f *nostr.Filter, r access.Reader, out output, limit int, maxBytes int64) (Plan, bool) {
	return buildPage(f, r, out, nil, limit, maxBytes)
}

// buildPage selects a statement and binds its arguments. page may be nil.
func buildPage(f *nostr.Filter, r access.Reader, out output, page *Page, limit int, maxBytes int64) (Plan, bool) {
	rows := limit
	if page != nil {
		limit += page.Offset
	}
	s, a, ok := prepare(f, r, limit, maxBytes)
	if !ok {
		return Plan{}, false
	}
	s.out = out
	if page != nil {
		s.Paged = true
		s.TopLevel = page.TopLevel
		a.addPage(page, rows)
	}
	q := &request{
		shape: s, args: a, tags: tagsOf(f), kinds: f.Kinds, channels: a["channels"].([]string), now: r.Now,
		rows: int64(rows),
	}
	if out == outHits && !a.addText(f, r, page) {
		return Plan{}, false
	}
	q.since = a["since"].(int64)
	q.until = a["until"].(int64)
	q.restrict(q.since, true)
	return q.plan(q.firstScan()), true
}

// prepare returns the parts of the shape and the arguments that do not depend on the driver. It
// returns false if nothing can match.
func prepare(f *nostr.Filter, r access.Reader, limit int, maxBytes int64) (Shape, arguments, bool) {
	channels, ok := channelsOf(f)
	unsatisfiable := slices.ContainsFunc(f.Tags, func(c nostr.TagCondition) bool { return len(c.Values) == 0 })
	emptyRange := f.Since != nil && f.Until != nil && *f.Since > *f.Until
	if !ok || unsatisfiable || emptyRange || f.MatchesNothing || limit <= 0 {
		return Shape{}, nil, false
	}
	omitted, _ := access.OmittedNotices(f)
	return Shape{Channel: channels != nil, Audience: needsAudienceCheck(f.Kinds)}, arguments{
		"community":  int64(r.Community),
		"keys":       nostr.ByteSlices(r.Keys), // an anonymous reader must be an empty array, not NULL
		"now":        r.Now,
		"since":      bound(f.Since, math.MinInt64),
		"until":      bound(f.Until, math.MaxInt64),
		"cursor":     int64(math.MaxInt64),
		"ids":        distinct(nostr.ByteSlices(f.IDs)),
		"authors":    distinct(nostr.ByteSlices(f.Authors)),
		"kinds":      kindsOf(f.Kinds),
		"channels":   channels,
		"subscribed": []string(nil),
		"limit":      int64(limit),
		"offset":     int64(0),
		"bytes":      maxBytes,
		"system":     access.ReachOf(f).Has(access.SystemEvents),
		"omitted":    omitted,
	}, true
}

// arguments maps parameter names to values. A nil slice is sent as NULL and means no restriction.
type arguments map[string]any

// bind returns the plan for s.
func (a arguments) bind(s Shape) Plan {
	st := statementOf(s)
	return Plan{Shape: s, SQL: st.sql, Args: a.list(st)}
}

// list returns the positional arguments of st.
func (a arguments) list(st statement) []any {
	list := make([]any, len(st.params))
	for i, name := range st.params {
		list[i] = a[name]
	}
	return list
}

// addPage binds the arguments of a page of up to rows events.
func (a arguments) addPage(page *Page, rows int) {
	a["rows"] = int64(rows)
	a["offset"] = int64(page.Offset)
	a["after"] = []byte{}
	if until := a["until"].(int64); len(page.After) > 0 && until >= 0 && until <= commitlog.MaxCreatedAt {
		a["after"] = page.After
		a["cursor"] = commitlog.Ord(until, nostr.ID(page.After))
	}
}

// addRange binds the bounds on ord for a range of time that ends at the cursor or earlier.
func (a arguments) addRange(suffix string, since, until int64) {
	low, high := commitlog.OrdRange(since, until)
	a["low"+suffix] = low
	a["high"+suffix] = min(high, a["cursor"].(int64))
}

// addTags binds the tag conditions that are checked per candidate and reports whether there are any.
func (a arguments) addTags(tags []condition) bool {
	var values [][]byte
	for _, t := range tags {
		values = append(values, t.values...)
	}
	a["tags"] = values
	return len(tags) > 0
}

// stepThreshold is the worst-case candidate count at which a query is split into time steps.
const stepThreshold = 2000

// Lookback of the first two steps, in seconds.
const (
	firstStep  = 24 * 60 * 60
	secondStep = 30 * firstStep
)

// driverValues returns the number of ranges of an index that s scans separately.
func (a arguments) driverValues(s Shape) int {
	n := 1
	switch s.Driver {
	case DriverChannel:
		n = len(a["channels"].([]string))
	case DriverAuthors:
		n = len(a["authors"].([][]byte))
	case DriverKinds:
		n = len(a["kinds"].([]int32))
	case DriverTag:
		n = len(a["values"].([][]byte))
	default:
	}
	switch {
	case s.ByKind:
		return n * len(a["kinds"].([]int32))
	case s.ByAuthor:
		return n * len(a["authors"].([][]byte))
	}
	return n
}

// lastTime returns the time from which the steps look back. A filter that fits in the first step, as an
// app's replay after a reconnect does, is not stepped, because the statement costs more to start and to sort.
func (a arguments) lastTime(now int64) int64 {
	return max(min(a["until"].(int64), now), math.MinInt64+secondStep+1)
}

// addSteps splits [since, until] into three disjoint ranges, newest first. A range may be empty.
func (a arguments) addSteps(now int64) {
	since := a["since"].(int64)
	until := a["until"].(int64)
	newest := a.lastTime(now)
	first := newest - firstStep
	second := newest - secondStep
	a.addRange("1", max(since, first), until)
	a.addRange("2", max(since, second), min(until, first-1))
	a.addRange("3", since, min(until, second-1))
}

// allAddressed reports whether kinds is non-empty and all are replaceable or addressable.
func allAddressed(kinds []nostr.Kind) bool {
	for _, k := range kinds {
		if !k.IsReplaceable() && !k.IsAddressable() {
			return false
		}
	}
	return len(kinds) > 0
}

// needsAudienceCheck reports whether a filter on kinds can match events with a restricted audience.
func needsAudienceCheck(kinds []nostr.Kind) bool {
	return len(kinds) == 0 || slices.ContainsFunc(kinds, func(k nostr.Kind) bool {
		return kind.Of(k).Readers != kind.Public || slices.Contains(kind.Confinable(), k)
	})
}

// condition is a tag condition other than #h.
type condition struct {
	name        string
	values      [][]byte // sorted, distinct results of encodeTag
	unselective bool
}

// tagsOf returns the tag conditions other than #h, best driver first: selective tags, then fewest
// values. Ties are broken by name so that equal filters get equal plans.
func tagsOf(f *nostr.Filter) []condition {
	var tags []condition
	_, typesAreOmitted := access.OmittedNotices(f)
	for _, c := range f.Tags {
		if c.Name == 'h' || c.Name == 't' && typesAreOmitted {
			continue
		}
		tags = append(tags, condition{
			name: string([]byte{c.Name}), values: encodeTags(c), unselective: isUnselective(c.Name),
		})
	}
	slices.SortFunc(tags, func(x, y condition) int {
		if x.unselective != y.unselective {
			if x.unselective {
				return 1
			}
			return -1
		}
		return cmp.Or(cmp.Compare(len(x.values), len(y.values)), cmp.Compare(x.name, y.name))
	})
	return tags
}

// isUnselective reports whether the tag holds a category that many events share: a kind, label or
// label namespace.
func isUnselective(name byte) bool {
	switch name {
	case 'k', 'K', 'l', 'L':
		return true
	}
	return false
}

// channelsOf returns the valid channel IDs in #h, or nil if f has no #h. It returns false if #h
// contains only invalid IDs.
func channelsOf(f *nostr.Filter) ([]string, bool) {
	values, ok := f.Tag('h')
	if !ok {
		return nil, true
	}
	channels := make([]string, 0, len(values))
	for _, v := range values {
		if nostr.ValidChannelID(v) {
			channels = append(channels, v)
		}
	}
	slices.Sort(channels)
	return slices.Compact(channels), len(channels) > 0
}

func bound(v *int64, fallback int64) int64 {
	if v == nil {
		return fallback
	}
	return *v
}

func authorKeys(authors [][]byte) []int64 {
	keys := make([]int64, len(authors))
	for i, author := range authors {
		keys[i] = commitlog.AuthorKey(nostr.PubKey(author))
	}
	return keys
}

// encodeTag returns the input of commitlog.IndexKey without the salt, which only the database has.
func encodeTag(name byte, value string) []byte {
	return append([]byte{name}, postgres.TagKey(value)...)
}

func encodeTags(c nostr.TagCondition) [][]byte {
	list := make([][]byte, 0, len(c.Values))
	for _, v := range c.Values {
		list = append(list, encodeTag(c.Name, v))
	}
	return distinct(list)
}

func kindsOf(kinds []nostr.Kind) []int32 {
	if len(kinds) == 0 {
		return nil
	}
	list := make([]int32, len(kinds))
	for i, k := range kinds {
		list[i] = int32(k)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// distinct sorts list and removes duplicates, which would produce duplicate candidates. It returns
// nil for an empty list.
func distinct(list [][]byte) [][]byte {
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, bytes.Compare)
	return slices.CompactFunc(list, bytes.Equal)
}
