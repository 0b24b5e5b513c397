package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/apiary-relay/apiary/tools/chaos/internal/stalls"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// stallsCommand parses the arguments of "chaos stalls" and returns a function that runs it.
func stallsCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := stalls.Config{Cluster: local.Config{PostgresLog: slog.New(slog.DiscardHandler)}}
	flags := flag.NewFlagSet("chaos stalls", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Cluster.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.Cluster.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	flags.StringVar(&cfg.S3Server, "versitygw", ".bin/versitygw", "path to the S3 server")
	flags.StringVar(&cfg.Only, "only", "", "comma-separated names of the scenarios to run")
	return func(log *slog.Logger) (err error) {
		cfg.Cluster.Log = log
		if cfg.Cluster.Data, err = dataDir(""); err != nil {
			return err
		}
		if err := stalls.Run(ctx, cfg, stdout); err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Cluster.Data)
		}
		return os.RemoveAll(cfg.Cluster.Data)
	}, flags.Parse(args)
}
