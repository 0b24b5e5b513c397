package member

import (
	"cmp"
	"context"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/auth"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

// Agent are the subcommands of "apiary agent".
type Agent struct {
	Run runCmd `cmd:"" help:"Answer mentions and direct messages with an Agent Client Protocol (ACP) agent."`
}

type runCmd struct {
	command.ClientFlags `embed:""`
	Command             []string `arg:"" help:"Agent program and its arguments, after --."`

	Owner             command.PubKey   `help:"User who controls the agent, in hex or as npub. Default: the signer of --attestation." env:"-" placeholder:"PUBKEY"`
	RespondTo         []command.PubKey `help:"Other users who can prompt the agent." env:"-" placeholder:"PUBKEY"`
	RespondToAnyone   bool             `help:"Let every user prompt the agent, and so use its tools and its access." env:"-"`
	Allow             []string         `help:"Tool kinds for which permission requests are granted: ${enum}. The owner is asked about the others." enum:"read,search,think,fetch,edit,move,delete,execute,switch_mode,other,all" env:"-" placeholder:"KIND"`
	ReadOnly          bool             `help:"Give the agent only the MCP tools that change nothing." env:"-"`
	MaxTurns          int              `help:"Maximum number of channels in which turns run concurrently." default:"4" env:"-"`
	TurnTimeout       time.Duration    `help:"Maximum duration of one turn." default:"30m" env:"-"`
	DailyTurns        int              `help:"Maximum number of turns per UTC day, of which the last tenth is reserved for the owner. 0 means no limit." default:"0" env:"-"`
	PermissionTimeout time.Duration    `help:"Time for the owner to answer a permission request before it is denied. 0 denies without asking." default:"10m" env:"-"`
	State             string           `help:"Directory for the position and the unanswered messages. Default: agent-state next to the key file." env:"-" placeholder:"DIR"`
}

func (c *runCmd) Run(ctx context.Context, env command.Env) error {
	switch {
	case c.MaxTurns < 1 || c.TurnTimeout <= 0:
		return command.Usagef("--max-turns and --turn-timeout must be positive")
	case c.DailyTurns < 0 || c.PermissionTimeout < 0:
		return command.Usagef("--daily-turns and --permission-timeout must not be negative")
	case c.Owner.Key.IsZero() && c.Attestation == "":
		return command.Usagef("the agent needs an owner; set --owner or --attestation")
	}
	return c.With(ctx, env, "run agent", func(ctx context.Context, relay *sdk.Client) error {
		cfg, err := c.config(env, relay.PubKey())
		if err != nil {
			return err
		}
		return agent.Run(ctx, relay, cfg)
	})
}

func (c *runCmd) config(env command.Env, self nostr.PubKey) (agent.Config, error) {
	attestation, _ := auth.DecodeAttestation(c.Attestation, self) // already validated, or empty
	owner := cmp.Or(c.Owner.Key, attestation.Owner)
	if owner == self {
		return agent.Config{}, command.Usagef("the agent needs its own key; use --key with a new file name")
	}
	keyFile, err := c.Path()
	if err == nil {
		keyFile, err = filepath.Abs(keyFile)
	}
	if err != nil {
		return agent.Config{}, err
	}
	program, err := os.Executable()
	if err != nil {
		return agent.Config{}, err
	}
	relay, _ := url.Parse(c.Relay) // already validated
	state := cmp.Or(c.State, filepath.Join(filepath.Dir(keyFile), "agent-state"))
	var handler slog.Handler = slog.NewTextHandler(env.Err, nil)
	if env.JSON {
		handler = slog.NewJSONHandler(env.Err, nil)
	}
	others := command.Keys(c.RespondTo)
	return agent.Config{
		Agent: agent.ProcessConfig{Command: c.Command, Allow: c.Allow, Stderr: env.Err, MCPCommand: []string{
			program, "mcp", "--relay", c.Relay, "--connect", c.Connect, "--key", keyFile,
			"--attestation", c.Attestation, "--read-only=" + strconv.FormatBool(c.ReadOnly),
		}},
		Owner:      owner,
		RespondsTo: func(user nostr.PubKey) bool { return c.RespondToAnyone || slices.Contains(others, user) },
		StateDir:   filepath.Join(state, relay.Hostname()+"-"+self.String()[:16]),
		MaxTurns:   c.MaxTurns, TurnTimeout: c.TurnTimeout, Log: slog.New(handler),
		DailyTurns: c.DailyTurns, PermissionTimeout: c.PermissionTimeout,
	}, nil
}
