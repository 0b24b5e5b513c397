// Package graph runs the breadth-first traversals of the _graph filter extension.
//
// It has no index of its own. Each step is an ordinary filter query on behalf of the caller, so a
// traversal sees exactly the events that the caller can read, whatever order they arrived in.
package graph

import (
	"bytes"
	"slices"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// MaxNodes is the maximum number of nodes in a result.
const MaxNodes = 1000

// maxTargets is the maximum number of referenced event IDs that are looked up per depth.
const maxTargets = 10_000

// Node is a public key or an event ID.
type Node = [32]byte

// Fetch returns the readable events that match f. If it reports truncation, they are the newest.
type Fetch func(f *nostr.Filter) (events []*nostr.Event, truncated bool, err error)

// Result is the outcome of a traversal.
type Result struct {
	// Levels[i] holds the nodes first reached at depth i+1, in ascending order. No level is empty.
	Levels [][]Node
	// Truncated is true if a limit was reached, so that reachable nodes may be missing.
	Truncated bool
}

// Traverse returns up to limit nodes for q, which must be valid.
func Traverse(q *nostr.Graph, limit int, fetch Fetch) (Result, error) {
	t := &traversal{
		fetch: fetch, seed: q.Seed, out: q.Direction != nostr.GraphIn, in: q.Direction != nostr.GraphOut,
		targets: map[Node][]Node{},
	}
	frontier := []Node{q.Seed}
	depth := q.Depth
	step := t.follows
	switch q.Edge {
	case nostr.GraphPubKeyEvent:
		depth = 1
		step = t.activity
	case nostr.GraphEventEvent:
		frontier = t.remember(t.query(nostr.Filter{Authors: []nostr.PubKey{q.Seed}}))
		step = t.references
	}
	seen := map[Node]bool{}
	for len(t.Levels) < depth && len(frontier) > 0 {
		for _, n := range frontier {
			seen[n] = true
		}
		frontier = t.distinct(slices.DeleteFunc(step(frontier), func(n Node) bool { return seen[n] }), limit)
		if len(frontier) > 0 {
			t.Levels = append(t.Levels, frontier)
		}
		limit -= len(frontier)
		if limit == 0 && t.Truncated {
			break
		}
	}
	return t.Result, t.err
}

type traversal struct {
	Result

	fetch   Fetch
	seed    nostr.PubKey
	out, in bool
	targets map[Node][]Node // the e tags of fetched events
	err     error           // the first error from fetch; later queries return nothing
}

// follows returns the keys that frontier follows or is followed by (NIP-02).
func (t *traversal) follows(frontier []Node) (next []Node) {
	kinds := []nostr.Kind{nostr.KindContacts}
	if t.out {
		for _, e := range t.query(nostr.Filter{Kinds: kinds, Authors: convert[nostr.PubKey](frontier)}) {
			next = append(next, tagged(e, "p")...)
		}
	}
	if t.in {
		for _, e := range t.query(nostr.Filter{Kinds: kinds, Tags: condition('p', frontier)}) {
			next = append(next, e.PubKey)
		}
	}
	return next
}

// activity returns the events that the keys in frontier wrote or are mentioned in.
func (t *traversal) activity(frontier []Node) (next []Node) {
	if t.out {
		next = t.remember(t.query(nostr.Filter{Authors: convert[nostr.PubKey](frontier)}))
	}
	if t.in {
		next = append(next, t.remember(t.query(nostr.Filter{Tags: condition('p', frontier)}))...)
	}
	return next
}

// references returns the events that frontier refers to or is referred to by, except the seed's
// own.
func (t *traversal) references(frontier []Node) []Node {
	var ids []Node
	for _, n := range frontier {
		ids = append(ids, t.targets[n]...)
	}
	var events []*nostr.Event
	if t.out && len(ids) > 0 {
		events = t.query(nostr.Filter{IDs: convert[nostr.ID](t.distinct(ids, maxTargets))})
	}
	if t.in {
		events = append(events, t.query(nostr.Filter{Tags: condition('e', frontier)})...)
	}
	return t.remember(slices.DeleteFunc(events, func(e *nostr.Event) bool { return e.PubKey == t.seed }))
}

func (t *traversal) query(f nostr.Filter) []*nostr.Event {
	if t.err != nil {
		return nil
	}
	events, truncated, err := t.fetch(&f)
	t.Truncated = t.Truncated || truncated
	t.err = err
	return events
}

// remember records the e tags of events and returns the events' IDs.
func (t *traversal) remember(events []*nostr.Event) []Node {
	ids := make([]Node, len(events))
	for i, e := range events {
		ids[i] = e.ID
		t.targets[e.ID] = tagged(e, "e")
	}
	return ids
}

// distinct returns the lowest distinct nodes, up to limit, in ascending order.
func (t *traversal) distinct(nodes []Node, limit int) []Node {
	slices.SortFunc(nodes, func(a, b Node) int { return bytes.Compare(a[:], b[:]) })
	if nodes = slices.Compact(nodes); len(nodes) > limit {
		nodes = nodes[:limit]
		t.Truncated = true
	}
	return nodes
}

// tagged returns the well-formed values of e's tags with the given name.
func tagged(e *nostr.Event, name string) (nodes []Node) {
	for tag := range e.Tags.All(name) {
		if id, err := nostr.ParseID(tag.Value()); err == nil {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

func condition(name byte, nodes []Node) []nostr.TagCondition {
	values := make([]string, len(nodes))
	for i, n := range nodes {
		values[i] = nostr.ID(n).String()
	}
	return []nostr.TagCondition{{Name: name, Values: values}}
}

func convert[T ~Node](nodes []Node) []T {
	list := make([]T, len(nodes))
	for i, n := range nodes {
		list[i] = T(n)
	}
	return list
}
