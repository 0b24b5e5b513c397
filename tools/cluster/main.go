// Command cluster runs each service as a separate process on loopback, with a NATS server and a TCP
// load balancer for the gateways. It starts its own Postgres unless DATABASE_URL is set.
//
//	cluster --bin bin --gateways 2 --ingests 2 --fanouts 2 --searches 2 --port 3000 --data DIR
//
// A process that exits is restarted at the same address, unless --no-restart is set. Logs are in
// DIR/logs, and DIR/cluster.json lists the PIDs and addresses. Ctrl-C stops the cluster within ten
// seconds. On Linux, killing this program also kills its children. Each start applies the declaration in
// DIR/communities.yaml.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/platform/datadir"
	"github.com/apiary-relay/apiary/tools/internal/cli"
)

func main() {
	os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
}

// run returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	opts, err := parse(args, stdout)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintf(stderr, "cluster: %v\nRun \"cluster -help\" for usage.\n", err)
		return cli.ExitUsage
	}
	ctx, stop := withSignals(ctx)
	defer stop()
	log := slog.New(slog.NewTextHandler(stderr, &slog.HandlerOptions{ReplaceAttr: withoutLevel}))
	return cli.Report(stderr, "cluster", runCluster(ctx, opts, stdout, log))
}

// withSignals returns a context that the first signal cancels. A second signal terminates the
// program, except for SIGHUP, which a closing terminal sends twice. It respects nohup.
func withSignals(ctx context.Context) (_ context.Context, stop func()) {
	signal.Ignore(syscall.SIGPIPE) // a reader of our output, such as tee, may exit first
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop = signal.NotifyContext(ctx, signals...)
	context.AfterFunc(ctx, func() {
		signal.Ignore(syscall.SIGHUP)
		stop()
	})
	return ctx, stop
}

// withoutLevel omits the log level, which is noise in a terminal.
func withoutLevel(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.LevelKey {
		return slog.Attr{}
	}
	return a
}

type options struct {
	bin, natsServer, data                string
	gateways, ingests, fanouts, searches int
	port                                 int
	noRestart, ha                        bool
	databaseURL                          string
}

// parse parses the command line. For -help, it writes the usage to help.
func parse(args []string, help io.Writer) (options, error) {
	var opts options
	flags := flag.NewFlagSet("cluster", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.StringVar(&opts.bin, "bin", "bin", "directory of the service binaries")
	flags.StringVar(&opts.natsServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	flags.StringVar(&opts.data, "data", "",
		"data directory (default: /var/lib/apiary-cluster for root, otherwise ~/.local/share/apiary-cluster)")
	flags.IntVar(&opts.gateways, "gateways", 2, "number of gateways")
	flags.IntVar(&opts.ingests, "ingests", 2, "number of ingest replicas")
	flags.IntVar(&opts.fanouts, "fanouts", 2, "number of fanout replicas")
	flags.IntVar(&opts.searches, "searches", 2, "number of search replicas")
	flags.IntVar(&opts.port, "port", 3000, "loopback port for clients")
	flags.BoolVar(&opts.noRestart, "no-restart", false, "do not restart processes that exit")
	flags.BoolVar(&opts.ha, "ha", false, "run three NATS nodes, a Postgres primary and standby, and PgBouncer")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			flags.SetOutput(help)
			flags.PrintDefaults()
		}
		return options{}, err
	}
	if flags.NArg() > 0 {
		return options{}, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if opts.port < 1 || opts.port > 65535 {
		return options{}, fmt.Errorf("invalid port %d", opts.port)
	}
	opts.databaseURL = os.Getenv("DATABASE_URL")
	if opts.data == "" {
		data, err := datadir.Default("apiary-cluster", os.Getenv("XDG_DATA_HOME"))
		if err != nil {
			return options{}, err
		}
		opts.data = data
	}
	return opts, nil
}
