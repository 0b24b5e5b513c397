package limit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

type value struct {
	key string
	n   int
}

func newQueue(values ...value) *Queue[value] {
	q := &Queue[value]{}
	for _, v := range values {
		q.Push(v, v.key)
	}
	return q
}

func TestQueue_RoundRobin(t *testing.T) {
	q := newQueue(value{"a", 0}, value{"a", 1}, value{"a", 2}, value{"a", 3}, value{"b", 0}, value{"c", 0}, value{"b", 1})
	var got []value
	for !q.Empty() {
		got = append(got, q.Pop(q.Peek(nil)))
	}
	require.Equal(t, []value{{"a", 0}, {"b", 0}, {"c", 0}, {"a", 1}, {"b", 1}, {"a", 2}, {"a", 3}}, got)
	require.Empty(t, q.root.branches, "empty queues must be deleted")
	require.Nil(t, q.Peek(nil))
	q.Push(value{"b", 7}, "b")
	require.Equal(t, value{"b", 7}, q.Pop(q.Peek(nil)))
}

func TestQueue_Remove(t *testing.T) {
	q := newQueue(value{"a", 0}, value{"b", 0}, value{"a", 1}, value{"b", 2}, value{"a", 2}, value{"a", 3})
	removed := q.RemoveFunc(func(v value) bool { return v.n%2 == 0 })
	require.Equal(t, []value{{"a", 0}, {"a", 2}, {"b", 0}, {"b", 2}}, removed)
	require.Equal(t, value{"a", 1}, q.Pop(q.Peek(nil)))
	require.Equal(t, value{"a", 3}, q.Pop(q.Peek(nil)))
	require.True(t, q.Empty())
	require.Empty(t, q.root.branches)
	require.Empty(t, q.RemoveFunc(func(value) bool { return true }))
}

func TestQueue_PassedOverPathKeepsItsPlace(t *testing.T) {
	q := newQueue(value{"a", 0}, value{"b", 0}, value{"b", 1}, value{"c", 0})
	require.Equal(t, value{"b", 0}, q.Pop(q.Peek(func(v value) bool { return v.key != "a" })))
	require.Nil(t, q.Peek(func(v value) bool { return false }))
	for _, want := range []value{{"a", 0}, {"c", 0}, {"b", 1}} {
		require.Equal(t, want, q.Pop(q.Peek(nil)))
	}
}
