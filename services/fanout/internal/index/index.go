package index

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// maxPairs is the maximum number of (value, kind) keys for one filter. A filter that would need
// more is indexed by value only.
const maxPairs = 64

// anyKind marks a key that matches every kind.
const anyKind = -1

// dimension is the event attribute that a key refers to.
type dimension uint8

const (
	dimAll dimension = iota
	dimID
	dimTag
	dimAuthor
	dimKind
	dimensions
)

// key identifies a posting list.
type key struct {
	dim   dimension
	tag   byte   // nostr.TagCode, for dimTag
	kind  int32  // or anyKind
	value string // 32 bytes for dimID and dimAuthor, the tag's first value for dimTag
}

// Index maps events to matching subscriptions, identified by values of type V. Create one with New.
// It is not safe for concurrent use, even for matching.
type Index[V any] struct {
	postings map[key]*posting[V]
	// dims and tags count the posting lists per dimension and tag letter, so that lookup can skip
	// unused ones.
	dims [dimensions]int
	tags [256]int
	// tagged counts the filters that test the tags of each kind, or of anyKind.
	tagged map[int32]int
	// generation increases with each match pass. Stamping entries and filters with it avoids a
	// per-call visited set.
	generation uint64
	entries    int
	hits       []*posting[V] // reused by Match
}

// posting is the unordered list of filters under one key.
type posting[V any] struct {
	key   key
	slots []slot[V]
}

// slot is an element of a posting list. filter.refs[ref] points back to it.
type slot[V any] struct {
	filter *filter[V]
	ref    int
}

// ref locates a filter in a posting list, for constant-time removal.
type ref[V any] struct {
	posting *posting[V]
	at      int
}

// filter is one filter of an entry.
type filter[V any] struct {
	entry *Entry[V]
	// residual holds the conditions that the filter's keys do not cover.
	residual nostr.Filter
	// covered is true if residual is empty, so that a key hit is a match.
	covered bool
	tagged  []int32 // see filterPlan
	reach   access.Reach
	refs    []ref[V]
	tested  uint64 // last generation in which it was tested
}

// Entry is a subscription in an Index.
type Entry[V any] struct {
	value   V
	filters []*filter[V]
	matched uint64 // last generation in which it matched
}

// New returns an empty index.
func New[V any]() *Index[V] {
	return &Index[V]{postings: make(map[key]*posting[V]), tagged: make(map[int32]int)}
}

// Len returns the number of entries.
func (x *Index[V]) Len() int { return x.entries }

// Add indexes the filters of plan under v and returns the entry to pass to Remove.
func (x *Index[V]) Add(v V, plan Plan) *Entry[V] {
	e := &Entry[V]{value: v}
	for i := range plan.filters {
		planned := &plan.filters[i]
		f := &filter[V]{
			entry: e, residual: planned.residual, covered: isEmpty(&planned.residual), refs: make([]ref[V], len(planned.keys)),
			tagged: planned.tagged, reach: planned.reach,
		}
		for _, kind := range f.tagged {
			x.tagged[kind]++
		}
		for n, k := range planned.keys {
			p := x.posting(k)
			f.refs[n] = ref[V]{posting: p, at: len(p.slots)}
			p.slots = append(p.slots, slot[V]{filter: f, ref: n})
		}
		e.filters = append(e.filters, f)
	}
	x.entries++
	return e
}

// Remove removes e from the index. It is idempotent.
func (x *Index[V]) Remove(e *Entry[V]) {
	if e.filters == nil && e.matched == removed {
		return
	}
	for _, f := range e.filters {
		for _, r := range f.refs {
			x.drop(r)
		}
		for _, kind := range f.tagged {
			x.tagged[kind]--
			if x.tagged[kind] == 0 {
				delete(x.tagged, kind)
			}
		}
	}
	e.filters = nil
	e.matched = removed
	x.entries--
}

// removed is the value of Entry.matched after Remove.
const removed = ^uint64(0)

// NeedsTags reports whether the matches of an event of kind k can depend on its tags.
func (x *Index[V]) NeedsTags(k nostr.Kind) bool {
	return x.tagged[anyKind] > 0 || x.tagged[int32(k)] > 0
}

