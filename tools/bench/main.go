// Command bench benchmarks real Apiary processes over real sockets, with durable commits.
//
//	bench          signature verification, ingest and query performance
//	bench compare  the cost of writes and queries, compared with another commit and other relays
//	bench fanout   live delivery, compared with other servers and across cluster sizes
//	bench memory   memory per idle connection
//	bench media    media throughput compared with nginx, and memory use for a large file
//	bench audit    appending to and verifying the audit log
//	bench search   full-text and graph queries on a large community
//	bench hostile  the effect of attacks on well-behaved clients
//
// Each prints a table and then a final line with "RESULT" and the measurements as JSON.
//
// A benchmark fails on incorrect results, such as a lost or duplicated event. There are no speed
// targets. Clients and server share the machine's CPUs, so use the results to compare runs, not to
// plan capacity.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"text/tabwriter"

	"github.com/apiary-relay/apiary/tools/bench/internal/compare"
	"github.com/apiary-relay/apiary/tools/bench/internal/search"
	"github.com/apiary-relay/apiary/tools/bench/internal/target"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// options configures the default benchmark.
type options struct {
	binary     string
	events     int
	publishers int
	window     int
	queries    int
	idle       int
}

func (o *options) flags() *flag.FlagSet {
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.StringVar(&o.binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.IntVar(&o.events, "events", 100_000, "number of events to publish before querying")
	flags.IntVar(&o.publishers, "publishers", 16, "number of publishing connections")
	flags.IntVar(&o.window, "window", 64, "maximum unacknowledged events per publishing connection")
	flags.IntVar(&o.queries, "queries", 300, "number of queries per filter type")
	flags.IntVar(&o.idle, "idle", 5000, "number of idle connections for measuring memory")
	return flags
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := command(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// command dispatches to the benchmark that args selects.
func command(ctx context.Context, args []string) error {
	switch {
	case len(args) > 0 && args[0] == "hostile":
		h := hostile{subprocess: true}
		if err := h.flags("bench hostile").Parse(args[1:]); err != nil {
			return err
		}
		return runHostile(ctx, h, os.Stdout)
	case len(args) > 0 && args[0] == "fanout":
		f := fanout{workloads: workloads}
		if err := f.flags("bench fanout").Parse(args[1:]); err != nil {
			return err
		}
		return runFanout(ctx, f, os.Stdout)
	case len(args) > 0 && args[0] == "memory":
		var m memory
		if err := m.flags("bench memory").Parse(args[1:]); err != nil {
			return err
		}
		return runMemory(ctx, m, os.Stdout)
	case len(args) > 0 && args[0] == "media":
		var m media
		if err := m.flags().Parse(args[1:]); err != nil {
			return err
		}
		return m.run(ctx, os.Stdout)
	case len(args) > 0 && args[0] == "compare":
		return compare.Run(ctx, args[1:], os.Stdout)
	case len(args) > 0 && args[0] == "search":
		return search.Run(ctx, args[1:], os.Stdout)
	case len(args) > 0 && args[0] == "audit":
		return runAudit(ctx, args[1:], os.Stdout)
	case len(args) == 2 && args[0] == "attack": // internal: subprocess of bench hostile
		return runAttack(ctx, args[1], os.Stdout)
	}
	opts := options{}
	if err := opts.flags().Parse(args); err != nil {
		return err
	}
	return run(ctx, opts, os.Stdout)
}

// result is the RESULT line. Latencies are in milliseconds, memory in KiB.
type result struct {
	VerifyPerS      float64 `json:"verify_per_s"`
	VerifyBatchPerS float64 `json:"verify_batch_per_s"`
	IngestPerS      float64 `json:"ingest_per_s"`
	ReqP50          float64 `json:"req_p50_ms"`
	ReqP99          float64 `json:"req_p99_ms"`
	RSSPerConn      float64 `json:"rss_kb_per_conn"`
	RSSPerSubbed    float64 `json:"rss_kb_per_subscribed_conn"`
	ServerCPUPerEvt float64 `json:"ingest_cpu_us_per_event"`
}

func run(ctx context.Context, opts options, out io.Writer) (err error) {
	if err := local.RaiseFileLimit(); err != nil {
		return err
	}
	var res result
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	row := func(name, value, format string, args ...any) {
		fmt.Fprintf(table, "%s\t%s\t%s\n", name, value, fmt.Sprintf(format, args...))
	}
	row("BENCHMARK", "VALUE", "DETAILS")

	speed, err := measureVerify(ctx)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	res.VerifyPerS = speed.single
	res.VerifyBatchPerS = speed.batched
	row("verify per core", fmt.Sprintf("%.0f/s", speed.single),
		"decode a text note and check its ID and BIP-340 signature, on one goroutine")
	row("  in batches", fmt.Sprintf("%.0f/s", speed.batched), "%d events from %d authors", verifyBatch, verifyAuthors)

	idle, err := (&memory{binary: opts.binary, conns: opts.idle}).measureAllInOne(ctx)
	if err != nil {
		return fmt.Errorf("idle: %w", err)
	}
	res.RSSPerConn = idle.connected.RSS
	res.RSSPerSubbed = idle.subscribed.RSS
	row("memory per idle connection", fmt.Sprintf("%.1f KiB", res.RSSPerConn),
		"RSS growth for %d authenticated connections, after garbage collection", opts.idle)
	row("  with a subscription", fmt.Sprintf("%.1f KiB", res.RSSPerSubbed), "gateway and fan-out together")

	fmt.Fprintln(os.Stderr, "bench: starting the relay")
	server, err := target.StartServer(ctx, opts.binary, target.NoRateLimits...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop()) }()

	fmt.Fprintf(os.Stderr, "bench: publishing %d events\n", opts.events)
	load, err := measureIngest(ctx, server, opts)
	if err != nil {
		return fmt.Errorf("ingest: %w", err)
	}
	res.IngestPerS = load.perSecond
	res.ServerCPUPerEvt = load.cpuPerEvent
	row("ingest, durable", fmt.Sprintf("%.0f/s", load.perSecond),
		"%d events, %d connections, %d in flight each; OK p50 %.1f ms, p99 %.1f ms; %.0f µs relay CPU per event",
		opts.events, opts.publishers, opts.window, load.p50, load.p99, load.cpuPerEvent)

	fmt.Fprintln(os.Stderr, "bench: querying")
	queries, all, err := measureQueries(ctx, server, load, opts)
	if err != nil {
		return fmt.Errorf("query: %w", err)
	}
	res.ReqP50 = all.quantile(0.50)
	res.ReqP99 = all.quantile(0.99)
	row("REQ to EOSE", all.summary(), "%d stored events, %d sequential queries per filter", opts.events, opts.queries)
	for _, s := range queries {
		row("  "+s.name, s.latencies.summary(), "%s", s.description)
	}

	return finish(out, table, res)
}
