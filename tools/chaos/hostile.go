package main

import (
	"context"
	"flag"
	"io"
	"log/slog"
	"math/rand/v2"

	"github.com/apiary-relay/apiary/tools/chaos/internal/hostile"
)

// hostileCommand parses the arguments of "chaos hostile" and returns a function that runs it.
func hostileCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	var cfg hostile.Config
	flags := flag.NewFlagSet("chaos hostile", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Binary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.StringVar(&cfg.Only, "only", "", "run only the attacks whose name contains this text")
	flags.Uint64Var(&cfg.Seed, "seed", 0, "random seed for the attack traffic; 0 picks one")
	megabytes := flags.Int64("mb", 200, "total attack traffic, in MB")
	return func(log *slog.Logger) error {
		cfg.Bytes = *megabytes * 1_000_000
		if cfg.Seed == 0 {
			cfg.Seed = rand.Uint64() //nolint:gosec // printed, and meant to be repeated
		}
		log.InfoContext(ctx, "starting the relay", slog.Uint64("seed", cfg.Seed))
		return hostile.Run(ctx, cfg, stdout)
	}, flags.Parse(args)
}
