package limit

import "container/list"

// Queue serves values in hierarchical round-robin order. Each value has a path, such as community and
// connection. The queue rotates among the communities and, within each, among its connections. Values with
// the same path are served in FIFO order.
//
// The zero value is empty. The caller handles size limits, locking and signaling.
type Queue[V any] struct{ root Entry[V] }

// Entry is a value in a Queue.
type Entry[V any] struct {
	Value V

	// Entries are the leaves of a tree whose inner nodes are path elements. An inner node is removed with
	// its last child, so memory is proportional to the number of values.
	key      any
	parent   *Entry[V]
	element  *list.Element // in parent.order
	branches map[any]*Entry[V]
	order    list.List // children, next to be served first
}

// Push adds value. The elements of path must be comparable.
func (q *Queue[V]) Push(value V, path ...any) *Entry[V] {
	node := &q.root
	for _, key := range path {
		if node.branches == nil {
			node.branches = make(map[any]*Entry[V])
		}
		if node.branches[key] == nil {
			node.branches[key] = node.add(&Entry[V]{key: key})
		}
		node = node.branches[key]
	}
	return node.add(&Entry[V]{Value: value})
}

func (e *Entry[V]) add(child *Entry[V]) *Entry[V] {
	child.parent = e
	child.element = e.order.PushBack(child)
	return child
}

// Empty reports whether the queue has no values.
func (q *Queue[V]) Empty() bool { return q.root.order.Len() == 0 }

// Peek returns the entry that is served next, or nil. If ready is not nil and rejects that entry's value,
// Peek passes over all entries with the same first path element. They keep their place.
func (q *Queue[V]) Peek(ready func(V) bool) *Entry[V] {
	for branch := q.root.order.Front(); branch != nil; branch = branch.Next() {
		e := branch.Value.(*Entry[V])
		for e.order.Len() > 0 {
			e = e.order.Front().Value.(*Entry[V])
		}
		if ready == nil || ready(e.Value) {
			return e
		}
	}
	return nil
}

// Pop removes e and moves its path to the back of the rotation.
func (q *Queue[V]) Pop(e *Entry[V]) V {
	for node := e.parent; node.parent != nil; node = node.parent {
		node.parent.order.MoveToBack(node.element)
	}
	q.Remove(e)
	return e.Value
}

// Remove removes e and leaves the rotation as it is.
func (q *Queue[V]) Remove(e *Entry[V]) {
	for ; e.parent != nil && e.order.Len() == 0; e = e.parent {
		e.parent.order.Remove(e.element)
		delete(e.parent.branches, e.key)
	}
}

// RemoveFunc removes and returns the values that satisfy match. Those of one path stay in order.
func (q *Queue[V]) RemoveFunc(match func(V) bool) (removed []V) {
	var visit func(*Entry[V])
	visit = func(node *Entry[V]) {
		for next := node.order.Front(); next != nil; {
			e := next.Value.(*Entry[V])
			next = next.Next()
			if e.order.Len() > 0 {
				visit(e)
			} else if match(e.Value) {
				removed = append(removed, e.Value)
				q.Remove(e)
			}
		}
	}
	visit(&q.root)
	return removed
}
