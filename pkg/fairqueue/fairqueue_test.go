package fairqueue

import (
	"testing"

	"github.com/stretchr/testify/require"
)

type value struct {
	key string
	n   int
}

func newQueue(values ...value) *Queue[string, value] {
	q := &Queue[string, value]{}
	for _, v := range values {
		q.Push(v.key, v)
	}
	return q
}

func TestQueue_RoundRobin(t *testing.T) {
	q := newQueue(value{"a", 0}, value{"a", 1}, value{"a", 2}, value{"a", 3}, value{"b", 0}, value{"c", 0}, value{"b", 1})
	var got []value
	for !q.Empty() {
		next := q.Peek()
		require.Equal(t, next, q.Pop())
		got = append(got, next)
	}
	require.Equal(t, []value{{"a", 0}, {"b", 0}, {"c", 0}, {"a", 1}, {"b", 1}, {"a", 2}, {"a", 3}}, got)
	require.Empty(t, q.queues, "empty queues must be deleted")
	require.Nil(t, q.order)
	q.Push("b", value{"b", 7})
	require.Equal(t, value{"b", 7}, q.Pop())
}

func TestQueue_Remove(t *testing.T) {
	q := newQueue(value{"a", 0}, value{"b", 0}, value{"a", 1}, value{"b", 2}, value{"a", 2}, value{"a", 3})
	removed := q.Remove(func(v value) bool { return v.n%2 == 0 })
	require.Equal(t, []value{{"a", 0}, {"a", 2}, {"b", 0}, {"b", 2}}, removed)
	require.Equal(t, value{"a", 1}, q.Pop())
	require.Equal(t, value{"a", 3}, q.Pop())
	require.True(t, q.Empty())
	require.Empty(t, q.queues)
	require.Empty(t, q.Remove(func(value) bool { return true }))
}
