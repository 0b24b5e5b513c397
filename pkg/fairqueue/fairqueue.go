// Package fairqueue provides a queue that is FIFO per key and round-robin across keys, so one key's
// backlog does not block the others. The caller handles size limits, locking and signaling.
package fairqueue

import "slices"

// Queue is a set of per-key FIFO queues that are served round-robin, one value at a time. The zero
// value is an empty queue. It is not safe for concurrent use.
type Queue[K comparable, V any] struct {
	queues map[K][]V // never contains an empty queue
	order  []K       // the keys of queues, in round-robin order
}

// Push appends value to key's queue.
func (q *Queue[K, V]) Push(key K, value V) {
	if q.queues == nil {
		q.queues = make(map[K][]V)
	}
	values := q.queues[key]
	if len(values) == 0 {
		q.order = append(q.order, key)
	}
	q.queues[key] = append(values, value)
}

// Empty reports whether the queue has no values.
func (q *Queue[K, V]) Empty() bool { return len(q.order) == 0 }

// Peek returns the next value without removing it. It panics if the queue is empty.
func (q *Queue[K, V]) Peek() V { return q.queues[q.order[0]][0] }

// Pop removes and returns the next value. It panics if the queue is empty.
func (q *Queue[K, V]) Pop() V {
	key := q.order[0]
	values := q.queues[key]
	value := values[0]
	clear(values[:1]) // let the value be garbage collected
	q.order = q.order[1:]
	if len(values) == 1 {
		delete(q.queues, key)
		if len(q.order) == 0 {
			q.order = nil // release the backing array
		}
		return value
	}
	q.queues[key] = values[1:]
	q.order = append(q.order, key)
	return value
}

// Remove removes and returns the values that satisfy match, preserving their per-key order.
func (q *Queue[K, V]) Remove(match func(V) bool) (removed []V) {
	q.order = slices.DeleteFunc(q.order, func(key K) bool {
		q.queues[key] = slices.DeleteFunc(q.queues[key], func(v V) bool {
			if match(v) {
				removed = append(removed, v)
				return true
			}
			return false
		})
		if len(q.queues[key]) > 0 {
			return false
		}
		delete(q.queues, key)
		return true
	})
	return removed
}
