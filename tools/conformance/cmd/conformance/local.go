package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/apiary-relay/apiary/tools/conformance"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// localCommand starts and tests one topology after the other.
type localCommand struct {
	Bin                string `help:"Directory that contains the Apiary binaries." default:"bin" type:"path"`
	NATSServer         string `name:"nats-server" help:"Path to the nats-server binary." default:".bin/nats-server" type:"path"`
	conformance.Config `embed:""`
}

// run tests both topologies, even if the first one fails.
func (c *localCommand) run(ctx context.Context, stdout io.Writer) error {
	c.AssumeNIPs = append(c.AssumeNIPs, 43) // only closed communities advertise it
	var errs []error
	for _, topology := range []struct {
		name string
		test func(context.Context, io.Writer) error
	}{{"all-in-one", c.testAllInOne}, {"split cluster", c.testCluster}} {
		fmt.Fprintf(stdout, "== %s\n", topology.name)
		if err := topology.test(ctx, stdout); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", topology.name, err))
		}
	}
	return errors.Join(errs...)
}

func (c *localCommand) testAllInOne(ctx context.Context, stdout io.Writer) error {
	server, err := local.StartServer(ctx, local.AnyCPU, filepath.Join(c.Bin, "apiary"))
	if err != nil {
		return err
	}
	report, err := conformance.Run(ctx, []string{server.URL()}, c.Config, stdout)
	return errors.Join(err, conformance.CheckSkipped(report), server.Stop(ctx))
}

// testCluster connects to both gateways, so that the cases exercise delivery between them.
func (c *localCommand) testCluster(ctx context.Context, stdout io.Writer) error {
	cluster, err := local.StartTemporary(ctx, local.Config{
		Bin: c.Bin, NATSServer: c.NATSServer,
		Replicas: map[string]int{"gateway": 2, "ingest": 2, "fanout": 2, "search": 2},
	})
	if err != nil {
		return err
	}
	var urls []string
	for _, host := range cluster.GatewayHosts() {
		urls = append(urls, "ws://"+host)
	}
	report, err := conformance.Run(ctx, urls, c.Config, stdout)
	return errors.Join(err, conformance.CheckSkipped(report), cluster.Close(ctx))
}
