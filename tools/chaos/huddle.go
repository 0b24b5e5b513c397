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

	"github.com/apiary-relay/apiary/tools/chaos/internal/huddleload"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// huddleCommand parses the arguments of "chaos huddle" and returns a function that runs it.
func huddleCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := local.Config{
		Replicas: map[string]int{"gateway": 3, "ingest": 2}, Restart: true, PostgresLog: slog.New(slog.DiscardHandler),
	}
	flags := flag.NewFlagSet("chaos huddle", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Bin, "bin", "bin", "directory containing the service binaries")
	flags.StringVar(&cfg.NATSServer, "nats-server", ".bin/nats-server", "path to the nats-server binary")
	seconds := flags.Int("seconds", 60, "duration of the run, in seconds")
	speakers := flags.Int("speakers", 5, "number of participants that talk all the time, 2 to 25")
	return func(log *slog.Logger) (err error) {
		cfg.Log = log
		if cfg.Data, err = dataDir(""); err != nil {
			return err
		}
		cluster, err := local.Start(ctx, cfg)
		if err == nil {
			err = huddleload.Run(ctx, cluster, time.Duration(*seconds)*time.Second, max(*speakers, 2), stdout)
			err = errors.Join(err, cluster.Close(ctx))
		}
		if err != nil {
			return fmt.Errorf("%w; logs are in %s", err, cfg.Data)
		}
		return os.RemoveAll(cfg.Data)
	}, flags.Parse(args)
}
