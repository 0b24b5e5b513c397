// Package company measures what everyday operations cost in a team of 100 and in a company of 10,000,
// and checks the counts that guarantee P14 requires. For P18, [RunHistory] compares two ages instead.
//
// Both fill a database, run the all-in-one on it, and connect clients that send what real apps send.
// Statements and buffers come from pg_stat_statements. They do not depend on the machine.
package company

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/apiary-relay/apiary/tools/bench/internal/monitor"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// size describes a company.
type size struct {
	name                                     string
	users, channels, conversations, messages int
	// online is the number of web apps that stay connected.
	online int
}

var (
	small = size{"small", 100, 40, 50, 10_000, 20}
	large = size{"large", 10_000, 2000, 5000, 700_000, 1000}
	// medium replaces large in a reduced run. It has more members than a signed list holds.
	medium = size{"medium", 2000, 200, 500, 20_000, 60}
)

// options holds the flags.
type options struct {
	bin, natsServer, web, data string
	reduced, explain           bool
}

// Run runs the benchmark with command-line arguments. It fails if an operation is refused or has a wrong
// result, or if a count that does not depend on the machine's speed is exceeded.
func Run(ctx context.Context, args []string, out io.Writer) (err error) {
	var o options
	flags := flag.NewFlagSet("bench company", flag.ContinueOnError)
	flags.StringVar(&o.bin, "bin", "bin", "directory of the binaries")
	flags.StringVar(&o.natsServer, "nats-server", ".bin/nats-server", "path to nats-server")
	flags.StringVar(&o.web, "web", "services/web", "directory of the web app; empty skips the browser check")
	flags.StringVar(&o.data, "data", "", "directory that keeps the built companies for later runs")
	flags.BoolVar(&o.reduced, "reduced", false, "compare with 2,000 members instead of 10,000, and repeat less")
	flags.BoolVar(&o.explain, "explain", false, "list each operation's most expensive statements")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if o.data == "" {
		if o.data, err = local.TempDir(); err != nil {
			return err
		}
		defer os.RemoveAll(o.data)
	}
	server, err := startDatabase(ctx, o.data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.stop(ctx)) }()
	big := large
	if o.reduced {
		big = medium
	}
	var r report
	if r.small, err = measureCompany(ctx, o, server, small, out); err != nil {
		return fmt.Errorf("%s company: %w", small.name, err)
	}
	if r.large, err = measureCompany(ctx, o, server, big, out); err != nil {
		return fmt.Errorf("%s company: %w", big.name, err)
	}
	if r.desktop, err = measureDesktop(ctx, o, server, out); err != nil {
		return fmt.Errorf("desktop app: %w", err)
	}
	if r.shares, err = measureReplicas(ctx, o, server); err != nil {
		return fmt.Errorf("four fanout replicas: %w", err)
	}
	return r.print(out)
}

// results holds the measurements of one company.
type results struct {
	size
	order []string // the operations' names
	costs map[string]cost
	// Shares of the sampled members, from 0 to 1.
	seeChannels, found float64
	// browserChecked is true if a browser has found the last member's channels and name.
	browserChecked bool
	// announcement is the time until @channel had reached all devices.
	announcement time.Duration
	devices      int
}

// run is the measurement of one company. Its first failure cancels the context of all steps, which
// therefore return no errors.
type run struct {
	results
	options
	out    io.Writer
	cancel context.CancelCauseFunc
	server *local.Server
	db     *database
	relay  *relay
	meter  *meter
	pushes *pushService
	crowd  []*client
}

func (r *run) check(err error) {
	if err != nil {
		r.cancel(err)
	}
}

func measureCompany(ctx context.Context, o options, pg *postgres, s size, out io.Writer) (_ results, err error) {
	r := &run{results: results{size: s, costs: map[string]cost{}}, options: o, out: out}
	if r.db, err = pg.copyOf(ctx, o.bin, s, out); err != nil {
		return results{}, err
	}
	defer func() { err = errors.Join(err, r.db.drop(ctx)) }()
	if r.pushes, err = startPushService(ctx, r.db); err != nil {
		return results{}, err
	}
	defer r.pushes.Close()
	fmt.Fprintf(out, "measuring %d members, %d messages and %d apps online\n", s.users, s.messages, s.online)
	err = r.serve(ctx,
		r.calibrate, r.resumeByCursor, r.reads, r.searches, r.directory, r.browse, r.loneWrites,
		r.gather, r.writes, r.memberships, r.announce, r.storms,
	)
	return r.results, err
}

// serve starts a server on r.db, and runs the steps until one fails.
func (r *run) serve(ctx context.Context, all ...func(context.Context)) (err error) {
	if r.server, err = r.db.serve(ctx, r.bin); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.server.Stop(ctx)) }()
	steps, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r.cancel = cancel
	r.relay = newRelay(r.server.Addr, r.check)
	r.meter = &meter{db: r.db, relay: r.relay, pids: []int{r.server.PID, r.db.server.pid}}
	r.meter.server = monitor.Server(r.server)
	for _, step := range all {
		step(steps)
		if steps.Err() != nil {
			break
		}
	}
	return cmp.Or(context.Cause(steps), ctx.Err())
}
