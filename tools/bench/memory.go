package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/apiary-relay/apiary/tools/bench/internal/target"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// memory configures "bench memory". See flags for the meaning of each field.
type memory struct {
	binary     string
	bin        string
	natsServer string
	conns      int
	idle       time.Duration
	only       string
	profile    string
}

// Topology names.
const (
	topologyAllInOne = "all-in-one"
	topologySplit    = "split"
)

func (m *memory) flags(name string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.StringVar(&m.binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.StringVar(&m.bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&m.natsServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	flags.IntVar(&m.conns, "conns", 10_000, "number of idle connections, at most about 28,000")
	flags.DurationVar(&m.idle, "idle", 20*time.Second, "idle time before each measurement")
	flags.StringVar(&m.only, "only", "", "measure only one topology: "+topologyAllInOne+" or "+topologySplit)
	flags.StringVar(&m.profile, "profile", "", "directory for heap and goroutine profiles")
	return flags
}

// runMemory measures memory per authenticated connection, with and without a subscription.
func runMemory(ctx context.Context, m memory, out io.Writer) error {
	if err := local.RaiseFileLimit(); err != nil {
		return err
	}
	if m.only != "" && m.only != topologyAllInOne && m.only != topologySplit {
		return fmt.Errorf("invalid -only %q: must be %s or %s", m.only, topologyAllInOne, topologySplit)
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "PER CONNECTION, %d OPEN\tRSS\tHEAP\tSTACKS\tGOROUTINES\n", m.conns)
	result := map[string]float64{}
	add := func(name string, f footprint) {
		for _, row := range []struct {
			label, key string
			use        target.Usage
		}{{"authenticated", "conn", f.connected}, {"with a subscription", "subscribed_conn", f.subscribed}} {
			fmt.Fprintf(table, "%s, %s\t%.1f KiB\t%.1f KiB\t%.1f KiB\t%.2f\n",
				name, row.label, row.use.RSS, row.use.Heap, row.use.Stacks, row.use.Goroutines)
			key := fmt.Sprintf("rss_kb_per_%s_%d", row.key, m.conns)
			if name != topologyAllInOne {
				key = strings.ReplaceAll(name, "-", "") + "_" + key
			}
			result[key] = row.use.RSS
		}
	}
	if m.only != topologySplit {
		f, err := m.measureAllInOne(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", topologyAllInOne, err)
		}
		add(topologyAllInOne, f)
	}
	if m.only != topologyAllInOne {
		parts, err := m.measureSplit(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", topologySplit, err)
		}
		total := footprint{}
		for i, name := range splitServices {
			add(name, parts[i])
			total.connected.Add(parts[i].connected)
			total.subscribed.Add(parts[i].subscribed)
		}
		add(topologySplit, total)
	}
	return finish(out, table, result)
}

// measureAllInOne starts a fresh process, so that earlier load cannot have grown its heap.
func (m *memory) measureAllInOne(ctx context.Context) (f footprint, err error) {
	fmt.Fprintf(os.Stderr, "bench: opening %d connections to the all-in-one\n", m.conns)
	s, err := target.StartServer(ctx, m.binary, "--gateway.max-connections=0")
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	all, err := m.measure(ctx, s.URL(), []target.Monitor{s.Monitor})
	if err != nil {
		return f, err
	}
	return all[0], nil
}

// splitServices are the services that keep per-connection state.
var splitServices = []string{"gateway", "fanout"}

// measureSplit returns one footprint for each of splitServices.
func (m *memory) measureSplit(ctx context.Context) (all []footprint, err error) {
	fmt.Fprintf(os.Stderr, "bench: opening %d connections to a split cluster\n", m.conns)
	cluster, err := target.StartCluster(ctx, local.Config{
		Bin: m.bin, NATSServer: m.natsServer,
		Environment: []string{
			"APIARY_GATEWAY_MAX_CONNECTIONS=0", "APIARY_GATEWAY_MAX_UNAUTHENTICATED_PER_IP=0",
			"APIARY_GATEWAY_MAX_CONNECTIONS_PER_IP=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
		},
	})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.Stop(ctx)) }()
	var parts []target.Monitor
	for _, service := range splitServices {
		parts = append(parts, cluster.Monitors(service)...)
	}
	return m.measure(ctx, "ws://"+cluster.Addr(), parts)
}

// footprint is one connection's resource usage in one process, before and after subscribing.
type footprint struct{ connected, subscribed target.Usage }

// measure opens connections to url and returns each process's growth per connection.
func (m *memory) measure(ctx context.Context, url string, processes []target.Monitor) ([]footprint, error) {
	// Exclude shared one-time costs, such as streams and prepared statements, from the result.
	first, err := openAll(ctx, url, 1)
	defer closeAll(first)
	if err != nil {
		return nil, err
	}
	if err := subscribeAll(ctx, first); err != nil {
		return nil, err
	}
	before, err := target.StableUsage(ctx, processes, m.idle)
	if err != nil {
		return nil, err
	}
	clients, err := openAll(ctx, url, m.conns)
	defer closeAll(clients)
	if err != nil {
		return nil, err
	}
	connected, err := target.StableUsage(ctx, processes, m.idle)
	if err != nil {
		return nil, err
	}
	if err := subscribeAll(ctx, clients); err != nil {
		return nil, err
	}
	subscribed, err := target.StableUsage(ctx, processes, m.idle)
	if err != nil {
		return nil, err
	}
	if err := m.writeProfiles(ctx, processes); err != nil {
		return nil, err
	}
	// A dropped connection uses no memory and would make the result look too good.
	for i, c := range clients {
		select {
		case <-c.done:
			return nil, fmt.Errorf("connection %d: %w", i, c.err)
		default:
		}
	}
	all := make([]footprint, len(processes))
	for i := range all {
		all[i].connected = connected[i].GrowthPer(before[i], m.conns)
		all[i].subscribed = subscribed[i].GrowthPer(before[i], m.conns)
	}
	return all, nil
}

// writeProfiles saves heap and goroutine profiles if -profile is set.
func (m *memory) writeProfiles(ctx context.Context, processes []target.Monitor) error {
	if m.profile == "" {
		return nil
	}
	if err := os.MkdirAll(m.profile, 0o755); err != nil { //nolint:gosec // the user chooses the directory
		return err
	}
	for _, p := range processes {
		err := errors.Join(p.Profile(ctx, m.profile, "heap", "?gc=1"), p.Profile(ctx, m.profile, "goroutine", ""))
		if err != nil {
			return err
		}
	}
	return nil
}
