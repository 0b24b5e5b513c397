package main

import (
	"context"
	"flag"
	"io"
	"log/slog"

	"github.com/apiary-relay/apiary/tools/chaos/internal/importload"
)

// importCommand parses the arguments of "chaos import" and returns a function that runs it.
func importCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	var cfg importload.Config
	flags := flag.NewFlagSet("chaos import", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.IntVar(&cfg.Events, "events", 1_000_000, "number of events in the imported file")
	flags.IntVar(&cfg.Messages, "messages", 500_000, "number of messages in the Slack export")
	return func(*slog.Logger) error { return importload.Run(ctx, cfg, stdout) }, flags.Parse(args)
}
