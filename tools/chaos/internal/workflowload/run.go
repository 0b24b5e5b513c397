package workflowload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/inject"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	triggerInterval = 60 * time.Millisecond
	// webhookLatency widens the window in which a kill lands between an effect and its commit.
	webhookLatency = 100 * time.Millisecond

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
)

// Run starts six-step runs, and kills a workflow or ingest replica every two seconds until all of
// them have ended.
func Run(ctx context.Context, cluster *local.Cluster, runs int, out io.Writer) error {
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
	stopKilling := inject.KillWorkers(ctx, cluster)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return s.observe(ctx, runs, runs*chaosEffects, func(ref string) {
			g.Go(func() error { return s.send(ctx, nostr.KindGrantApproval, "", nostr.Tag{"d", ref}) })
		})
	})
	for i := 0; i < runs && lifecycle.Sleep(ctx, triggerInterval); i++ {
		g.Go(func() error { return s.send(ctx, nostr.KindChat, strconv.Itoa(i)) })
	}
	err := g.Wait()
	fmt.Fprintf(out, "%d kills in %s; %d requests for %d webhook steps\n",
		stopKilling(), time.Since(start).Round(time.Second), requests.Load(), 2*runs)
	return errors.Join(err, s.report(out, runs, runs*chaosEffects))
}
