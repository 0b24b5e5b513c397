package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/local"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

// standbyResult is the entry for one number of writers in the RESULT line of bench standby.
type standbyResult struct {
	Writers   int     `json:"writers"`
	PerSecond float64 `json:"events_per_s"`
	P50       float64 `json:"p50_ms"`
	P99       float64 `json:"p99_ms"`
}

// runStandby measures the writes of one community, which commit serially, when every commit waits
// for a synchronous standby and three gateways can choose among three ingest replicas.
func runStandby(ctx context.Context, args []string, out io.Writer) (err error) {
	cfg := local.Config{HA: true, Replicas: map[string]int{"gateway": 3, "ingest": 3}, Environment: []string{
		"APIARY_GATEWAY_EVENT_RATE=0", "APIARY_GATEWAY_READ_RATE=0", "APIARY_GATEWAY_IP_READ_RATE=0",
		"APIARY_GATEWAY_IP_REQUEST_RATE=0", "APIARY_GATEWAY_MAX_CONNECTIONS_PER_IP=0",
	}}
	flags := flag.NewFlagSet("bench standby", flag.ContinueOnError)
	cfg.AddFlags(flags)
	duration := flags.Duration("duration", 10*time.Second, "duration of each round")
	if err := flags.Parse(args); err != nil {
		return err
	}
	cluster, err := local.StartTemporary(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	table := summary.NewTable("WRITERS", "EVENTS/S", "p50", "p99")
	var results []standbyResult
	for _, writers := range []int{1, 16, 256} {
		res, err := measureWriters(ctx, cluster.GatewayHosts(), writers, *duration)
		if err != nil {
			return fmt.Errorf("%d writers: %w", writers, err)
		}
		table.Addf("%d\t%.0f\t%.1f ms\t%.1f ms", writers, res.PerSecond, res.P50, res.P99)
		results = append(results, res)
	}
	return summary.Print(out, results, table)
}

// measureWriters spreads writers over the gateways. Each waits for its OK before it writes again. They
// work on raw frames, so the latencies exclude client-side signature checks.
func measureWriters(ctx context.Context, hosts []string, writers int, duration time.Duration) (standbyResult, error) {
	users := make([]*sim.RawUser, writers)
	for i := range users {
		u, err := sim.ConnectRaw(ctx, "ws://"+hosts[i%len(hosts)])
		if err != nil {
			return standbyResult{}, fmt.Errorf("connect: %w", err)
		}
		defer u.Close()
		users[i] = u
	}
	latencies := make([][]float64, writers) // in milliseconds
	start := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for i, u := range users {
		group.Go(func() error {
			for n := 0; time.Since(start) < duration; n++ {
				event := sampleEvent(n)
				if err := event.Sign(u.Key); err != nil {
					return err
				}
				sent := time.Now()
				if err := u.Publish(ctx, event); err != nil {
					return err
				}
				latencies[i] = append(latencies[i], float64(time.Since(sent).Microseconds())/1000)
			}
			return nil
		})
	}
	err := group.Wait()
	all := slices.Concat(latencies...)
	return standbyResult{
		Writers: writers, PerSecond: float64(len(all)) / time.Since(start).Seconds(),
		P50: summary.Quantile(all, 0.5), P99: summary.Quantile(all, 0.99),
	}, err
}

// topics is the number of distinct t tag values among the sample events.
const topics = 500

// sampleEvent returns the ith unsigned sample, a typical text note.
func sampleEvent(i int) *nostr.Event {
	const text = "the quick brown fox jumps over the lazy dog, and the dog does not mind at all"
	return &nostr.Event{
		Kind:      nostr.KindText,
		CreatedAt: time.Now().Unix() - int64(i%600),
		Tags:      nostr.Tags{{"t", fmt.Sprintf("topic-%d", i%topics)}, {"client", "bench"}},
		Content:   fmt.Sprintf("message %d: %s", i, text),
	}
}
