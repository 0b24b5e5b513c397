// Package agent runs a hosted agent's turns with an Agent Client Protocol (ACP) program.
//
// The relay decides what a prompt is, orders the turns and enforces what each may read and write. The
// harness starts the program in a new container for each turn, and keeps an archive of each thread's files
// in between. The container's traffic goes through a proxy that holds the credentials. An archive is only a
// cache: without it, a turn continues from the thread and its branch.
package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/pkg/sdk"
)

// Config configures Run.
type Config struct {
	// Relay has an http:// or https:// URL, and the agent's runner credential as its Token.
	Relay sdk.Config
	// Command is "claude", "codex", "gemini" or "opencode", or another program and its arguments.
	Command []string
	// Model is the name of the model for a known program. If it is empty, the program chooses.
	Model string
	// Apiary is the absolute path of the apiary program, which is the helper if Sandbox is "none".
	Apiary string
	// Environ is the harness's environment, with the model's key and the Git hosts' tokens.
	Environ []string

	// Sandbox is "docker", "podman", "container" for either of them, "kubernetes" or "none".
	Sandbox string
	// Image, MemoryBytes and CPUs describe a turn's container.
	Image       string
	MemoryBytes int64
	CPUs        float64
	// Namespace holds the turns' pods, and PodSpec has further fields of their spec.
	Namespace string
	PodSpec   map[string]any
	// PlatformAssignsIDs leaves the user and group IDs of those pods to the cluster.
	PlatformAssignsIDs bool
	// AllowNodeAccess accepts that those pods can connect to their own node.
	AllowNodeAccess bool

	// Ask is "auto", "always" or "never". It says whether the program's own tools need the owner's approval.
	Ask string
	// AllowHosts lists what the program can connect to, as HOST:PORT, or as HOST for port 443.
	AllowHosts []string
	// Repositories lists those on the team's Git hosts, as URL=FINGERPRINT for each channel whose turns may use one.
	Repositories []string
	// BranchPrefix, unless it is empty, replaces "agent/" in the names of the branches in Repositories.
	BranchPrefix string
	// AllowProviderTools lets a request to the model name the provider's own tools, and URLs for it to fetch.
	AllowProviderTools bool
	// AllowModelFields names further fields that a request to the model can have at its top level.
	AllowModelFields []string
	// Env and Secrets list further variables for the program, as NAME=VALUE, or as NAME for the harness's value.
	Env, Secrets []string
	// SecretFiles are absolute paths in the owner's home directory. Each thread's home directory gets a copy.
	SecretFiles []string

	// Data is the absolute path of the directory that holds the threads' files.
	Data string
	// Keep is how long a thread's files last after its latest turn.
	Keep time.Duration
	// MaxThreadBytes limits one thread's files, and MaxBytes all of them.
	MaxThreadBytes, MaxBytes int64
	// MaxTurns is the maximum number of containers.
	MaxTurns int
	// TurnTimeout limits one turn's work. It also limits each wait for an approval during which it keeps its container.
	TurnTimeout time.Duration
	// Stderr receives the program's standard error. It must be safe for concurrent use.
	Stderr io.Writer
	Log    *slog.Logger
	Meter  metric.Meter
	// OnReady is called once the container and the program have passed their tests.
	OnReady func()
}

func (c Config) hasSecrets() bool { return len(c.Secrets)+len(c.SecretFiles) > 0 }

func (c Config) asks(isSandboxed bool) bool {
	return c.Ask == "always" || c.Ask != "never" && (!isSandboxed || c.hasSecrets())
}

// sweepInterval is how often old directories are removed.
const sweepInterval = time.Minute

type runner struct {
	*host
	slots *slots
}

// Run works on turns until ctx is done, and then returns nil. It fails if the program does not start or
// the relay rejects the credential.
func Run(ctx context.Context, cfg Config) error {
	r := &runner{slots: newSlots(cfg.MaxTurns)}
	relay := sdk.New(cfg.Relay)
	defer relay.Close()
	relay.OnRetry = func(err error, _ time.Duration) {
		r.Log.WarnContext(ctx, "relay request failed, retrying", slog.Any("error", err))
	}
	err := r.serve(ctx, cfg, relay)
	select {
	case <-ctx.Done():
		return nil
	default:
		return err
	}
}

func (r *runner) serve(ctx context.Context, cfg Config, relay *sdk.Client) (err error) {
	if r.host, err = newHost(cfg, relay.HTTP().Unauthenticated().Transport); err != nil {
		return fmt.Errorf("start agent: %w", err)
	}
	r.relay = relay
	if err := r.selfTest(ctx); err != nil { // it can quote the program
		return fmt.Errorf("start agent: %s", r.secrets.apply(err.Error()))
	}
	r.Log.InfoContext(ctx, "agent started", slog.String("relay", r.Relay.URL), slog.String("program", r.status.Program),
		slog.Bool("sandboxed", r.status.Sandboxed), slog.Bool("asks", r.status.Asks))
	r.OnReady()

	var turns sync.WaitGroup
	defer turns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	turns.Go(func() { r.sweep(ctx) })
	for {
		if err := r.slots.awaitRoom(ctx); err != nil {
			return err
		}
		claim, err := r.nextTurn(ctx)
		if err != nil {
			return err
		}
		first := r.slots.request(claim.Turn, true)
		turns.Go(func() { r.answer(ctx, claim, first) })
	}
}

func (r *runner) sweep(ctx context.Context) {
	for ok := true; ok; ok = lifecycle.Sleep(ctx, sweepInterval) {
		if err := r.store.sweep(time.Now().Add(-r.Keep), r.MaxBytes); err != nil {
			r.Log.WarnContext(ctx, "removing old directories failed", slog.Any("error", err))
		}
	}
}

// nextTurn blocks until there is a turn.
func (r *runner) nextTurn(ctx context.Context) (claim api.TurnClaim, err error) {
	for claim.Turn == nil && err == nil {
		claim, err = call(ctx, r.relay, api.ClaimTurn, r.status)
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
