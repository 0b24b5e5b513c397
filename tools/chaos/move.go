package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/apiary-relay/apiary/tools/chaos/internal/moveload"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// moveCommand parses the arguments of "chaos move" and returns a function that runs it.
func moveCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := local.Config{PostgresLog: slog.New(slog.DiscardHandler)}
	flags := flag.NewFlagSet("chaos move", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	events := flags.Int("events", 200000, "number of messages that the community has before it moves")
	return func(log *slog.Logger) (err error) {
		cfg.Log = log
		if cfg.Data, err = dataDir(""); err != nil {
			return err
		}
		if err := moveload.Run(ctx, cfg, *events, stdout); err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Data)
		}
		return os.RemoveAll(cfg.Data)
	}, flags.Parse(args)
}
