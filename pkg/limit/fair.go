package limit

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// FairSemaphore is a weighted semaphore that serves waiters in hierarchical round-robin order. Each
// waiter has a path, such as community and client. Free slots rotate among communities and, within
// a community, among its clients. Waiters with the same path are served in FIFO order.
//
// No slots are reserved, so a single path can use all of them while there is no contention.
type FairSemaphore struct {
	observeWait func(context.Context, time.Duration)

	mu   sync.Mutex
	free int // negative when overdrawn; positive only if there are no waiters
	root waitNode
}

// waitNode is a node in the tree of waiters. Inner nodes are path elements and leaves are waiters.
// An inner node is removed with its last child, so memory is proportional to the number of waiters.
type waitNode struct {
	key      any
	parent   *waitNode
	element  *list.Element // in parent.order
	children map[any]*waitNode
	order    list.List // children, next to be served first

	weight int           // leaves only
	ready  chan struct{} // leaves only; closed when the slots are granted
}

// NewFairSemaphore returns a semaphore with the given number of slots, which must be positive.
// Every Acquire, successful or not, reports its wait time to observeWait, which may be nil.
func NewFairSemaphore(slots int, observeWait func(context.Context, time.Duration)) *FairSemaphore {
	return &FairSemaphore{free: slots, observeWait: observeWait}
}

// Acquire blocks until it has taken n slots or ctx is done, in which case it returns the context's
// cause. The elements of path must be comparable.
//
// A waiter proceeds as soon as one slot is free and overdraws the rest. Heavy waiters therefore
// cannot starve, and n may exceed the size of the semaphore.
func (s *FairSemaphore) Acquire(ctx context.Context, n int, path ...any) error {
	if s.observeWait != nil {
		defer func(start time.Time) { s.observeWait(ctx, time.Since(start)) }(time.Now())
	}
	waiter := s.takeOrEnqueue(n, path)
	if waiter == nil {
		return nil
	}
	select {
	case <-waiter.ready:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-waiter.ready: // granted before the cancellation took the lock
		return nil
	default:
		waiter.remove()
		return context.Cause(ctx)
	}
}

// takeOrEnqueue takes n slots and returns nil or, if none is free, returns a new waiter.
func (s *FairSemaphore) takeOrEnqueue(n int, path []any) *waitNode {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.free > 0 {
		s.free -= n
		return nil
	}
	node := &s.root
	for _, key := range path {
		node = node.child(key)
	}
	ready := make(chan struct{})
	waiter := node.child(ready) // the channel doubles as a unique key
	waiter.weight = n
	waiter.ready = ready
	return waiter
}

// Release returns n slots taken by a successful Acquire.
func (s *FairSemaphore) Release(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free += n
	for s.free > 0 && s.root.order.Len() > 0 {
		node := &s.root
		for node.ready == nil {
			next := node.order.Front()
			node.order.MoveToBack(next)
			node = next.Value.(*waitNode)
		}
		node.remove()
		s.free -= node.weight
		close(node.ready)
	}
}

// child returns the child with the given key, adding it at the back if it does not exist.
func (n *waitNode) child(key any) *waitNode {
	if c := n.children[key]; c != nil {
		return c
	}
	if n.children == nil {
		n.children = make(map[any]*waitNode)
	}
	c := &waitNode{key: key, parent: n}
	c.element = n.order.PushBack(c)
	n.children[key] = c
	return c
}

// remove unlinks a leaf and any ancestors that become empty.
func (n *waitNode) remove() {
	for ; n.parent != nil && n.order.Len() == 0; n = n.parent {
		n.parent.order.Remove(n.element)
		delete(n.parent.children, n.key)
	}
}
