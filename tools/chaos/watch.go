package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/tools/chaos/internal/checker"
	"github.com/apiary-relay/apiary/tools/chaos/internal/load"
	"github.com/apiary-relay/apiary/tools/chaos/internal/mixedload"
	"github.com/apiary-relay/apiary/tools/chaos/internal/scenario"
)

// anyGateway stands in for the gateway's name, which a load balancer hides.
const anyGateway = "relay"

// watchOptions configures "chaos watch".
type watchOptions struct {
	options
	address, host string
	load          scenario.Load
	mixed         bool
}

// parseWatch parses the arguments of "chaos watch". Private channels are off by default because
// they require the relay to have a signing key.
func parseWatch(args []string, help io.Writer) (watchOptions, error) {
	o := watchOptions{options: options{catchUpTimeout: catchUpTimeout}, load: scenario.Defaults()}
	o.load.Rate = 20
	o.load.Private = 0
	flags := flag.NewFlagSet("chaos watch", flag.ContinueOnError)
	flags.SetOutput(help)
	relay := flags.String("url", "", "ws://HOST[:PORT] of an open community on a relay that you operate")
	flags.StringVar(&o.address, "connect", "", "HOST:PORT to connect to (default: taken from --url)")
	flags.IntVar(&o.seconds, "seconds", 60, "how long to publish, in seconds; SIGUSR1 ends this period early")
	flags.BoolVar(&o.mixed, "mixed", false, "also upload files and run workflows")
	flags.IntVar(&o.load.Subscribers, "subscribers", 300, "number of subscribers")
	flags.IntVar(&o.load.Private, "private", o.load.Private, "number of private channels with changing members")
	flags.IntVar(&o.load.Rate, "rate", o.load.Rate, "events per second, at most 5 per channel")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	u, err := url.Parse(*relay)
	if err != nil || u.Scheme != "ws" || u.Hostname() == "" || flags.NArg() > 0 {
		return o, errors.New("usage: chaos watch --url ws://HOST[:PORT] [flags]")
	}
	o.host = u.Host
	if o.address == "" {
		o.address = u.Host
		if u.Port() == "" {
			o.address = net.JoinHostPort(u.Hostname(), "80")
		}
	}
	if o.seconds < 1 || o.seconds > int(time.Hour/time.Second) {
		return o, fmt.Errorf("--seconds must be 1 to 3600, not %d", o.seconds)
	}
	return o, o.load.Check()
}

// watch runs clients against an existing relay and checks what they receive.
func watch(ctx context.Context, o watchOptions, out io.Writer) error {
	log := checker.New()
	start := time.Now()
	clients := load.New(load.Config{
		Gateways: []load.Gateway{{Name: anyGateway, Address: o.address}}, Host: o.host, Load: o.load, Restarts: true,
		Cursors: true, Log: log, Logger: o.logger,
	})
	defer clients.Close()
	if err := clients.Prepare(ctx); err != nil {
		return fmt.Errorf("prepare: %w", err)
	}
	fmt.Fprintf(out, "%d subscribers connected; publishing for %d s\n", o.load.Subscribers, o.seconds)
	loadCtx, stop := context.WithTimeout(ctx, time.Duration(o.seconds)*time.Second)
	defer stop()
	loadCtx, stopSignals := signal.NotifyContext(loadCtx, syscall.SIGUSR1)
	defer stopSignals()
	loads, loadCtx := errgroup.WithContext(loadCtx)
	loads.Go(func() error { return clients.Run(loadCtx) })
	if o.mixed {
		loads.Go(func() error { return runMixed(ctx, loadCtx.Done(), o, out) })
	}
	if err := loads.Wait(); err != nil {
		return err
	}
	waitForCatchUp(ctx, log, o.catchUpTimeout)
	clients.Close()
	report := log.Check()
	fmt.Fprintf(out, "reconnects after close code 1012 (service restart): %d; unacknowledged events: %d\n",
		report.Restarts, clients.Abandoned())
	fmt.Fprintf(out, "longest pauses, with times relative to %s UTC:\n  ack: %s\n  delivery: %s\n  reconnect: %s\n",
		start.UTC().Format(time.TimeOnly), report.Longest.Ack.Detail, report.Longest.Delivery.Detail,
		cmp.Or(report.Longest.Reconnect.Detail, "none"))
	t := newTable()
	t.add("watch", report)
	return cmp.Or(t.finish(out), ctx.Err())
}

func runMixed(ctx context.Context, stop <-chan struct{}, o watchOptions, out io.Writer) error {
	r, err := mixedload.Run(ctx, stop, o.host, o.address)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d uploads and %[1]d workflow runs: missed %d, duplicated %d, retried requests %d\n",
		r.Rounds, r.Missed, r.Duplicated, r.Retries)
	if r.Missed+r.Duplicated > 0 {
		return errViolations
	}
	return nil
}
