package balance_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
	"github.com/apiary-relay/apiary/services/gateway/internal/balance"
)

type client struct {
	id, gateway int
	opened      time.Time
}

// route is a load balancer. It returns the gateway for a client that reconnects.
type route func(c *cluster, from *client) int

// cluster is a model in which gateways see each other's load one round late.
type cluster struct {
	now       time.Time
	balancers []*balance.Balancer
	clients   []*client
	counts    []int
	moves     int
	busy      bool
	random    *rand.Rand
}

func newCluster(to route, counts ...int) *cluster {
	c := &cluster{now: time.Unix(1, 0), counts: counts, random: rand.New(rand.NewPCG(1, 2))}
	for gateway, n := range counts {
		for range n {
			c.clients = append(c.clients, &client{id: len(c.clients), gateway: gateway})
		}
		move := func(n int, before time.Time) int { return c.move(gateway, n, before, to) }
		c.balancers = append(c.balancers, &balance.Balancer{Move: move})
	}
	return c
}

func (c *cluster) move(gateway, n int, before time.Time, to route) (moved int) {
	for _, i := range c.random.Perm(len(c.clients)) {
		if m := c.clients[i]; moved < n && m.gateway == gateway && m.opened.Before(before) {
			c.counts[gateway]--
			m.gateway = to(c, m)
			c.counts[m.gateway]++
			m.opened = c.now
			c.moves++
			moved++
		}
	}
	return moved
}

// run returns the number of moves during d.
func (c *cluster) run(d time.Duration) int {
	before := c.moves
	for end := c.now.Add(d); c.now.Before(end); c.now = c.now.Add(2 * time.Second) {
		reported := slices.Clone(c.counts)
		for i, b := range c.balancers {
			others := map[string]replicas.Load{}
			for j, n := range reported {
				others[strconv.Itoa(j)] = replicas.Load{Connections: n, Busy: c.busy}
			}
			delete(others, strconv.Itoa(i))
			b.Round(c.now, c.counts[i], others)
		}
	}
	return c.moves - before
}

func roundRobin(c *cluster, _ *client) int { return c.moves % len(c.counts) }

func TestBalancer_FillsAddedGatewaysAndSettles(t *testing.T) {
	t.Parallel()
	for name, to := range map[string]route{
		"round robin":       roundRobin,
		"random":            func(c *cluster, _ *client) int { return c.random.IntN(4) },
		"least connections": func(c *cluster, _ *client) int { return slices.Index(c.counts, slices.Min(c.counts)) },
		"consistent hash":   func(_ *cluster, m *client) int { return m.gateway%2 + m.id%2*2 },
	} {
		for _, n := range []int{300, 4000} {
			c := newCluster(to, n/2, n/2, 0, 0)
			c.run(5 * time.Minute)
			require.LessOrEqual(t, slices.Max(c.counts), n*35/100, name)
			c.run(10 * time.Minute)
			require.Zero(t, c.run(time.Hour), name)
			require.LessOrEqual(t, c.moves, n, name)
		}
	}
}

func TestBalancer_FillsOneGatewayAmongMany(t *testing.T) {
	t.Parallel()
	c := newCluster(roundRobin, 200, 200, 200, 200, 200, 200, 200, 200, 200, 0)
	c.run(5 * time.Minute)
	require.Greater(t, c.counts[9], 120)
}

func TestBalancer_BacksOffIfClientsAreSentBack(t *testing.T) {
	t.Parallel()
	c := newCluster(func(_ *cluster, m *client) int { return m.gateway }, 1000, 0)
	require.Less(t, c.run(2*time.Minute), 250)
	c.run(12 * time.Hour)
	require.Less(t, c.run(12*time.Hour), 250)
}

func TestBalancer_MovesNobodyDuringAnOverload(t *testing.T) {
	t.Parallel()
	c := newCluster(roundRobin, 1000, 0)
	c.busy = true
	require.Zero(t, c.run(time.Hour))
}

func TestBalancer_IgnoresSmallDifferences(t *testing.T) {
	t.Parallel()
	require.Zero(t, newCluster(roundRobin, 30, 0).run(time.Hour))
	require.Zero(t, newCluster(roundRobin, 1100, 900).run(time.Hour))
}

func TestBalancer_MovesNobodyWhileClientsArriveEvenly(t *testing.T) {
	t.Parallel()
	b := balance.Balancer{Move: func(int, time.Time) int {
		t.Error("connections were moved")
		return 0
	}}
	countAt := func(second int) int { return 100 * max(second-60, 0) }
	for second := 0; second < 120; second += 2 {
		late := map[string]replicas.Load{"b": {Connections: countAt(second - 3)}}
		b.Round(time.Unix(int64(second), 0), countAt(second), late)
	}
}

func TestBalancer_BacksOffIfClientsAreLost(t *testing.T) {
	t.Parallel()
	own := 1000
	b := balance.Balancer{Move: func(n int, _ time.Time) int {
		own -= n
		return n
	}}
	for round := range int64(90) {
		b.Round(time.Unix(round, 0), own, map[string]replicas.Load{"b": {}})
	}
	require.Greater(t, own, 750)
}
