package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/bench/internal/pubsub"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// sqlAddCommunities creates $1 open communities. It deals out the channels $2 among them,
// by the number that ends each ID.
const sqlAddCommunities = `
WITH created AS (INSERT INTO ingest.communities (access) SELECT 'open' FROM generate_series(1, $1::int) RETURNING id),
numbered AS (SELECT id, row_number() OVER () - 1 AS n FROM created),
hosts AS (INSERT INTO ingest.community_hosts (host, community_id) SELECT 'team' || n || '.example', id FROM numbered)
INSERT INTO ingest.channels (community_id, h, created_by, snapshot_due)
SELECT id, h, sha256(''), false FROM numbered JOIN unnest($2::text[]) AS h ON split_part(h, '-', -1)::int % $1 = n`

// spread configures "bench spread". See runSpread for the meaning of each field.
type spread struct {
	cluster           local.Config
	channels, readers int
	rate              float64
	duration          time.Duration
}

// spreadResult is one run in the RESULT line. CPU times are in milliseconds per second of offered load.
type spreadResult struct {
	Communities int     `json:"communities"`
	Replicas    int     `json:"replicas"`
	Busiest     float64 `json:"busiest_fanout_cpu_ms"`
	// Idle is what the busiest replica uses with the same subscriptions and no messages.
	Idle    float64 `json:"idle_cpu_ms"`
	Fanouts float64 `json:"all_fanouts_cpu_ms"`
	Cluster float64 `json:"cluster_cpu_ms"`
	// P99 is the latency of a delivery. It rises to seconds if the machine cannot carry the load.
	P99 float64 `json:"p99_ms"`
}

// runSpread sends the same messages through clusters that differ only in their number of fanout replicas. First
// each channel has a community of its own, and then all share one.
func runSpread(ctx context.Context, args []string, out io.Writer) error {
	s := spread{cluster: local.Config{Environment: local.NoRateLimitsEnvironment()}}
	flags := flag.NewFlagSet("bench spread", flag.ContinueOnError)
	s.cluster.AddFlags(flags)
	flags.IntVar(&s.channels, "channels", 200, "number of channels, and the larger number of communities")
	flags.IntVar(&s.readers, "readers", 20, "connections that follow each channel")
	flags.Float64Var(&s.rate, "rate", 200, "messages per second, in all channels together")
	flags.DurationVar(&s.duration, "duration", 16*time.Second, "length of each of the six measurements")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if s.channels < 1 || s.readers < 1 || s.rate <= 0 || s.duration <= 0 {
		return errors.New("-channels, -readers, -rate and -duration must be positive")
	}
	table := summary.NewTable("COMMUNITIES", "FANOUTS", "BUSIEST, CPU MS/S", "OF ONE", "WHEN IDLE", "ALL FANOUTS",
		"CLUSTER", "p99")
	var results []spreadResult
	for _, communities := range []int{s.channels, 1} {
		first := len(results)
		for _, replicas := range []int{1, 2, 4} {
			r := spreadResult{Communities: communities, Replicas: replicas}
			if err := s.run(ctx, &r); err != nil {
				return fmt.Errorf("%d communities on %d replicas: %w", communities, replicas, err)
			}
			results = append(results, r)
			table.Addf("%d\t%d\t%.1f\t%.0f%%\t%.1f\t%.1f\t%.0f\t%.0f ms", communities, replicas,
				r.Busiest, 100*r.Busiest/results[first].Busiest, r.Idle, r.Fanouts, r.Cluster, r.P99)
		}
	}
	return summary.Print(out, results, table)
}

// run starts a cluster and its clients for the communities and replicas of r, and fills in the rest of r.
func (s spread) run(ctx context.Context, r *spreadResult) (err error) {
	s.cluster.Replicas = map[string]int{"gateway": 1, "ingest": 1, "search": 1, "fanout": r.Replicas}
	cluster, err := local.StartTemporary(ctx, s.cluster)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	pids, err := cluster.PIDs()
	if err != nil {
		return err
	}
	cfg := pubsub.Config{
		Addr: cluster.Plan.Backends[0], Protocol: pubsub.Nostr{Auth: true, Channels: true},
		Subscribers: s.channels * s.readers, Topics: s.channels, PerSubscriber: 1, Publishers: s.channels,
		AddMembers: func(ctx context.Context, users map[string][]nostr.PubKey) error {
			db, err := pgx.Connect(ctx, cluster.State().DatabaseURL)
			if err != nil {
				return err
			}
			_, err = db.Exec(ctx, sqlAddCommunities, r.Communities, slices.Collect(maps.Keys(users)))
			return errors.Join(err, db.Close(ctx))
		},
	}
	for i := range r.Communities {
		cfg.Hosts = append(cfg.Hosts, fmt.Sprintf("team%d.example", i))
	}
	pool, err := pubsub.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer pool.Close()
	return s.measure(ctx, pool, pids, r)
}

func (s spread) measure(ctx context.Context, pool *pubsub.Pool, pids map[string]int, r *spreadResult) error {
	// Meanwhile, fanout checks each subscription's access, and the gateway spreads a large community.
	if _, err := s.publish(ctx, pool, s.duration/4); err != nil {
		return err
	}
	var before map[string]float64
	pool.OnStart = func() (err error) {
		before, err = readCPU(ctx, pids)
		return err
	}
	sent, err := s.publish(ctx, pool, s.duration)
	if err != nil {
		return err
	}
	after, afterErr := readCPU(ctx, pids)
	rest := s.duration / 4
	lifecycle.Sleep(ctx, rest)
	rested, err := readCPU(ctx, pids)
	for name := range pids {
		used := (after[name] - before[name]) * s.rate / float64(sent.Messages)
		r.Cluster += used
		if !strings.HasPrefix(name, "fanout") {
			continue
		}
		r.Fanouts += used
		if used > r.Busiest {
			r.Busiest = used
			r.Idle = (rested[name] - after[name]) / rest.Seconds()
		}
	}
	slices.Sort(sent.Latencies)
	r.P99 = 1000 * sent.Latencies[len(sent.Latencies)*99/100].Seconds()
	return errors.Join(afterErr, err)
}

// publish sends the same number of messages to each channel, which keeps each publisher in its own community.
func (s spread) publish(ctx context.Context, pool *pubsub.Pool, d time.Duration) (pubsub.Result, error) {
	each := int(math.Ceil(s.rate * d.Seconds() / float64(s.channels)))
	sent, err := pool.Paced(ctx, each*s.channels, s.rate)
	if err == nil && sent.Lost+sent.Duplicates > 0 {
		err = fmt.Errorf("%d deliveries were lost, and %d duplicated", sent.Lost, sent.Duplicates)
	}
	return sent, err
}

// readCPU returns the CPU time of each process and its descendants, in milliseconds.
func readCPU(ctx context.Context, pids map[string]int) (map[string]float64, error) {
	times := map[string]float64{}
	for name, pid := range pids {
		used, err := usage.TreeCPU(ctx, pid)
		if err != nil {
			return nil, fmt.Errorf("read the CPU time of %s: %w", name, err)
		}
		times[name] = float64(used.Milliseconds())
	}
	return times, nil
}
