package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"slices"

	"github.com/apiary-relay/apiary/tools/chaos/internal/agentload"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// agentsCommand parses the arguments of "chaos agents" and returns a function that runs it.
func agentsCommand(ctx context.Context, args []string, stdout, stderr io.Writer) (func(*slog.Logger) error, error) {
	cfg := agentload.Config{Out: stdout}
	flags := flag.NewFlagSet("chaos agents", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Apiary, "apiary", "bin/apiary", "path to the apiary binary")
	flags.StringVar(&cfg.ShellAgent, "shellagent", "bin/shellagent", "path to the shellagent binary")
	flags.StringVar(&cfg.Sandbox, "sandbox", "container", "engine for the turns, as for apiary agent run")
	flags.StringVar(&cfg.Image, "image", "apiary/agent-toolchains:dev", "image with the programs and the toolchains")
	flags.StringVar(&cfg.Namespace, "namespace", "", "namespace for the turns, if the suite runs in a pod")
	flags.StringVar(&cfg.Only, "only", "", "run only the scenes whose names contain this text")
	return func(*slog.Logger) (err error) {
		// A rate limit would refuse an attack before the access rules could.
		limits := slices.Concat(local.NoRateLimits, []string{
			"--gateway.agent-events-per-minute=100000", "--gateway.owner-events-per-minute=100000",
			"--gateway.agent-requests-per-minute=100000",
		})
		if cfg.Server, err = local.StartServer(ctx, local.AnyCPU, cfg.Apiary, limits...); err != nil {
			return err
		}
		return errors.Join(agentload.Run(ctx, cfg), cfg.Server.Stop(ctx))
	}, flags.Parse(args)
}
