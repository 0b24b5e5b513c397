// Package agent runs a hosted agent's turns with an Agent Client Protocol (ACP) program.
//
// The relay decides what a prompt is, orders the turns and enforces what each may read and write. The
// harness keeps no state: a turn that it abandons is claimed again when its lease ends.
package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// Config configures Run.
type Config struct {
	// Relay has an http:// or https:// URL, and the agent's runner credential as its Token.
	Relay sdk.Config
	// Command is the program and its arguments. It inherits the environment, except for Apiary's settings.
	Command []string
	// Apiary is the absolute path of the apiary program, for an agent that supports MCP only over stdio.
	Apiary string
	// WorkDir is the absolute path of a directory in which all sessions work. If it is empty, each has a
	// temporary one.
	WorkDir string
	// Allow lists the ACP tool kinds whose permission requests are granted without asking, or "all".
	Allow []string
	// MaxTurns is the maximum number of concurrent turns, and of processes kept between turns.
	MaxTurns int
	// TurnTimeout limits one turn.
	TurnTimeout time.Duration
	// Stderr receives the program's standard error. It must be safe for concurrent use.
	Stderr io.Writer
	Log    *slog.Logger
}

type runner struct {
	Config
	relay *sdk.Client
	idle  pool
}

// Run works on turns until ctx is done, and then returns nil. It fails if the program does not start or
// the relay rejects the credential.
func Run(ctx context.Context, cfg Config) error {
	r := &runner{Config: cfg, relay: sdk.New(cfg.Relay), idle: pool{limit: cfg.MaxTurns}}
	defer r.relay.Close()
	defer r.idle.close()
	r.relay.OnRetry = func(err error, _ time.Duration) {
		r.Log.WarnContext(ctx, "relay request failed, retrying", slog.Any("error", err))
	}
	err := r.serve(ctx)
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

func (r *runner) serve(ctx context.Context) error {
	// A broken command is reported now instead of in a thread.
	probe, err := startProcess(ctx, r.Config)
	if err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	probe.stop()
	r.Log.InfoContext(ctx, "agent started", slog.String("relay", r.Relay.URL))

	var turns sync.WaitGroup
	defer turns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	slots := make(chan struct{}, r.MaxTurns)
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		claim, err := r.claim(ctx)
		if err != nil {
			return err
		}
		turns.Go(func() {
			r.answer(ctx, claim)
			<-slots
		})
	}
}

// claim blocks until there is a turn.
func (r *runner) claim(ctx context.Context) (claim api.TurnClaim, err error) {
	for claim.Turn == nil && err == nil {
		claim, err = call(ctx, r.relay, api.ClaimTurn, api.AgentHost{})
	}
	return claim, err
}

// call retries an operation until it succeeds, fails for good or ctx is done. Each attempt has a timeout,
// because a connection can die silently during a long poll.
func call[In, Out any](ctx context.Context, relay *sdk.Client, op api.Operation[In, Out], in In) (out Out, err error) {
	err = relay.Retry(ctx, sdk.IsTemporary, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, 2*api.MaxTurnWait)
		defer cancel()
		out, err = op.Call(ctx, relay.HTTP(), in)
		return err
	})
	return out, err
}
