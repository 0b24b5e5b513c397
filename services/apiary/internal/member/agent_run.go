package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/apiary-relay/apiary/pkg/config"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type agentRunCmd struct {
	Command []string `arg:"" help:"Agent program and its arguments, after --."`

	Relay       string        `help:"Relay URL, starting with http://, https://, ws:// or wss://." default:"ws://localhost:3000"`
	Connect     string        `help:"Address to connect to instead of the host in --relay, for example before DNS is set up." placeholder:"HOST:PORT" hostport:"empty"`
	Token       config.Secret `help:"The agent's token, from agent add. Use the environment variable, because other processes can read flags."`
	Allow       []string      `help:"Tool kinds for which permission requests are granted: ${enum}. The owner is asked about the others." enum:"read,search,think,fetch,edit,move,delete,execute,switch_mode,other,all" env:"-" placeholder:"KIND"`
	Workdir     string        `help:"Directory in which all threads work, and can therefore share data. Default: a temporary one for each." type:"existingdir" env:"-" placeholder:"DIR"`
	MaxTurns    int           `help:"Maximum number of threads in which turns run concurrently." default:"4" env:"-"`
	TurnTimeout time.Duration `help:"Maximum duration of one turn." default:"30m" env:"-"`
}

func (c *agentRunCmd) Run(ctx context.Context, env command.Env) error {
	if c.MaxTurns < 1 || c.TurnTimeout <= 0 {
		return command.Usagef("--max-turns and --turn-timeout must be positive")
	}
	if !c.Token.IsSet() {
		return command.Usagef(`set APIARY_TOKEN or APIARY_TOKEN_FILE; "apiary agent add" and the Agents page make a token`)
	}
	flags := command.ClientFlags{Relay: c.Relay, Connect: c.Connect}
	relay, err := flags.Target()
	if err != nil {
		return err
	}
	relay.URL = client.NewHTTP(relay).URL("")
	relay.Token = c.Token.Reveal()
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if err := agent.Protect(); err != nil {
		return fmt.Errorf("protect the token: %w", err)
	}
	var handler slog.Handler = slog.NewTextHandler(env.Err, nil)
	if env.JSON {
		handler = slog.NewJSONHandler(env.Err, nil)
	}
	err = agent.Run(ctx, agent.Config{
		Relay: relay, Command: c.Command, Apiary: program, WorkDir: c.Workdir, Allow: c.Allow,
		MaxTurns: c.MaxTurns, TurnTimeout: c.TurnTimeout, Stderr: env.Err, Log: slog.New(handler),
	})
	if errors.Is(err, sdk.ErrDenied) {
		return fmt.Errorf(`claim a turn: %w; check --relay, or run "apiary agent token" for a new token`, err)
	}
	return err
}
