package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"text/tabwriter"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/tools/bench/internal/attack"
	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// hostile configures "bench hostile". See flags for the meaning of each field.
type hostile struct {
	binary      string
	megabytes   int64
	seed        uint64
	sockets     int
	slowClients int
	rounds      int
	baseline    time.Duration
	rssLimit    float64
	only        string
	maxDuration time.Duration
	// subprocess runs the attackers in a low-priority process, so that their CPU use is not mistaken
	// for their effect on the relay.
	subprocess bool
}

func (h *hostile) flags(name string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.StringVar(&h.binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.Int64Var(&h.megabytes, "mb", 200, "total attack traffic, in MB")
	flags.Uint64Var(&h.seed, "seed", 0, "random seed for the attack traffic; 0 picks one")
	flags.IntVar(&h.sockets, "sockets", 32, "number of concurrent attacking connections")
	flags.IntVar(&h.slowClients, "slow-clients", 8, "number of extra connections that write slowly or never read")
	flags.IntVar(&h.rounds, "rounds", 4, "number of rounds, each with a baseline phase and an attack phase")
	flags.StringVar(&h.only, "only", "", "run only attacks whose name contains this text")
	flags.DurationVar(&h.baseline, "baseline", 15*time.Second, "duration of each baseline phase")
	flags.DurationVar(&h.maxDuration, "max-duration", 0, "maximum duration of each attack phase; 0 means no limit")
	flags.Float64Var(&h.rssLimit, "rss-limit", 2048, "fail if the relay's resident memory exceeds this many MB")
	return flags
}

// hostileResult is the RESULT line. The ratios are informational. They compare the victim's p99
// with a control relay on the same machine, which cancels out machine-wide CPU contention.
type hostileResult struct {
	HostileMB    float64 `json:"hostile_mb"`
	Seed         uint64  `json:"seed"`
	P99Ratio     float64 `json:"p99_ratio"` // the worse of delivery and query
	DeliverRatio float64 `json:"deliver_p99_ratio"`
	QueryRatio   float64 `json:"query_p99_ratio"`
	IdleRatio    float64 `json:"idle_p99_ratio"` // relative to the victim's own baseline
	// AttackCores is the average number of CPUs that the victim spent on the attack.
	AttackCores    float64 `json:"attack_cores"`
	RSSMax         float64 `json:"rss_max_mb"`
	Crashed        int     `json:"crashed"`
	Lost           int     `json:"lost"`
	Duplicates     int     `json:"duplicates"`
	GoroutinesLeft int     `json:"goroutines_left"`
}

const (
	// goroutineSlack is the growth in goroutines that does not count as a leak.
	goroutineSlack = 32
	// cleanupTimeout is how long the relay has to release the attackers' goroutines.
	cleanupTimeout = 90 * time.Second
)

// probedRelay is a relay with its probes and their measurements.
type probedRelay struct {
	server             *local.Server
	probes             *probes
	baseline, attacked probeLatencies
	cpu                time.Duration // during attack phases
}

// experiment pairs the attacked relay with a control that is never attacked.
type experiment struct {
	victim, control probedRelay
	attackTime      time.Duration // total duration of attack phases
}

// startExperiment starts and warms up both relays, so that lazy initialization is not mistaken for
// a leak or a slowdown. The caller must call close even after an error.
func startExperiment(ctx context.Context, binary string, sockets int) (*experiment, error) {
	s := &experiment{}
	for i, relay := range []*probedRelay{&s.victim, &s.control} {
		var err error
		if relay.server, err = local.StartServer(ctx, local.AnyCPU, binary); err != nil {
			return s, err
		}
		if relay.probes, err = connectProbes(ctx, relay.server); err != nil {
			return s, fmt.Errorf("connect probes: %w", err)
		}
		if err = relay.probes.warmUp(ctx, relay.server.URL(), sockets); err != nil {
			return s, fmt.Errorf("warm up: %w", err)
		}
		relay.probes.offset = time.Duration(i) * publishInterval / (4 * probePairs)
	}
	return s, s.run(ctx, 2*time.Second, func(*probedRelay) *probeLatencies { return nil })
}

func (s *experiment) close(ctx context.Context) error {
	var errs []error
	for _, relay := range []*probedRelay{&s.victim, &s.control} {
		if relay.probes != nil {
			relay.probes.close()
		}
		if relay.server != nil {
			errs = append(errs, relay.server.Stop(ctx))
		}
	}
	return errors.Join(errs...)
}

// run runs the probes of both relays for the given duration.
func (s *experiment) run(
	ctx context.Context, duration time.Duration, latencies func(*probedRelay) *probeLatencies,
) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, relay := range []*probedRelay{&s.victim, &s.control} {
		group.Go(func() error { return relay.probes.run(ctx, duration, latencies(relay)) })
	}
	return group.Wait()
}

