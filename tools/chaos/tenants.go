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

	"github.com/apiary-relay/apiary/tools/chaos/internal/tenants"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// tenantsCommand parses the arguments of "chaos tenants" and returns a function that runs it.
func tenantsCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cluster := local.Config{PostgresLog: slog.New(slog.DiscardHandler)}
	var cfg tenants.Config
	flags := flag.NewFlagSet("chaos tenants", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cluster.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cluster.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	flags.StringVar(&cfg.Values, "values", "charts/apiary/values.yaml", "chart values that hold the memory limits")
	flags.StringVar(&cfg.Only, "only", "", "comma-separated names of the attacks to run")
	flags.DurationVar(&cfg.Duration, "duration", 15*time.Second, "minimum duration of each attack")
	return func(log *slog.Logger) (err error) {
		cluster.Log = log
		cfg.Log = log
		if cluster.Data, err = dataDir(""); err != nil {
			return err
		}
		c, err := local.Start(ctx, cluster)
		if err == nil {
			err = errors.Join(tenants.Run(ctx, c, cfg, stdout), c.Close(ctx))
		}
		if err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cluster.Data)
		}
		return os.RemoveAll(cluster.Data)
	}, flags.Parse(args)
}
