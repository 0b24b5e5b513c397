package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/apiary-relay/apiary/tools/chaos/internal/overload"
)

// overloadCommand parses the arguments of "chaos overload" and returns a function that runs it.
func overloadCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	var cfg overload.Config
	flags := flag.NewFlagSet("chaos overload", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Cluster.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.Cluster.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	flags.StringVar(&cfg.Web, "web", "services/web", "directory of the web app, which has Playwright")
	flags.StringVar(&cfg.Report, "report", "", "file for an HTML report with plots of every operation")
	flags.StringVar(&cfg.Plot, "plot", "", "file for an SVG plot of the recovery from the lost gateway")
	flags.Float64Var(&cfg.Cores, "cores", 1, "CPU cap of the whole cluster, in cores; a slow machine gets more")
	flags.IntVar(&cfg.Users, "users", 1400, "number of people online; three quarters lose their gateway")
	flags.DurationVar(&cfg.Flood, "flood", time.Minute, "how long to offer four times the capacity")
	flags.StringVar(&cfg.Only, "only", "", `"starved" stops after that phase, and needs no browser`)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if cfg.Cores < 0.1 || cfg.Users < 100 || cfg.Flood < time.Second {
		return nil, errors.New("--cores must be at least 0.1, --users at least 100, and --flood at least 1s")
	}
	if cfg.Only != "" && cfg.Only != overload.Starved {
		return nil, fmt.Errorf("--only must be %q or empty", overload.Starved)
	}
	return func(log *slog.Logger) (err error) {
		cfg.Cluster.Log = log
		if cfg.Cluster.Data, err = dataDir(""); err != nil {
			return err
		}
		if err := overload.Run(ctx, cfg, stdout); err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Cluster.Data)
		}
		return os.RemoveAll(cfg.Cluster.Data)
	}, nil
}
