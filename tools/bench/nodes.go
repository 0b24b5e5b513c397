package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/tools/bench/internal/pubsub"
	"github.com/apiary-relay/apiary/tools/bench/internal/target"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/topology"
)

// scaling configures a comparison of clusters with different numbers of fan-out nodes. It shows
// whether CPU time per delivery stays constant as the cluster grows.
//
// The load per node is fixed. A lighter load would shrink batches and make each delivery cost more.
type scaling struct {
	bin         string
	natsServer  string
	counts      string
	subscribers int
	topics      int
	rate        float64
}

func (n *scaling) flags(flags *flag.FlagSet) {
	flags.StringVar(&n.bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&n.natsServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	flags.StringVar(&n.counts, "nodes", "1,2,3", "comma-separated numbers of fan-out nodes to compare; empty to skip")
	flags.IntVar(&n.subscribers, "node-subscribers", 200, "subscribers per channel in the cluster comparison")
	flags.IntVar(&n.topics, "node-topics", 4, "channels per fan-out node")
	flags.Float64Var(&n.rate, "node-rate", 40_000, "deliveries per second per fan-out node")
}

// scalingResult is the result for one cluster size. CPU times are in microseconds per delivery.
type scalingResult struct {
	Fanouts    int     `json:"fanouts"`
	PerSecond  float64 `json:"deliveries_per_s"`
	FanoutCPU  float64 `json:"fanout_cpu_us"`
	GatewayCPU float64 `json:"gateway_cpu_us"`
	// Shares holds each node's fraction of all deliveries.
	Shares     []float64 `json:"shares"`
	Lost       int       `json:"lost"`
	Duplicates int       `json:"duplicates"`
}

const (
	// placementTimeout allows for the gateway's delay before it moves subscriptions to a new node.
	placementTimeout = 30 * time.Second
	// shareTolerance is the maximum relative deviation from an equal share of deliveries.
	shareTolerance = 0.02
)

// measureScaling measures each cluster size and writes a table.
func (f *fanout) measureScaling(ctx context.Context, table io.Writer) (all []scalingResult, err error) {
	fmt.Fprintln(table, "FAN-OUT NODES\tDELIVERIES/S\tFAN-OUT CPU\tGATEWAY CPU\tSHARES\tLOST, DUPLICATES")
	for _, count := range splitList(f.scaling.counts) {
		n, err := strconv.Atoi(count)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("invalid -nodes %q: %q is not a positive integer", f.scaling.counts, count)
		}
		fmt.Fprintf(os.Stderr, "bench: %d fan-out nodes\n", n)
		got, err := f.measureCluster(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("%d fan-out nodes: %w", n, err)
		}
		fmt.Fprintf(table, "%d\t%.0f\t%.3f µs\t%.3f µs\t%.2f\t%d, %d\n",
			n, got.PerSecond, got.FanoutCPU, got.GatewayCPU, got.Shares, got.Lost, got.Duplicates)
		all = append(all, got)
	}
	return all, nil
}

// measureCluster runs a fixed-rate load against a cluster with n fan-out nodes.
func (f *fanout) measureCluster(ctx context.Context, n int) (got scalingResult, err error) {
	// Disable topic spreading, because moving a topic causes a replay that would skew the result.
	cluster, err := target.StartCluster(ctx,
		local.Config{
			Bin: f.scaling.bin, NATSServer: f.scaling.natsServer, Replicas: map[string]int{"fanout": n},
			Environment: []string{
				"APIARY_GATEWAY_MAX_UNAUTHENTICATED_PER_IP=0",
				"APIARY_GATEWAY_MAX_CONNECTIONS_PER_IP=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
				"APIARY_GATEWAY_EVENT_RATE=0", "APIARY_GATEWAY_REQ_RATE=0", "APIARY_GATEWAY_READ_RATE=0",
				"APIARY_GATEWAY_IP_READ_RATE=0",
				"APIARY_GATEWAY_SPREAD_DELIVERIES=0", "APIARY_GATEWAY_SPREAD_SUBSCRIPTIONS=0",
			},
		})
	if err != nil {
		return got, err
	}
	defer func() {
		stopErr := cluster.Stop(ctx)
		if err == nil {
			err = stopErr
		}
	}()
	if f.pin {
		if err := target.PinDescendants(ctx, 0); err != nil {
			return got, err
		}
	}
	community, err := cluster.CommunityID(ctx)
	if err != nil {
		return got, err
	}
	fanouts := cluster.Monitors("fanout")
	gateway := cluster.Monitors("gateway")
	topics := n * f.scaling.topics
	perSecond := float64(n) * f.scaling.rate / float64(f.scaling.subscribers)
	pool, err := pubsub.Connect(ctx, pubsub.Config{
		Addr:          cluster.Addr(),
		Protocol:      pubsub.Nostr{Auth: true, Channels: true},
		Names:         balancedChannels(cluster.Plan, community, topics),
		Subscribers:   f.scaling.subscribers,
		Topics:        topics,
		PerSubscriber: topics,
		Publishers:    fanoutPublishers,
	})
	if err != nil {
		return got, err
	}
	defer pool.Close()
	if err := waitForPlacement(ctx, fanouts, f.scaling.subscribers*f.scaling.topics); err != nil {
		return got, err
	}
	if _, err := pool.Paced(ctx, int(perSecond), perSecond); err != nil { // warm-up
		return got, err
	}
	var snapshots [][]counters
	res, err := f.observe(ctx, pool, slices.Concat(fanouts, gateway), func() error {
		snapshot, err := readCounters(ctx, fanouts, gateway[0])
		snapshots = append(snapshots, snapshot)
		return err
	}, func() (pubsub.Result, error) {
		return pool.Paced(ctx, topics*max(1, int(perSecond*f.duration.Seconds())/topics), perSecond)
	})
	if err != nil {
		return got, err
	}
	if cut := pool.Disconnected(); cut > 0 {
		return got, fmt.Errorf("%d subscribers were disconnected", cut)
	}
	return summarizeScaling(res, snapshots[0], snapshots[1])
}

