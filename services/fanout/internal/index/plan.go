package index

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Plan holds the precomputed index keys of a subscription's filters. Planning is about half the
// cost of indexing a large filter, so it is a separate step that can run in another goroutine. A
// Plan is immutable and may be added to several indexes.
type Plan struct{ filters []filterPlan }

// filterPlan is one filter of a Plan.
type filterPlan struct {
	keys     []key
	residual nostr.Filter // conditions not covered by keys
	// tagged holds the kinds whose tags the filter tests, or anyKind.
	tagged []int32
	reach  access.Reach
}

// NewPlan plans a set of filters that are combined with OR. The caller must not modify them
// afterward.
func NewPlan(filters []nostr.Filter) Plan {
	p := Plan{filters: make([]filterPlan, 0, len(filters))}
	for i := range filters {
		if !filters[i].MatchesNothing {
			keys, residual := plan(&filters[i])
			p.filters = append(p.filters, filterPlan{keys, residual, taggedKinds(&filters[i]), access.ReachOf(&filters[i])})
		}
	}
	return p
}

func taggedKinds(f *nostr.Filter) (kinds []int32) {
	switch {
	case len(f.Tags) == 0:
		return nil
	case len(f.Kinds) == 0 || len(f.Kinds) > maxPairs:
		return []int32{anyKind}
	}
	for _, k := range f.Kinds {
		kinds = append(kinds, int32(k))
	}
	return kinds
}

// Or returns a plan that matches what either p or q matches.
func (p Plan) Or(q Plan) Plan {
	if len(p.filters) == 0 {
		return q
	}
	return Plan{slices.Concat(p.filters, q.filters)}
}

// plan returns the distinct index keys for f and the conditions that they do not cover. Every event
// that matches f hits at least one key.
func plan(f *nostr.Filter) ([]key, nostr.Filter) {
	residual := *f
	residual.Limit = nil
	residual.Search = ""
	var base key
	var values []string
	tag := selectiveTag(f.Tags)
	switch {
	case len(f.IDs) > 0:
		// An ID identifies a single event, so adding kinds would not make the keys more selective.
		values = strings32(f.IDs)
		residual.IDs = nil
		return keysOf(key{dim: dimID}, values, nil), residual
	case tag >= 0:
		base = key{dim: dimTag, tag: f.Tags[tag].Name}
		values = distinct(f.Tags[tag].Values)
		residual.Tags = slices.Delete(slices.Clone(f.Tags), tag, tag+1)
	case len(f.Authors) > 0:
		base = key{dim: dimAuthor}
		values = strings32(f.Authors)
		residual.Authors = nil
	case len(f.Kinds) > 0:
		residual.Kinds = nil
		return keysOf(key{dim: dimKind}, []string{""}, f.Kinds), residual
	default:
		return keysOf(key{dim: dimAll}, []string{""}, nil), residual
	}
	if kinds := distinct(f.Kinds); len(kinds) > 0 && len(kinds)*len(values) <= maxPairs {
		residual.Kinds = nil
		return keysOf(base, values, kinds), residual
	}
	return keysOf(base, values, nil), residual
}

// selectiveTag returns the position of the best tag condition to index, or -1 if none qualifies. It
// prefers #p, then the condition with the fewest values.
func selectiveTag(tags []nostr.TagCondition) int {
	best := -1
	for i := range tags {
		switch {
		case tags[i].Name == 'p':
			return i
		case best < 0 || len(tags[i].Values) < len(tags[best].Values):
			best = i
		}
	}
	return best
}

// keysOf returns one key per (value, kind) pair, or per value if kinds is empty.
func keysOf(base key, values []string, kinds []nostr.Kind) []key {
	kinds = distinct(kinds)
	keys := make([]key, 0, len(values)*max(1, len(kinds)))
	for _, v := range values {
		base.value = v
		if len(kinds) == 0 {
			base.kind = anyKind
			keys = append(keys, base)
		}
		for _, k := range kinds {
			base.kind = int32(k)
			keys = append(keys, base)
		}
	}
	return keys
}

// isEmpty reports whether f has no conditions.
func isEmpty(f *nostr.Filter) bool {
	return len(f.IDs) == 0 && len(f.Authors) == 0 && len(f.Kinds) == 0 && len(f.Tags) == 0 &&
		f.Since == nil && f.Until == nil
}

// strings32 converts 32-byte values to distinct strings.
func strings32[T ~[32]byte](values []T) []string {
	out := make([]string, len(values))
	for i, v := range values {
		out[i] = string(v[:])
	}
	return distinct(out)
}

// distinct returns a sorted copy of values without duplicates.
func distinct[T ~string | ~uint16](values []T) []T {
	out := slices.Clone(values)
	slices.Sort(out)
	return slices.Compact(out)
}
