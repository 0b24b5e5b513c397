package nostr

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
)

// Filter is a NIP-01 filter. A nil list matches any event. An empty list on the wire matches no
// event, and is decoded as a nil list with MatchesNothing set.
type Filter struct {
	IDs     []ID
	Authors []PubKey
	Kinds   []Kind
	// Tags holds the #x conditions, at most one per name. All must match.
	Tags []TagCondition
	// Since and Until bound created_at, both inclusive, in Unix seconds.
	Since, Until *int64
	// BeforeID is a paging cursor (a Buzz extension). Of the stored events created exactly at Until,
	// it selects those that sort after this ID. Match ignores it.
	BeforeID *ID
	// Limit is the maximum number of stored events to return. It is never negative and does not apply
	// to live events.
	Limit *int
	// Search is the optional NIP-50 query. Match ignores it.
	Search string
	// Graph requests a traversal instead of events. It can be combined only with Limit.
	Graph *Graph
	// Mentions makes a filter without #h match the live events of every channel that its reader can read. It needs
	// a #p condition that has only the reader's keys. Match ignores it.
	Mentions bool
	// MatchesNothing is set if any list was present but empty.
	MatchesNothing bool
}

// TagCondition matches an event that has a tag called Name whose first value is in Values.
type TagCondition struct {
	// Name is the [TagCode] of the tag's name, which is usually its only letter.
	Name byte
	// Values are compared byte by byte.
	Values []string
}

// Match reports whether e satisfies every condition in the filter (NIP-01). Only the first value of
// each tag is compared, and a tag without a value never matches. Limit and Search are ignored.
func (f *Filter) Match(e *Event) bool {
	if f.MatchesNothing ||
		(f.Since != nil && e.CreatedAt < *f.Since) ||
		(f.Until != nil && e.CreatedAt > *f.Until) ||
		(len(f.Kinds) > 0 && !slices.Contains(f.Kinds, e.Kind)) ||
		(len(f.Authors) > 0 && !slices.Contains(f.Authors, e.PubKey)) ||
		(len(f.IDs) > 0 && !slices.Contains(f.IDs, e.ID)) {
		return false
	}
	for i := range f.Tags {
		if !f.Tags[i].match(e.Tags) {
			return false
		}
	}
	return true
}

func (c *TagCondition) match(tags Tags) bool {
	skipped := -1
	if c.Name == 'p' {
		skipped = tags.Attribution()
	}
	for i, t := range tags {
		if len(t) < 2 || i == skipped {
			continue
		}
		if code, ok := TagCode(t[0]); ok && code == c.Name && slices.Contains(c.Values, t[1]) {
			return true
		}
	}
	return false
}

// Tag returns the values of the named tag condition and reports whether the condition is present.
func (f *Filter) Tag(name byte) ([]string, bool) {
	for i := range f.Tags {
		if f.Tags[i].Name == name {
			return f.Tags[i].Values, true
		}
	}
	return nil, false
}

// AppendJSON appends the filter as a JSON object. If MatchesNothing is set, it writes "ids":[]
// instead of f.IDs.
func (f *Filter) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	start := len(dst)
	key := func(k string) {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		dst = append(dst, '"')
		dst = append(dst, k...)
		dst = append(dst, '"', ':')
	}
	ids := f.IDs
	if f.MatchesNothing {
		ids = nil
	}
	if len(ids) > 0 || f.MatchesNothing {
		key("ids")
		dst = appendList(dst, ids, func(dst []byte, id ID) []byte { return appendHex(dst, id[:]) })
	}
	if len(f.Authors) > 0 {
		key("authors")
		dst = appendList(dst, f.Authors, func(dst []byte, p PubKey) []byte { return appendHex(dst, p[:]) })
	}
	if len(f.Kinds) > 0 {
		key("kinds")
		dst = appendList(dst, f.Kinds, func(dst []byte, k Kind) []byte {
			return strconv.AppendUint(dst, uint64(k), 10)
		})
	}
	for _, c := range f.Tags {
		key("#" + TagName(c.Name))
		dst = appendList(dst, c.Values, AppendString)
	}
	if f.Since != nil {
		key("since")
		dst = strconv.AppendInt(dst, *f.Since, 10)
	}
	if f.Until != nil {
		key("until")
		dst = strconv.AppendInt(dst, *f.Until, 10)
	}
	if f.BeforeID != nil {
		key("before_id")
		dst = appendHex(dst, f.BeforeID[:])
	}
	if f.Limit != nil {
		key("limit")
		dst = strconv.AppendInt(dst, int64(*f.Limit), 10)
	}
	if f.Search != "" {
		key("search")
		dst = AppendString(dst, f.Search)
	}
	if f.Mentions {
		key("mentions")
		dst = append(dst, "true"...)
	}
	if g := f.Graph; g != nil {
		key("_graph")
		dst = fmt.Appendf(dst, `["%s",%d,%s,%s]`, g.Seed, g.Depth, AppendString(nil, g.Edge), AppendString(nil, g.Direction))
	}
	return append(dst, '}')
}

func appendList[T any](dst []byte, list []T, appendElem func([]byte, T) []byte) []byte {
	dst = append(dst, '[')
	for i, v := range list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendElem(dst, v)
	}
	return append(dst, ']')
}

func appendHex(dst, b []byte) []byte {
	dst = append(dst, '"')
	dst = hex.AppendEncode(dst, b)
	return append(dst, '"')
}