// summarizeScaling computes a round's cost from two readCounters snapshots. It fails if the nodes
// did not share the deliveries equally.
func summarizeScaling(res pubsub.Result, before, after []counters) (scalingResult, error) {
	n := len(before) - 1
	got := scalingResult{Fanouts: n, Lost: res.Lost, Duplicates: res.Duplicates}
	got.PerSecond = float64(res.Deliveries) / res.Elapsed.Seconds()
	perDelivery := func(d time.Duration) float64 { return float64(d.Microseconds()) / float64(res.Deliveries) }
	var cpu time.Duration
	for i := range n {
		cpu += after[i].cpu - before[i].cpu
		got.Shares = append(got.Shares, (after[i].delivered-before[i].delivered)/float64(res.Deliveries))
	}
	got.FanoutCPU = perDelivery(cpu)
	got.GatewayCPU = perDelivery(after[n].cpu - before[n].cpu)
	for _, share := range got.Shares {
		if math.Abs(share-1/float64(n)) > shareTolerance/float64(n) {
			return got, fmt.Errorf("deliveries are unevenly distributed across nodes: %.2f", got.Shares)
		}
	}
	return got, nil
}

// balancedChannels returns channel IDs that map to the fan-out nodes in round-robin order. It
// prefers IDs in unused partitions.
func balancedChannels(plan *topology.Plan, community int64, topics int) []string {
	var nodes []string
	for _, p := range plan.Inner {
		if p.Service == "fanout" {
			nodes = append(nodes, p.Address)
		}
	}
	var names []string
	taken := map[uint32]bool{}
	for i := 0; len(names) < topics; i++ {
		name := "bench-" + strconv.Itoa(i)
		partition := placement.Partition(community, name, placement.DefaultPartitions)
		owner, _ := placement.Owner(partition, nodes)
		usable := !taken[partition] || len(taken) >= placement.DefaultPartitions/2
		if usable && owner == nodes[len(names)%len(nodes)] {
			names = append(names, name)
			taken[partition] = true
		}
	}
	return names
}

// waitForPlacement waits until every node serves exactly want subscriptions.
func waitForPlacement(ctx context.Context, fanouts []target.Monitor, want int) error {
	ctx, cancel := context.WithTimeout(ctx, placementTimeout)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		serving := make([]float64, len(fanouts))
		for i := range fanouts {
			wanted := map[string]*float64{"apiary_fanout_subscriptions": &serving[i]}
			if err := fanouts[i].Metrics(ctx, wanted); err != nil {
				return err
			}
		}
		if !slices.ContainsFunc(serving, func(n float64) bool { return n != float64(want) }) {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("nodes serve %v subscriptions, want %d each: %w", serving, want, ctx.Err())
		}
	}
}

// counters holds a process's cumulative CPU time and deliveries.
type counters struct {
	cpu       time.Duration
	delivered float64
}

// readCounters returns the counters of each fan-out node, followed by the gateway's.
func readCounters(ctx context.Context, fanouts []target.Monitor, gateway target.Monitor) ([]counters, error) {
	all := make([]counters, 0, len(fanouts)+1)
	for _, p := range fanouts {
		var s counters
		var err error
		if s.cpu, err = target.TreeCPU(p.PID); err != nil {
			return nil, err
		}
		if err := p.Metrics(ctx, map[string]*float64{"apiary_fanout_delivered_total": &s.delivered}); err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	cpu, err := target.TreeCPU(gateway.PID)
	return append(all, counters{cpu: cpu}), err
}
