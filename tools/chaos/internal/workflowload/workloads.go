package workflowload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	killInterval    = 2 * time.Second
	triggerInterval = 60 * time.Millisecond
	// webhookLatency widens the window in which a kill lands between an effect and its commit.
	webhookLatency = 100 * time.Millisecond
	idleSamples    = 50

	chaosEffects  = 5 // every step except the delay
	chaosWorkflow = `
name: Chaos
trigger: {on: message_posted}
steps:
  - {id: first, action: send_message, text: "first {{trigger.text}}"}
  - {id: prepare, action: call_webhook, url: "%[1]s/prepare/{{trigger.text}}", retry: {attempts: 10}}
  - {id: gate, action: request_approval, from: any, message: Proceed}
  - {id: wait, action: delay, duration: 1s}
  - {id: commit, action: call_webhook, url: "%[1]s/commit/{{trigger.text}}", retry: {attempts: 10}}
  - {id: last, action: send_message, text: "last {{trigger.text}}"}`

	burstWorkflow = `
name: Burst
trigger: {on: message_posted}
steps: [{id: echo, action: send_message, text: "echo {{trigger.text}}"}]`
)

// Chaos starts six-step runs, and kills a workflow or ingest replica every two seconds until all of
// them have ended.
func Chaos(ctx context.Context, cluster *local.Cluster, runs int, out io.Writer) error {
	s := newSession()
	var requests atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		s.record(r.URL.Path, r.Header.Get("Idempotency-Key"))
		lifecycle.Sleep(r.Context(), webhookLatency)
	}))
	defer receiver.Close()
	if err := s.open(ctx, cluster, fmt.Sprintf(chaosWorkflow, receiver.URL)); err != nil {
		return err
	}
	start := time.Now()
	kills := 0
	g, ctx := errgroup.WithContext(ctx)
	killCtx, stopKilling := context.WithCancel(ctx)
	defer stopKilling()
	g.Go(func() error {
		for lifecycle.Sleep(killCtx, killInterval) {
			victims := cluster.Running("workflow")
			if kills%4 == 3 || len(victims) == 0 {
				victims = cluster.Running("ingest")
			}
			if len(victims) > 0 && cluster.Kill(victims[rand.IntN(len(victims))]) == nil { //nolint:gosec // not a secret
				kills++
			}
		}
		return nil
	})
	g.Go(func() error {
		defer stopKilling()
		return s.observe(ctx, runs, runs*chaosEffects, func(ref string) {
			g.Go(func() error { return s.send(ctx, nostr.KindGrantApproval, "", nostr.Tag{"d", ref}) })
		})
	})
	for i := 0; i < runs && lifecycle.Sleep(ctx, triggerInterval); i++ {
		g.Go(func() error { return s.send(ctx, nostr.KindChat, strconv.Itoa(i)) })
	}
	err := g.Wait()
	fmt.Fprintf(out, "%d kills in %s; %d requests for %d webhook steps\n",
		kills, time.Since(start).Round(time.Second), requests.Load(), 2*runs)
	return errors.Join(err, s.report(out, runs, runs*chaosEffects))
}

// Burst measures the time from a trigger to its message on an idle cluster. It then triggers
// one-step runs as fast as possible and measures how quickly they finish.
func Burst(ctx context.Context, cluster *local.Cluster, runs int, out io.Writer) error {
	s := newSession()
	if err := s.open(ctx, cluster, burstWorkflow); err != nil {
		return err
	}
	var latencies []int
	for i := range idleSamples {
		lifecycle.Sleep(ctx, 100*time.Millisecond)
		start := time.Now()
		if err := s.send(ctx, nostr.KindChat, fmt.Sprint("idle ", i)); err != nil {
			return err
		}
		if err := s.observe(ctx, i, i+1, nil); err != nil {
			return err
		}
		latencies = append(latencies, int(time.Since(start).Milliseconds()))
	}
	slices.Sort(latencies)

	start := time.Now()
	total := idleSamples + runs
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(64)
	g.Go(func() error { return s.observe(ctx, total, total, nil) })
	for i := range runs {
		g.Go(func() error { return s.send(ctx, nostr.KindChat, strconv.Itoa(i)) })
	}
	err := g.Wait()
	return errors.Join(err, s.report(out, total, total,
		figure{"runs_per_second", int(float64(runs) / time.Since(start).Seconds())},
		figure{"idle_p50_ms", latencies[idleSamples/2]}, figure{"idle_max_ms", latencies[idleSamples-1]}))
}
