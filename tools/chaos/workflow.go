package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/apiary-relay/apiary/tools/chaos/internal/workflowload"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// workflowCommand parses the arguments of "chaos workflow" and returns a function that runs it.
func workflowCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := local.Config{
		Replicas: map[string]int{"ingest": 2, "workflow": 3},
		Environment: []string{
			"APIARY_WORKFLOW_WEBHOOK_ALLOW=127.0.0.1", "APIARY_GATEWAY_EVENT_RATE=0", "APIARY_GATEWAY_IP_REQUEST_RATE=0",
		},
		Restart:     true,
		PostgresLog: slog.New(slog.DiscardHandler),
	}
	flags := flag.NewFlagSet("chaos workflow", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	runs := flags.Uint("runs", 500, "number of workflow runs")
	return func(log *slog.Logger) (err error) {
		cfg.Log = log
		if cfg.Data, err = dataDir(""); err != nil {
			return err
		}
		cluster, err := local.Start(ctx, cfg)
		if err == nil {
			err = errors.Join(workflowload.Run(ctx, cluster, int(*runs), stdout), cluster.Close(ctx))
		}
		if err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Data)
		}
		return os.RemoveAll(cfg.Data)
	}, flags.Parse(args)
}