// runHostile alternates baseline and attack phases. It fails on a crash, a lost or duplicated
// event, a goroutine leak or excessive memory use, but never on latency.
func runHostile(ctx context.Context, h hostile, out io.Writer) (err error) {
	if err := local.RaiseFileLimit(); err != nil {
		return err
	}
	if h.seed == 0 {
		h.seed = rand.Uint64() //nolint:gosec // printed, and meant to be repeated
	}
	fmt.Fprintf(os.Stderr, "bench: seed %d, starting victim and control relays\n", h.seed)
	exp, err := startExperiment(ctx, h.binary, h.sockets)
	defer func() { err = errors.Join(err, exp.close(ctx)) }()
	if err != nil {
		return err
	}
	server := exp.victim.server
	before, err := monitor.Server(server).Goroutines(ctx)
	if err != nil {
		return err
	}

	var peakKiB float64 // owned by watchRSS until it returns
	watchCtx, stopWatching := context.WithCancel(ctx)
	watchErr := make(chan error, 1)
	go func() { watchErr <- watchRSS(watchCtx, server, &peakKiB) }()
	stats := map[string]attack.Stats{}
	for round := range h.rounds {
		fmt.Fprintf(os.Stderr, "bench: round %d of %d\n", round+1, h.rounds)
		if err = exp.run(ctx, h.baseline, func(s *probedRelay) *probeLatencies { return &s.baseline }); err != nil {
			break
		}
		if err = h.attackPhase(ctx, exp, round, stats); err != nil {
			break
		}
	}
	stopWatching()
	err = errors.Join(err, <-watchErr)

	res := hostileResult{Seed: h.seed, RSSMax: peakKiB / 1024}
	for _, relay := range []*probedRelay{&exp.victim, &exp.control} {
		res.Lost += relay.probes.lost
		res.Duplicates += relay.probes.duplicates
	}
	for _, t := range stats {
		res.HostileMB += float64(t.Bytes) / 1e6
	}
	if server.Alive() {
		left, countErr := monitor.Server(server).WaitForGoroutines(ctx, before+goroutineSlack, cleanupTimeout)
		err = errors.Join(err, countErr)
		res.GoroutinesLeft = max(left-before-goroutineSlack, 0)
	} else {
		res.Crashed = 1
		err = errors.Join(err, errors.New("relay crashed"))
	}
	victim := &exp.victim
	control := &exp.control
	res.DeliverRatio = p99Ratio(victim.attacked.deliver, control.attacked.deliver)
	res.QueryRatio = p99Ratio(victim.attacked.query, control.attacked.query)
	res.P99Ratio = max(res.DeliverRatio, res.QueryRatio)
	if exp.attackTime > 0 {
		res.AttackCores = (victim.cpu - control.cpu).Seconds() / exp.attackTime.Seconds()
	}
	res.IdleRatio = max(p99Ratio(victim.attacked.deliver, victim.baseline.deliver),
		p99Ratio(victim.attacked.query, victim.baseline.query))
	return errors.Join(err, report(out, h, res, exp, stats), h.check(res))
}

// p99Ratio returns the ratio of two p99 latencies, or 0 if either has no samples.
func p99Ratio(attacked, control samples) float64 {
	if len(attacked) == 0 || len(control) == 0 {
		return 0
	}
	return attacked.quantile(0.99) / control.quantile(0.99)
}

// check returns an error for each correctness failure in res.
func (h *hostile) check(res hostileResult) error {
	var errs []error
	if res.Lost+res.Duplicates > 0 {
		errs = append(errs, fmt.Errorf("%d probe events lost, %d duplicated", res.Lost, res.Duplicates))
	}
	if res.GoroutinesLeft > 0 {
		errs = append(errs, fmt.Errorf("%d goroutines leaked", res.GoroutinesLeft))
	}
	if res.RSSMax > h.rssLimit {
		errs = append(errs, fmt.Errorf("relay used %.0f MB of memory; the limit is %.0f MB", res.RSSMax, h.rssLimit))
	}
	return errors.Join(errs...)
}

// trackCPU measures the CPU time of both relays and their child processes until end is called.
func (s *experiment) trackCPU() (end func() error, err error) {
	start := time.Now()
	all := []*probedRelay{&s.victim, &s.control}
	before := make([]time.Duration, len(all))
	for i, relay := range all {
		if before[i], err = monitor.TreeCPU(relay.server.PID); err != nil {
			return nil, err
		}
	}
	return func() error {
		for i, relay := range all {
			after, err := monitor.TreeCPU(relay.server.PID)
			if err != nil {
				return err
			}
			relay.cpu += after - before[i]
		}
		s.attackTime += time.Since(start)
		return nil
	}, nil
}

