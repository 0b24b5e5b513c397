package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/bench/internal/pubsub"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// fanout configures "bench fanout". See flags for the meaning of each field.
type fanout struct {
	binary         string
	peers          string
	only           string
	workloadFilter string
	profile        string
	duration       time.Duration
	maxMessages    int
	rate           float64
	maxInFlight    int
	pin            bool
	workloads      []workload
}

// workload describes how subscribers are distributed over topics.
type workload struct {
	name, key                                string // for the table and the RESULT line
	subscribers, topics, topicsPerSubscriber int
}

// workloads are the defaults. The RESULT line has each one's results under its key, and repeats
// those of the first at the top level.
var workloads = []workload{
	{"200 on one topic", "one_topic", 200, 1, 1},
	{"2,000 on one topic", "wide_topic", 2_000, 1, 1},
	{"2,000 topics, 10 on each", "many_topics", 2_000, 2_000, 10},
}

func (f *fanout) flags(name string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.StringVar(&f.binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.StringVar(&f.peers, "peers", ".bin/peers", "directory containing khatru, rely and centrifugo")
	flags.StringVar(&f.only, "only", "apiary,khatru,rely,centrifugo", "comma-separated servers to measure")
	flags.StringVar(&f.workloadFilter, "workload", "", "run only workloads whose name contains this text")
	flags.DurationVar(&f.duration, "duration", 4*time.Second, "duration of each round")
	flags.IntVar(&f.maxMessages, "max-messages", 40_000, "maximum messages in the throughput round")
	flags.Float64Var(&f.rate, "rate", 20_000, "deliveries per second in the fixed-rate round")
	flags.IntVar(&f.maxInFlight, "max-in-flight", 40_000, "maximum outstanding deliveries in the throughput round")
	flags.StringVar(&f.profile, "profile", "", "directory for CPU profiles of Apiary's processes")
	flags.BoolVar(&f.pin, "pin", true, "pin the server to CPU 0")
	return flags
}

const (
	fanoutPublishers = 4
	// fanoutTimeout ends the measurement of a server that stops responding.
	fanoutTimeout = 10 * time.Minute
)

// fanoutResult is one server's entry for one workload in the RESULT line, which has null for a server
// that failed. P50 and P99 are measured at half the server's maximum throughput. PacedP50 and
// PacedP99 use the same fixed rate for every server.
type fanoutResult struct {
	PerSecond    float64 `json:"deliveries_per_s"`
	CPU          float64 `json:"cpu_us"` // per delivery, including the database
	P50          float64 `json:"p50_ms"`
	P99          float64 `json:"p99_ms"`
	PacedP50     float64 `json:"paced_p50_ms"`
	PacedP99     float64 `json:"paced_p99_ms"`
	Lost         int     `json:"lost"`
	Duplicates   int     `json:"duplicates"`
	Disconnected int     `json:"disconnected"` // subscribers that the server dropped
}

// runFanout measures every server under every workload. It fails if Apiary loses or duplicates a
// delivery or drops a subscriber. Faults of other servers are only reported.
func runFanout(ctx context.Context, f fanout, out io.Writer) error {
	if f.pin && runtime.NumCPU() > 1 {
		return errors.New(`clients are not pinned to one CPU; run under "taskset --cpu-list 1" or pass -pin=false`)
	}
	table := summary.NewTable("SERVER", "WORKLOAD", "DELIVERIES/S", "CPU/DELIVERY", "HALF LOAD p50 p99",
		"FIXED RATE p50 p99", "LOST, DUPLICATES", "DISCONNECTED")
	result := map[string]any{}
	var faults []error
	servers := splitList(f.only)
	for _, load := range f.workloads {
		if !strings.Contains(load.name, f.workloadFilter) {
			continue
		}
		byServer := map[string]*fanoutResult{}
		result[load.key] = byServer
		for _, name := range servers {
			fmt.Fprintf(os.Stderr, "bench: %s, %s\n", name, load.name)
			cfg := pubsub.Config{
				Subscribers: load.subscribers, Topics: load.topics, PerSubscriber: load.topicsPerSubscriber,
				Publishers: fanoutPublishers,
			}
			got, err := f.measure(ctx, name, cfg)
			if err != nil && name != "apiary" && ctx.Err() == nil {
				fmt.Fprintf(os.Stderr, "bench: %s failed: %v\n", name, err)
				table.Add(name, load.name, "failed", "-", "-", "-", "-", "-")
				byServer[name] = nil
				continue
			}
			if err != nil {
				return fmt.Errorf("%s, %s: %w", name, load.name, err)
			}
			table.Addf("%s\t%s\t%.0f\t%.2f µs\t%.1f %.1f ms\t%.1f %.1f ms\t%d, %d\t%d", name, load.name,
				got.PerSecond, got.CPU, got.P50, got.P99, got.PacedP50, got.PacedP99, got.Lost, got.Duplicates, got.Disconnected)
			if name == "apiary" && got.Lost+got.Duplicates+got.Disconnected > 0 {
				faults = append(faults, fmt.Errorf("%s: %d deliveries lost, %d duplicated, %d subscribers disconnected",
					load.name, got.Lost, got.Duplicates, got.Disconnected))
			}
			byServer[name] = &got
		}
		for name, got := range byServer {
			if _, known := result[name]; !known {
				result[name] = got
			}
		}
	}
	return errors.Join(summary.Print(out, result, table), errors.Join(faults...))
}

// splitList splits a comma-separated flag value, ignoring empty elements.
func splitList(flag string) []string {
	return strings.FieldsFunc(flag, func(r rune) bool { return r == ',' })
}

// runningServer is Apiary or one of the servers it is compared with.
type runningServer struct {
	pid      int
	monitors []*monitor.Process // processes that can be profiled
	stop     func(context.Context) error
}

// start starts the named server and sets its address and protocol in cfg.
func (f *fanout) start(ctx context.Context, name string, cfg *pubsub.Config) (*runningServer, error) {
	core := local.AnyCPU
	if f.pin {
		core = 0
	}
	if name == "apiary" {
		s, err := local.StartServer(ctx, core, f.binary, local.NoRateLimits...)
		if err != nil {
			return nil, err
		}
		cfg.Addr = s.Addr
		cfg.Protocol = pubsub.Nostr{Auth: true}
		return &runningServer{s.PID, []*monitor.Process{monitor.Server(s)}, s.Stop}, nil
	}
	cfg.Protocol = pubsub.Nostr{}
	arguments := func(addr, _ string) ([]string, error) { return []string{addr}, nil }
	if name == "centrifugo" {
		cfg.Path = "/connection/websocket"
		cfg.Protocol = pubsub.Centrifugo{}
		arguments = centrifugoArgs
	}
	binary := filepath.Join(f.peers, name)
	if _, err := exec.LookPath(binary); err != nil {
		return nil, fmt.Errorf("%w; run `make peers` to build it", err)
	}
	p, err := local.StartProcess(ctx, core, binary, arguments)
	if err != nil {
		return nil, err
	}
	cfg.Addr = p.Addr
	return &runningServer{p.PID, nil, p.Stop}, nil
}

// centrifugoArgs writes a configuration without access control or history, because only live delivery is
// compared.
func centrifugoArgs(addr, dir string) ([]string, error) {
	host, port, _ := strings.Cut(addr, ":")
	config, err := json.Marshal(map[string]any{
		"http_server": map[string]any{"address": host, "port": port},
		"log":         map[string]any{"level": "error"},
		"client": map[string]any{
			"insecure": true, "allowed_origins": []string{"*"}, "channel_limit": 1024, "queue_max_size": 64 << 20,
		},
		"channel": map[string]any{"without_namespace": map[string]any{
			"allow_subscribe_for_client": true, "allow_publish_for_client": true,
		}},
	})
	path := filepath.Join(dir, "config.json")
	return []string{"--config", path}, errors.Join(err, os.WriteFile(path, config, 0o600))
}

// measure finds one server's maximum throughput and then measures its latency at two lower rates.
func (f *fanout) measure(ctx context.Context, name string, cfg pubsub.Config) (got fanoutResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, fanoutTimeout)
	defer cancel()
	server, err := f.start(ctx, name, &cfg)
	if err != nil {
		return got, err
	}
	defer func() { err = errors.Join(err, server.stop(ctx)) }()
	pool, err := pubsub.Connect(ctx, cfg)
	if err != nil {
		return got, err
	}
	defer pool.Close()
	subscribersPerTopic := float64(cfg.Subscribers*cfg.PerSubscriber) / float64(cfg.Topics)

	if _, err := pool.Flood(ctx, f.duration/4, f.maxInFlight, f.maxMessages/4); err != nil { // warm-up
		return got, err
	}
	var used []time.Duration
	flood, err := f.observe(ctx, pool, server.monitors, func() error {
		cpu, err := usage.TreeCPU(ctx, server.pid)
		used = append(used, cpu)
		return err
	}, func() (pubsub.Result, error) { return pool.Flood(ctx, f.duration, f.maxInFlight, f.maxMessages) })
	if err != nil {
		return got, err
	}
	got.Lost = flood.Lost
	got.Duplicates = flood.Duplicates
	got.Disconnected = pool.Disconnected()
	if flood.Deliveries == 0 {
		return got, nil // the server dropped every subscriber
	}
	got.PerSecond = float64(flood.Deliveries) / flood.Elapsed.Seconds()
	got.CPU = float64((used[1] - used[0]).Microseconds()) / float64(flood.Deliveries)

	paced := func(deliveries float64) (p50, p99 float64, err error) {
		perSecond := deliveries / subscribersPerTopic
		res, err := pool.Paced(ctx, int(math.Ceil(perSecond*f.duration.Seconds())), perSecond)
		got.Lost += res.Lost
		got.Duplicates += res.Duplicates
		if err != nil || len(res.Latencies) == 0 {
			return 0, 0, err
		}
		slices.Sort(res.Latencies)
		at := func(q float64) float64 {
			return float64(res.Latencies[int(q*float64(len(res.Latencies)-1))].Microseconds()) / 1000
		}
		return at(0.50), at(0.99), nil
	}
	if got.P50, got.P99, err = paced(got.PerSecond / 2); err != nil {
		return got, err
	}
	got.PacedP50, got.PacedP99, err = paced(f.rate)
	got.Disconnected = pool.Disconnected()
	return got, err
}

// observe runs a round, with CPU profiling if enabled. It calls snapshot just before the first
// message and after the last delivery.
func (f *fanout) observe(
	ctx context.Context, pool *pubsub.Pool, monitors []*monitor.Process, snapshot func() error,
	round func() (pubsub.Result, error),
) (pubsub.Result, error) {
	profiles, pctx := errgroup.WithContext(ctx)
	pool.OnStart = func() error {
		if f.profile != "" {
			for _, p := range monitors {
				profiles.Go(func() error { return p.Profile(pctx, f.profile, max(1, int(f.duration.Seconds()))) })
			}
		}
		return snapshot()
	}
	defer func() { pool.OnStart = nil }()
	res, err := round()
	if err != nil {
		return res, errors.Join(err, profiles.Wait())
	}
	return res, errors.Join(snapshot(), profiles.Wait())
}
