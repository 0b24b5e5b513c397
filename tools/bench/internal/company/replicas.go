package company

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	fanouts = 4
	// The large community has as many subscriptions as 250 web apps.
	spreadClients       = 250
	spreadSubscriptions = 8
	// manyCommunities is large enough that hashing almost never gives one replica 40% of them.
	manyCommunities = 128
	// spreadTimeout is how long the gateway has to spread a community.
	spreadTimeout = 30 * time.Second
)

// shares holds the largest share that one fanout replica had, from 0 to 1.
type shares struct {
	// Deliveries is for one large community, and Messages is for the NATS messages of many small ones.
	Deliveries float64 `json:"deliveries"`
	Messages   float64 `json:"nats_messages"`
}

// replicas is a cluster with several fanout replicas.
type replicas struct {
	*relay
	fanouts []*monitor.Process
}

func measureReplicas(ctx context.Context, o options, pg *postgres) (s shares, err error) {
	db, err := pg.create(ctx, "replicated", "template0")
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, db.drop(ctx)) }()
	cfg := local.Config{
		Bin: o.bin, NATSServer: o.natsServer, DatabaseURL: db.url, Replicas: map[string]int{"gateway": 1, "fanout": fanouts},
		Environment: local.NoRateLimitsEnvironment(),
	}
	cluster, err := local.StartTemporary(ctx, cfg)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	_, err = db.Exec(ctx, `
WITH created AS (INSERT INTO ingest.communities (access) SELECT 'open' FROM generate_series(1, $1) RETURNING id)
INSERT INTO ingest.community_hosts (host, community_id)
SELECT 'team' || row_number() OVER () || '.example', id FROM created`, manyCommunities)
	if err != nil {
		return s, fmt.Errorf("create communities: %w", err)
	}
	steps, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	check := func(err error) {
		if err != nil {
			cancel(err)
		}
	}
	r := replicas{newRelay(cluster.Plan.Backends[0], check), monitor.Replicas(cluster, "fanout")}
	s.Deliveries = r.oneCommunity(steps)
	s.Messages = r.manyCommunities(steps)
	return s, cmp.Or(context.Cause(steps), ctx.Err())
}

// read returns a metric of each replica. A counter is missing until it first rises.
func (r replicas) read(ctx context.Context, metric string) (values []float64, sum float64) {
	values = make([]float64, len(r.fanouts))
	for i, p := range r.fanouts {
		series, _ := p.Scrape(ctx) // the callers poll
		values[i] = series.Sum(metric)
		sum += values[i]
	}
	return values, sum
}

// largestShare returns the largest increase of a counter on one replica during work, divided by total.
// It first waits until all replicas together have counted that many.
func (r replicas) largestShare(ctx context.Context, metric string, total int, work func()) float64 {
	before, start := r.read(ctx, metric)
	work()
	after, sum := r.read(ctx, metric)
	for deadline := time.Now().Add(answerTimeout); sum-start < float64(total) && lifecycle.Sleep(ctx, quietTime); {
		if time.Now().After(deadline) {
			r.check(fmt.Errorf("%s rose by %.0f, want %d", metric, sum-start, total))
		}
		after, sum = r.read(ctx, metric)
	}
	for i := range after {
		after[i] -= before[i]
	}
	return slices.Max(after) / float64(total)
}

func (r replicas) oneCommunity(ctx context.Context) float64 {
	clients := make([]*client, spreadClients)
	for i := range clients {
		clients[i] = r.client(i)
	}
	defer each(clients, 1, (*client).Disconnect)
	each(clients, 4, func(c *client) {
		c.connect(ctx)
		for range spreadSubscriptions {
			c.subscribe(ctx, object{"kinds": []int{1}, "limit": 0})
		}
	})
	for deadline := time.Now().Add(spreadTimeout); time.Now().Before(deadline) && lifecycle.Sleep(ctx, quietTime); {
		held, sum := r.read(ctx, "apiary_fanout_subscriptions")
		if sum == spreadClients*spreadSubscriptions && slices.Min(held) > 0 {
			break
		}
	}
	const notes = 10
	return r.largestShare(ctx, "apiary_fanout_delivered_total", notes*spreadClients*spreadSubscriptions, func() {
		for range notes {
			clients[0].publish(ctx, nostr.KindText, "hello")
		}
	})
}

// manyCommunities posts once in each community, which makes one NATS message.
func (r replicas) manyCommunities(ctx context.Context) float64 {
	clients := make([]*client, manyCommunities)
	for i := range clients {
		team := newRelay(r.addr, r.check)
		team.host = fmt.Sprintf("team%d.example", i+1)
		clients[i] = team.client(i)
	}
	defer each(clients, 1, (*client).Disconnect)
	each(clients, 4, func(c *client) {
		c.connect(ctx)
		c.subscribe(ctx, object{"kinds": []int{1}, "limit": 0})
	})
	for deadline := time.Now().Add(spreadTimeout); time.Now().Before(deadline) && lifecycle.Sleep(ctx, quietTime); {
		if _, sum := r.read(ctx, "apiary_fanout_subscriptions"); sum == manyCommunities {
			break
		}
	}
	return r.largestShare(ctx, "apiary_fanout_bus_messages_total", manyCommunities, func() {
		for _, c := range clients {
			c.publish(ctx, nostr.KindText, "hello")
		}
	})
}
