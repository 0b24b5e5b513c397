package plan

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/postgres"
)

// Plan is a SQL statement with its arguments.
type Plan struct {
	// Shape identifies the statement.
	Shape Shape
	// SQL is one of the statements returned by All.
	SQL string
	// Args are the positional arguments.
	Args []any
}

// maxAddresses is the maximum number of (kind, author) pairs for DriverAddress. Above it, an
// ordered index scan is cheaper.
const maxAddresses = 4096

// Rows plans a query for up to limit events. The result ends with the event that brings the total
// JSON size to maxBytes or more. It returns false if nothing can match.
func Rows(f *nostr.Filter, r access.Reader, limit int, maxBytes int64) (Plan, bool) {
	return build(f, r, outRows, limit, maxBytes)
}

// Page holds pagination and matching options.
type Page struct {
	// After is an optional event ID. Events created exactly at the filter's Until match only if their
	// ID is greater. For full-text search, only Hits supports it.
	After []byte
	// Offset is the number of events to skip. It must not be negative.
	Offset int
	// TopLevel excludes replies that were not broadcast. The filter must have one channel and no
	// search query.
	TopLevel bool
	// Prefix matches the last word of the search query as a prefix.
	Prefix bool
	// RankedAt is the time from which recency is scored, in Unix seconds. It defaults to the reader's.
	RankedAt int64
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

// Keys plans a query for the created_at and ID of the newest limit events. The filter must have no
// search query. It returns false if nothing can match.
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
	if f.MatchesNothing || limit <= 0 || (f.Since != nil && f.Until != nil && *f.Since > *f.Until) {
		return Plan{}, false
	}
	channels, ok := channelsOf(f)
	if !ok {
		return Plan{}, false
	}
	tags := tagsOf(f)
	driver := chooseDriver(f, channels, tags)
	s := Shape{
		Driver: driver, Channel: channels != nil, Audience: needsAudienceCheck(f.Kinds),
		Paged: page != nil, out: out,
	}
	a := arguments{
		"community": int64(r.Community),
		"keys":      keysOf(r.Keys),
		"now":       r.Now,
		"since":     bound(f.Since, math.MinInt64),
		"until":     bound(f.Until, math.MaxInt64),
		"ids":       idsOf(f.IDs),
		"authors":   authorsOf(f.Authors),
		"kinds":     kindsOf(f.Kinds),
		"channels":  channels,
		"limit":     int64(limit),
		"bytes":     maxBytes,
	}
	if page != nil {
		s.TopLevel = page.TopLevel
		a["rows"] = int64(rows)
		a["offset"] = int64(page.Offset)
		a["cursor"] = a["until"]
		a["after"] = append([]byte{}, page.After...)
	}
	if driver == DriverText && !a.addText(f, r, page, out) {
		return Plan{}, false
	}
	if driver == DriverTag || driver == DriverAction {
		t := tags[0]
		tags = tags[1:]
		a["tag"] = t.name
		if len(t.values) == 1 {
			a["value"] = t.values[0]
		} else {
			s.MultiValue = true
			a["values"] = t.values
		}
	}
	s.Tags = a.addTags(tags)
	if out == outRows && driver.canStep() && !s.TopLevel && a.driverValues(driver)*limit >= stepThreshold {
		s.Stepped = true
		a.addSteps(r.Now)
	}
	st := statementOf(s)
	p := Plan{Shape: s, SQL: st.sql, Args: make([]any, len(st.params))}
	for i, name := range st.params {
		p.Args[i] = a[name]
	}
	return p, true
}

// arguments maps parameter names to values. A nil slice is sent as NULL and means no restriction.
type arguments map[string]any

// addTags binds the tag conditions that are checked per candidate and returns the form to use.
func (a arguments) addTags(tags []condition) TagChecks {
	switch len(tags) {
	case 0:
		return NoTags
	case 1:
		a["tag1"] = tags[0].name
		a["values1"] = tags[0].values
		return OneTag
	}
	var names []string
	var values [][]byte
	for _, t := range tags {
		for _, v := range t.values {
			names = append(names, t.name)
			values = append(values, v)
		}
	}
	a["names"] = names
	a["namevalues"] = values
	a["conditions"] = int64(len(tags))
	return ManyTags
}

