package live

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpread_NodesNeeded(t *testing.T) {
	t.Parallel()
	s := Spread{Subscriptions: 100, Deliveries: 1000}
	for _, c := range []struct{ attachments, rate, want int }{
		{0, 0, 1}, {100, 1000, 1}, {101, 0, 2}, {1, 1001, 2}, {250, 5000, 5}, {900, 5000, 9},
	} {
		require.Equal(t, c.want, s.nodesNeeded(c.attachments, c.rate), "%+v", c)
	}
	require.Equal(t, 1, Spread{}.nodesNeeded(1_000_000, 1_000_000), "no limits")
}

func TestTopic_GrowsImmediatelyAndShrinksSlowly(t *testing.T) {
	t.Parallel()
	s := Spread{Deliveries: 1000}
	x := &topic{width: 1, attachments: 10}
	require.False(t, x.resize(s, 900, 8))
	require.True(t, x.resize(s, 3500, 8))
	require.Equal(t, 4, x.width)
	require.True(t, x.resize(s, 20_000, 8))
	require.Equal(t, 8, x.width, "width is capped at the node count")
	for range 10 * shrinkSamples {
		require.False(t, x.resize(s, 4000, 8), "twice this load needs all nodes")
	}
	for range shrinkSamples - 1 {
		require.False(t, x.resize(s, 1000, 8))
	}
	require.False(t, x.resize(s, 7000, 8), "a high sample restarts the count")
	for range shrinkSamples - 1 {
		require.False(t, x.resize(s, 400, 8))
	}
	require.True(t, x.resize(s, 400, 8))
	require.Equal(t, 1, x.width)
}

func TestPreferredLink_SpreadsEvenlyOverTopNodes(t *testing.T) {
	t.Parallel()
	lv := New(Config{Partitions: 1}, nil, slog.New(slog.DiscardHandler), nil)
	for n := range 5 {
		name := fmt.Sprintf("node-%d", n)
		lv.state.links[name] = &link{name: name}
	}
	lv.updateCandidates()
	rank := lv.rank(0)
	count := make(map[string]int)
	var first *Attachment
	for range 300 {
		a := &Attachment{spec: Spec{Community: 1, Channel: "hive"}}
		lv.joinTopic(a)
		a.topic.width = 3
		l := lv.preferredLink(a, nil)
		require.Same(t, l, lv.preferredLink(a, nil))
		require.NotSame(t, l, lv.preferredLink(a, l))
		count[l.name]++
		first = a
	}
	require.Equal(t, map[string]int{rank[0]: 100, rank[1]: 100, rank[2]: 100}, count)
	first.topic.width = 9
	require.NotNil(t, lv.preferredLink(first, nil), "width exceeds the node count")
	for range 300 {
		lv.leaveTopic(first)
	}
	require.Empty(t, lv.state.topics)
}
