package main

import (
	"context"
	"errors"
	"io"
	"log/slog"

	"github.com/apiary-relay/apiary/tools/internal/balance"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// runCluster runs the cluster until ctx is done or Postgres exits.
func runCluster(ctx context.Context, opts options, stdout io.Writer, log *slog.Logger) (err error) {
	c, err := local.Start(ctx, local.Config{
		Bin: opts.bin, NATSServer: opts.natsServer, Data: opts.data,
		Replicas: map[string]int{
			"gateway": opts.gateways, "ingest": opts.ingests, "fanout": opts.fanouts, "search": opts.searches,
		},
		Port: opts.port, DatabaseURL: opts.databaseURL, Restart: !opts.noRestart, HA: opts.ha, Log: log,
		PostgresLog: log, Declare: true,
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return nil // the user interrupted the startup
	case err != nil:
		return err
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	balancer, err := balance.New(balance.Config{Listen: c.Plan.Balancer, Backends: c.Plan.Backends, Log: log})
	if err != nil {
		return err
	}
	return serve(ctx, c, balancer, stdout)
}

// serve runs the load balancer until ctx is done.
func serve(ctx context.Context, c *local.Cluster, balancer *balance.Balancer, stdout io.Writer) error {
	// The balancer outlives ctx so that draining gateways can still reach their clients.
	balancerCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	ready := make(chan struct{})
	done := make(chan error, 1)
	go func() { done <- balancer.Run(balancerCtx, func() { close(ready) }) }()
	select {
	case <-ready:
	case err := <-done:
		return err
	}
	err := c.Announce(stdout)
	if err == nil {
		select {
		case <-ctx.Done():
		case <-c.Lost():
			err = errors.New("postgres exited; see the log above")
		}
	}
	err = errors.Join(err, balancer.Drain(ctx))
	c.StopGateways(ctx)
	cancel()
	return errors.Join(err, <-done)
}