// Match appends the values of the entries that match e to dst and returns the extended slice. Each
// value appears once, in unspecified order.
func (x *Index[V]) Match(e *nostr.Event, dst []V) []V { return x.MatchWithReach(e, 0, dst) }

// MatchWithReach is like Match but considers only the filters that have the needed reach.
func (x *Index[V]) MatchWithReach(e *nostr.Event, needed access.Reach, dst []V) []V {
	x.generation++
	return x.match(e, needed, x.generation, dst)
}

// MatchWithSubject is like Match but treats subject as a second author of e.
func (x *Index[V]) MatchWithSubject(e *nostr.Event, subject nostr.PubKey, dst []V) []V {
	x.generation++
	first := x.generation
	dst = x.match(e, 0, first, dst)
	x.generation++ // test each filter again
	asSubject := *e
	asSubject.PubKey = subject
	return x.match(&asSubject, 0, first, dst)
}

// match appends the matching entries, except those already matched in generation since or later.
func (x *Index[V]) match(e *nostr.Event, needed access.Reach, since uint64, dst []V) []V {
	for _, p := range x.lookup(e) {
		for i := range p.slots {
			f := p.slots[i].filter
			if f.entry.matched >= since || f.tested == x.generation || !f.reach.Has(needed) {
				continue
			}
			f.tested = x.generation
			if f.covered || f.residual.Match(e) {
				f.entry.matched = x.generation
				if len(dst) == cap(dst) {
					dst = slices.Grow(dst, len(p.slots)-i) // the rest of the list is likely to match too
				}
				dst = append(dst, f.entry.value)
			}
		}
	}
	return dst
}

// lookup returns the posting lists for e's values. The result is valid until the next call.
func (x *Index[V]) lookup(e *nostr.Event) []*posting[V] {
	x.hits = x.hits[:0]
	kind := int32(e.Kind)
	if x.dims[dimID] > 0 {
		x.hit(x.postings[key{dim: dimID, kind: anyKind, value: string(e.ID[:])}])
	}
	if x.dims[dimTag] > 0 {
		skipped := e.Tags.Attribution()
		for i, t := range e.Tags {
			code, ok := nostr.TagCode(t.Key())
			if !ok || len(t) < 2 || x.tags[code] == 0 || i == skipped {
				continue
			}
			x.hit(x.postings[key{dim: dimTag, tag: code, kind: kind, value: t[1]}])
			x.hit(x.postings[key{dim: dimTag, tag: code, kind: anyKind, value: t[1]}])
		}
	}
	if x.dims[dimAuthor] > 0 {
		x.hit(x.postings[key{dim: dimAuthor, kind: kind, value: string(e.PubKey[:])}])
		x.hit(x.postings[key{dim: dimAuthor, kind: anyKind, value: string(e.PubKey[:])}])
	}
	if x.dims[dimKind] > 0 {
		x.hit(x.postings[key{dim: dimKind, kind: kind}])
	}
	if x.dims[dimAll] > 0 {
		x.hit(x.postings[key{dim: dimAll, kind: anyKind}])
	}
	return x.hits
}

func (x *Index[V]) hit(p *posting[V]) {
	if p != nil {
		x.hits = append(x.hits, p)
	}
}

// posting returns the posting list for k, creating it if necessary.
func (x *Index[V]) posting(k key) *posting[V] {
	p := x.postings[k]
	if p == nil {
		p = &posting[V]{key: k}
		x.postings[k] = p
		x.dims[k.dim]++
		x.tags[k.tag]++
	}
	return p
}

// drop removes a filter from a posting list by swapping it with the last slot.
func (x *Index[V]) drop(r ref[V]) {
	p := r.posting
	last := len(p.slots) - 1
	moved := p.slots[last]
	p.slots[r.at] = moved
	moved.filter.refs[moved.ref].at = r.at
	p.slots[last] = slot[V]{}
	p.slots = p.slots[:last]
	if last == 0 {
		delete(x.postings, p.key)
		x.dims[p.key.dim]--
		x.tags[p.key.tag]--
	}
}
