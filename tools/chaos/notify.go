package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/apiary-relay/apiary/tools/chaos/internal/notifyload"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// notifyCommand parses the arguments of "chaos notify" and returns a function that runs it.
func notifyCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := local.Config{
		Replicas: map[string]int{"ingest": 2, "workflow": 3},
		Environment: []string{
			"APIARY_WORKFLOW_PUSH_ALLOW=127.0.0.1", "APIARY_GATEWAY_EVENT_RATE=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
		},
		Restart:     true,
		PostgresLog: slog.New(slog.DiscardHandler),
	}
	flags := flag.NewFlagSet("chaos notify", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	mentions := flags.Uint("mentions", 1000, "number of messages, each of which mentions one user")
	return func(log *slog.Logger) (err error) {
		cfg.Log = log
		if cfg.Data, err = dataDir(""); err != nil {
			return err
		}
		cluster, err := local.Start(ctx, cfg)
		if err == nil {
			err = errors.Join(notifyload.Run(ctx, cluster, int(*mentions), stdout), cluster.Close(ctx))
		}
		if err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Data)
		}
		return os.RemoveAll(cfg.Data)
	}, flags.Parse(args)
}