// stepThreshold is the worst-case candidate count at which a query is split into time steps.
const stepThreshold = 2000

// Lookback of the first two steps, in seconds.
const (
	firstStep  = 24 * 60 * 60
	secondStep = 30 * firstStep
)

// driverValues returns the number of values that d scans separately.
func (a arguments) driverValues(d Driver) int {
	switch d {
	case DriverChannel:
		return len(a["channels"].([]string))
	case DriverAuthors:
		return len(a["authors"].([][]byte))
	case DriverKinds:
		return len(a["kinds"].([]int32))
	default:
		return 1
	}
}

// addSteps splits [since, until] into three disjoint ranges, newest first. A range may be empty.
func (a arguments) addSteps(now int64) {
	since := a["since"].(int64)
	until := a["until"].(int64)
	newest := max(min(until, now), math.MinInt64+secondStep+1)
	first := newest - firstStep
	second := newest - secondStep
	a["since1"] = max(since, first)
	a["until1"] = until
	a["since2"] = max(since, second)
	a["until2"] = min(until, first-1)
	a["since3"] = since
	a["until3"] = min(until, second-1)
}

// chooseDriver selects the driver as described in the package comment. DriverTag and DriverAction
// scan tags[0].
func chooseDriver(f *nostr.Filter, channels []string, tags []condition) Driver {
	switch {
	case f.Search != "":
		return DriverText
	case len(f.IDs) > 0:
		return DriverIDs
	case len(f.Authors) > 0 && allAddressed(f.Kinds) && len(f.Kinds)*len(f.Authors) <= maxAddresses:
		return DriverAddress
	case len(tags) > 0 && isAction(&tags[0], f.Kinds):
		return DriverAction
	case len(tags) > 0 && !tags[0].unselective:
		return DriverTag
	case channels != nil:
		return DriverChannel
	case len(f.Authors) > 0:
		return DriverAuthors
	case len(tags) > 0:
		return DriverTag
	case len(f.Kinds) > 0:
		return DriverKinds
	default:
		return DriverTime
	}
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
		return kind.Of(k).Readers != kind.Public
	})
}

// condition is a tag condition other than #h.
type condition struct {
	name        string
	values      [][]byte // sorted, distinct postgres.TagKey values
	unselective bool
}

// tagsOf returns the tag conditions other than #h, best driver first: selective tags, then fewest
// values. Ties are broken by name so that equal filters get equal plans.
func tagsOf(f *nostr.Filter) []condition {
	var tags []condition
	for _, c := range f.Tags {
		if c.Name == 'h' {
			continue
		}
		tags = append(tags, condition{
			name: string([]byte{c.Name}), values: tagKeys(c.Values), unselective: isUnselective(c.Name),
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

// isAction reports whether the partial index event_tags_action can serve c and kinds.
func isAction(c *condition, kinds []nostr.Kind) bool {
	return c.name == "p" && len(c.values) == 1 && len(kinds) > 0 &&
		!slices.ContainsFunc(kinds, func(k nostr.Kind) bool { return kind.Of(k).Feeds&kind.NeedsAction == 0 })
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

// keysOf converts the reader's keys. The result is never nil: an anonymous reader must be an empty
// array, not NULL.
func keysOf(keys []nostr.PubKey) [][]byte {
	list := make([][]byte, len(keys))
	for i := range keys {
		list[i] = keys[i][:]
	}
	return list
}

func idsOf(ids []nostr.ID) [][]byte {
	list := make([][]byte, 0, len(ids))
	for i := range ids {
		list = append(list, ids[i][:])
	}
	return distinct(list)
}

func authorsOf(authors []nostr.PubKey) [][]byte {
	list := make([][]byte, 0, len(authors))
	for i := range authors {
		list = append(list, authors[i][:])
	}
	return distinct(list)
}

func tagKeys(values []string) [][]byte {
	list := make([][]byte, 0, len(values))
	for _, v := range values {
		list = append(list, postgres.TagKey(v))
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
