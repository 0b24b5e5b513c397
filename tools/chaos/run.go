package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/ha"
	"github.com/apiary-relay/apiary/tools/chaos/internal/inject"
	"github.com/apiary-relay/apiary/tools/chaos/internal/load"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

const (
	// communityHost is the open community that every local cluster has.
	communityHost = "localhost"
	// catchUpTimeout is how long to wait without progress before outstanding deliveries count as
	// missed.
	catchUpTimeout = time.Minute
	pollInterval   = 250 * time.Millisecond
	// duplicateWait is how long clients keep listening for duplicates after the last expected
	// delivery.
	duplicateWait = 1500 * time.Millisecond
)

var errViolations = errors.New("delivery guarantees were violated; see the report above")

// run runs the scenarios on one cluster.
func run(ctx context.Context, opts options, out io.Writer) (err error) {
	if opts.data == "" {
		return local.InTempDir(func(dir string) error {
			opts.data = dir
			return run(ctx, opts, out)
		})
	}
	opts.out = out
	links := inject.NewLinks(ctx, opts.scenarios)
	defer links.Close()
	opts.logger.InfoContext(ctx, "starting the cluster")
	cfg := local.Config{
		Bin: cmp.Or(opts.from, opts.bin), NATSServer: opts.natsServer, Data: opts.data, DatabaseURL: opts.databaseURL,
		Environment: []string{
			"APIARY_GATEWAY_MAX_UNAUTHENTICATED_PER_IP=0",
			"APIARY_GATEWAY_MAX_CONNECTIONS_PER_IP=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
		},
		Replicas: map[string]int{
			"gateway": opts.gateways, "ingest": opts.ingests, "fanout": opts.fanouts, "search": opts.searches,
			"audit": opts.audits,
		},
		SpareFanouts: opts.spares, Restart: true, Via: links.Via, Log: opts.logger,
	}
	if opts.from != "" { // so that both builds of every service run together
		cfg.Replicas["workflow"] = 2
		cfg.Replicas["media"] = 2
		cfg.DrainTimeout = chartDrainTimeout
	}
	if opts.failovers != nil {
		cfg.HA = true
		cfg.Restart = false
		cfg.Environment = append(cfg.Environment, "APIARY_INGEST_COMMIT_TIMEOUT="+ha.CommitTimeout.String())
	}
	cluster, err := local.Start(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close(ctx)) }()
	if cfg.HA {
		return runFailovers(ctx, opts, cluster, out)
	}
	t := newTable()
	var failed []error
	for _, s := range opts.scenarios {
		opts.logger.InfoContext(ctx, "running scenario", slog.String("name", s.Name), slog.String("about", s.About))
		r, err := runScenario(ctx, opts, cluster, links, s)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", s.Name, err))
			continue
		}
		t.add(s.Name, r)
		opts.logger.InfoContext(ctx, "longest pauses", slog.String("ack", r.Longest.Ack.Detail),
			slog.String("delivery", r.Longest.Delivery.Detail), slog.String("reconnect", r.Longest.Reconnect.Detail))
		pause := r.Longest.OfReaders()
		if s.KeepsDelivering && pause.Length > time.Duration(opts.seconds)*time.Second/2 {
			failed = append(failed, fmt.Errorf("%s: a pause lasted over half of the run: %s", s.Name, pause.Detail))
		}
	}
	return errors.Join(append(failed, t.finish(out))...)
}

func runFailovers(ctx context.Context, opts options, cluster *local.Cluster, out io.Writer) error {
	suite := ha.Suite{
		Cluster: cluster,
		Clients: load.Config{Gateways: gateways(cluster), Host: communityHost, Logger: opts.logger},
		CatchUp: func(ctx context.Context, log *checker.Log) { waitForCatchUp(ctx, log, opts.catchUpTimeout) },
	}
	passed, err := suite.Run(ctx, opts.failovers, out)
	if err == nil && !passed {
		return errViolations
	}
	return err
}

// runScenario runs one scenario and restores the cluster afterward.
func runScenario(
	ctx context.Context, opts options, cluster *local.Cluster, links *inject.Links, s *scenario.Scenario,
) (checker.Report, error) {
	log := checker.New()
	clients := load.New(load.Config{
		Gateways: gateways(cluster), Host: communityHost, Load: s.Load, Log: log, Logger: opts.logger,
		Cursors: opts.from != "",
	})
	defer clients.Close()
	if err := clients.Prepare(ctx); err != nil {
		return checker.Report{}, fmt.Errorf("prepare: %w", err)
	}
	if err := clients.Mark(ctx, opts.marks...); err != nil {
		return checker.Report{}, err
	}
	initial := make(map[string][]string)
	for _, service := range []string{"nats", "ingest", "search", "fanout", "audit", "gateway"} {
		initial[service] = cluster.Running(service)
	}

	loadCtx, stop := context.WithCancel(ctx)
	loadErr := make(chan error, 1)
	go func() {
		loadErr <- clients.Run(loadCtx)
		stop()
	}()
	var err error
	if opts.from != "" {
		err = upgrade(ctx, loadCtx, opts, cluster, log)
	} else {
		injector := inject.New(cluster, links, log, opts.logger)
		injector.Probe = clients.Probe
		err = injector.Run(loadCtx, s.Steps, time.Duration(opts.seconds)*time.Second)
	}
	err = errors.Join(err, inject.Restore(ctx, cluster, initial))
	stop()
	if err := errors.Join(err, <-loadErr, ctx.Err()); err != nil {
		return checker.Report{}, err
	}
	waitForCatchUp(ctx, log, opts.catchUpTimeout)
	clients.Close()
	if s.Load.Resume {
		opts.logger.InfoContext(ctx, "subscriptions resumed from cursors", slog.Int("count", clients.Resumed()))
	}
	if n := clients.Abandoned(); n > 0 {
		opts.logger.InfoContext(ctx, "some events were never acknowledged", slog.Int("count", n))
	}
	return log.Check(), errors.Join(ctx.Err(), checkAudit(ctx, opts, cluster, s, log))
}

// waitForCatchUp waits until all expected deliveries have arrived, or none has arrived for timeout.
func waitForCatchUp(ctx context.Context, log *checker.Log, timeout time.Duration) {
	outstanding := log.Check().Missed
	lastProgress := time.Now()
	for outstanding > 0 {
		if !lifecycle.Sleep(ctx, pollInterval) {
			return
		}
		if missed := log.Check().Missed; missed < outstanding {
			outstanding = missed
			lastProgress = time.Now()
		}
		if time.Since(lastProgress) > timeout {
			return
		}
	}
	lifecycle.Sleep(ctx, duplicateWait)
}

func gateways(cluster *local.Cluster) []load.Gateway {
	var all []load.Gateway
	for _, process := range cluster.Plan.Gateways {
		all = append(all, load.Gateway{Name: process.Spec.Name, Address: process.Address})
	}
	return all
}
