package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/apiary-relay/apiary/tools/chaos/internal/monitoring"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// alertsCommand parses the arguments of "chaos alerts" and returns a function that runs it.
func alertsCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := local.Config{PostgresLog: slog.New(slog.DiscardHandler)}
	flags := flag.NewFlagSet("chaos alerts", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	only := flags.String("only", "", "run only alerts or bottlenecks")
	return func(log *slog.Logger) (err error) {
		cfg.Log = log
		if cfg.Data, err = dataDir(""); err != nil {
			return err
		}
		if err := monitoring.Run(ctx, cfg, *only, stdout); err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Data)
		}
		return os.RemoveAll(cfg.Data)
	}, flags.Parse(args)
}