// attackPhase sends one round's share of the attack traffic while the probes run.
func (h *hostile) attackPhase(
	ctx context.Context, exp *experiment, round int, stats map[string]attack.Stats,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopTracking, err := exp.trackCPU()
	if err != nil {
		return err
	}
	type outcome struct {
		stats map[string]attack.Stats
		err   error
	}
	finished := make(chan outcome, 1)
	go func() {
		got, err := h.attack(ctx, exp.victim.server, round)
		finished <- outcome{got, err}
	}()
	var end outcome
	for done := false; !done; {
		if err := exp.run(ctx, time.Second, func(s *probedRelay) *probeLatencies { return &s.attacked }); err != nil {
			cancel()
			<-finished
			return err
		}
		select {
		case end = <-finished:
			done = true
		default:
		}
	}
	if err := stopTracking(); err != nil {
		return errors.Join(end.err, err)
	}
	for name, t := range end.stats {
		sum := stats[name]
		stats[name] = attack.Stats{Bytes: sum.Bytes + t.Bytes, Sessions: sum.Sessions + t.Sessions}
	}
	return end.err
}

// attack runs the attackers for one round.
func (h *hostile) attack(ctx context.Context, server *local.Server, round int) (map[string]attack.Stats, error) {
	cfg := attack.Config{
		Addr: server.Addr, Seed: h.seed + uint64(round), Bytes: h.megabytes * 1_000_000 / int64(h.rounds),
		Sockets: h.sockets, SlowClients: h.slowClients, Only: h.only, MaxDuration: h.maxDuration,
	}
	if !h.subprocess {
		return attack.Run(ctx, cfg)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	configJSON, err := json.Marshal(cfg)
	if err != nil {
		return nil, err
	}
	//nolint:gosec // runs this executable
	cmd := exec.CommandContext(ctx, "nice", "-n", strconv.Itoa(attackNice), self, "attack", string(configJSON))
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	output, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("attack: %w", err)
	}
	var stats map[string]attack.Stats
	return stats, json.Unmarshal(output, &stats)
}

// attackNice is the lowest scheduling priority, so that attackers do not starve the relays.
const attackNice = 19

// runAttack is the entry point of the attacker subprocess. It prints its statistics as JSON.
func runAttack(ctx context.Context, configJSON string, out io.Writer) error {
	// With autogroup scheduling, only the session's priority counts; see sched(7). The file does not
	// exist on other systems.
	_ = os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(attackNice)), 0)
	var cfg attack.Config
	if err := json.Unmarshal([]byte(configJSON), &cfg); err != nil {
		return err
	}
	stats, err := attack.Run(ctx, cfg)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(stats)
}

func report(out io.Writer, h hostile, res hostileResult, exp *experiment, stats map[string]attack.Stats) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PROBE LATENCY, p50 p99 in ms\tBASELINE\tVICTIM\tCONTROL\tp99 RATIO\tSAMPLES")
	row := func(name string, baseline, victim, control samples) {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%.2f\t%d, %d, %d\n",
			name, formatQuantiles(baseline), formatQuantiles(victim), formatQuantiles(control),
			p99Ratio(victim, control), len(baseline), len(victim), len(control))
	}
	baseline := &exp.victim.baseline
	victim := &exp.victim.attacked
	control := &exp.control.attacked
	row("publish to delivery", baseline.deliver, victim.deliver, control.deliver)
	row("publish to OK", baseline.ok, victim.ok, control.ok)
	row("REQ to EOSE", baseline.query, victim.query, control.query)
	fmt.Fprintf(table, "\nATTACK\tSENT\tCONNECTIONS\n")
	for _, name := range slices.Sorted(maps.Keys(stats)) {
		fmt.Fprintf(table, "%s\t%.2f MB\t%d\n", name, float64(stats[name].Bytes)/1e6, stats[name].Sessions)
	}
	fmt.Fprintf(table, "\nRELAY\n")
	fmt.Fprintf(table, "peak resident memory\t%.0f MB (limit %.0f MB)\n", res.RSSMax, h.rssLimit)
	fmt.Fprintf(table, "lost, duplicates\t%d, %d\n", res.Lost, res.Duplicates)
	fmt.Fprintf(table, "CPU including Postgres\tvictim %.2f s, control %.2f s in %.0f s; attack cost %.2f CPUs\n",
		exp.victim.cpu.Seconds(), exp.control.cpu.Seconds(), exp.attackTime.Seconds(), res.AttackCores)
	return finish(out, table, res)
}

func formatQuantiles(t samples) string {
	return fmt.Sprintf("%.1f %.1f", t.quantile(0.5), t.quantile(0.99))
}

// watchRSS tracks the relay's peak resident memory until ctx is done. It fails if the relay exits.
func watchRSS(ctx context.Context, s *local.Server, peakKiB *float64) error {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		kib, err := monitor.RSSKiB(s.PID)
		if err != nil {
			return err
		}
		*peakKiB = max(*peakKiB, kib)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}
