// Package hostile sends a very large file, and then malformed, abusive and expensive traffic, to an
// all-in-one with default rate limits. During the attacks, bystanders publish, receive and query.
//
// A run fails if the relay crashes, leaks goroutines or uses too much memory. It also fails if a
// bystander is refused, misses an event or receives one twice. It needs Linux.
package hostile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim/usage"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	maxMemoryMiB = 2048
	// goroutineSlack is the growth in goroutines that does not count as a leak.
	goroutineSlack = 32
	// cleanupTimeout is how long the relay has to release the attackers' goroutines.
	cleanupTimeout = 90 * time.Second
)

// Config configures Run.
type Config struct {
	// Binary is the path of the apiary binary.
	Binary string
	// Seed determines the content of the attacks. Their timing depends on how the relay throttles.
	Seed uint64
	// Bytes is the total amount of attack traffic.
	Bytes int64
	// Only selects the attacks whose name contains it.
	Only string
}

// result is the RESULT line. The amounts of memory are whole numbers.
type result struct {
	HostileMB    int64   `json:"hostile_mb"`
	Delivered    int64   `json:"delivered"`
	PeakMiB      float64 `json:"peak_mib"`
	LargeFileMiB float64 `json:"large_file_mib"`
}

// Run starts a relay and attacks it. It prints the traffic of each attack and the RESULT line.
func Run(ctx context.Context, cfg Config, out io.Writer) (err error) {
	server, err := local.StartServer(ctx, local.AnyCPU, cfg.Binary, "--media.max-blob-size=1GiB")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Stop(ctx)) }() // Stop reports a crash
	growth, err := transferLargeFile(ctx, server)
	if err != nil {
		return fmt.Errorf("transfer a large file: %w", err)
	}
	c := &chat{url: server.URL()}
	defer c.close()
	if err := c.prepare(ctx); err != nil {
		return fmt.Errorf("prepare the bystanders: %w", err)
	}
	if err := attackAndRecover(ctx, cfg, server, c.rounds, out); err != nil {
		return err
	}
	peak, err := usage.PeakMiB(server.PID)
	if err != nil {
		return err
	}
	err = summary.Print(out, result{cfg.Bytes / 1_000_000, c.delivered.Load(), math.Round(peak), math.Round(growth)})
	if peak > maxMemoryMiB {
		return fmt.Errorf("the relay used %.0f MiB of memory; the limit is %d MiB", peak, maxMemoryMiB)
	}
	return err
}

// attackAndRecover keeps the bystanders busy until the attacks have ended and the relay has released
// the attackers' goroutines.
func attackAndRecover(
	ctx context.Context, cfg Config, server *local.Server, rounds []bystander.Operation, out io.Writer,
) error {
	metrics := usage.Metrics("http://" + server.Admin + "/metrics")
	before, _, err := metrics(ctx)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	b := bystander.Start(ctx, bystander.Config{Pause: roundInterval, Timeout: lossTimeout, OnError: fail}, rounds...)
	sent, err := runAttacks(ctx, server.Addr, cfg)
	if err == nil {
		table := summary.NewTable("ATTACK", "MB", "CONNECTIONS")
		for _, name := range slices.Sorted(maps.Keys(sent)) {
			table.Addf("%s\t%.2f\t%d", name, float64(sent[name].bytes)/1e6, sent[name].sessions)
		}
		fmt.Fprint(out, table)
		err = waitForGoroutines(ctx, metrics, before.Goroutines+goroutineSlack)
	}
	b.Stop()
	return cmp.Or(context.Cause(ctx), err)
}

// waitForGoroutines fails unless the number of goroutines falls to limit within cleanupTimeout.
func waitForGoroutines(ctx context.Context, metrics usage.Source, limit float64) error {
	deadline := time.Now().Add(cleanupTimeout)
	for lifecycle.Sleep(ctx, time.Second) {
		current, _, err := metrics(ctx)
		if err != nil || current.Goroutines <= limit {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%.0f goroutines leaked", current.Goroutines-limit)
		}
	}
	return ctx.Err()
}
