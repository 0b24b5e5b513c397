package member

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/sandbox"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type agentRunCmd struct {
	Command []string `arg:"" help:"claude, codex, gemini or opencode. Or any other ACP program and its arguments, after --."`

	Relay   string        `help:"Relay URL, starting with http://, https://, ws:// or wss://." default:"ws://localhost:3000"`
	Connect string        `help:"Address to connect to instead of the host in --relay, for example before DNS is set up." placeholder:"HOST:PORT" hostport:"empty"`
	Token   config.Secret `help:"The agent's token, from agent add. Use the environment variable, because other processes can read flags."`

	Sandbox    string   `help:"Sandbox for the program: landlock, none, auto (landlock if the kernel has it), or a wrapper's command line, in which {dir} and {port} are replaced." default:"auto" env:"-"`
	Ask        string   `help:"Whether the program's own tools need your approval: ${enum}. With auto, they do if there is no sandbox or the program has a secret." enum:"auto,always,never" default:"auto" env:"-"`
	Read       []string `help:"File or directory that the program can read, in addition to the system's and those in PATH." type:"path" sep:"none" placeholder:"PATH" env:"-"`
	AllowHost  []string `help:"Host that the program can connect to. The default port is 443." placeholder:"HOST[:PORT]" env:"-"`
	Env        []string `help:"Environment variable to pass to the program." sep:"none" placeholder:"NAME[=VALUE]" env:"-"`
	Secret     []string `help:"Environment variable with a secret to pass to the program. Whoever can prompt the agent may obtain it." placeholder:"NAME" env:"-"`
	SecretFile []string `help:"File in your home directory to copy to the program's, such as a login. Whoever can prompt the agent may obtain it." type:"path" sep:"none" placeholder:"FILE" env:"-"`

	Data          string        `help:"Directory for the threads' files. Default: apiary/agents in your cache directory." type:"path" placeholder:"DIR" env:"-"`
	Keep          time.Duration `help:"How long a thread's files are kept after its latest turn." default:"336h" env:"-"`
	MaxThreadSize int64         `help:"Maximum size of one thread's files. A turn that exceeds it fails, and the files are deleted." type:"size" default:"2GiB" env:"-"`
	MaxDataSize   int64         `help:"Size of all threads' files above which the least recently used ones are deleted." type:"size" default:"10GiB" env:"-"`
	MaxTurns      int           `help:"Maximum number of concurrent turns, apart from those that wait for an approval." default:"4" env:"-"`
	TurnTimeout   time.Duration `help:"Maximum duration of one turn, apart from its waits for approvals." default:"30m" env:"-"`
}

// complete checks the flags, and fills in the default directory.
func (c *agentRunCmd) complete() error {
	if c.MaxTurns < 1 || c.TurnTimeout <= 0 || c.Keep <= 0 || c.MaxThreadSize <= 0 {
		return command.Usagef("--max-turns, --turn-timeout, --keep and --max-thread-size must be positive")
	}
	if c.MaxDataSize < c.MaxThreadSize {
		return command.Usagef("--max-data-size must be at least --max-thread-size")
	}
	if !c.Token.IsSet() {
		return command.Usagef(`set APIARY_TOKEN or APIARY_TOKEN_FILE; "apiary agent add" and the Agents page make a token`)
	}
	if c.Data == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return command.Usagef("%v; set --data", err)
		}
		c.Data = filepath.Join(cache, "apiary", "agents")
	}
	return nil
}

func (c *agentRunCmd) Run(ctx context.Context, env command.Env) error {
	if err := c.complete(); err != nil {
		return err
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
	if err := sandbox.Protect(); err != nil {
		return fmt.Errorf("protect the token: %w", err)
	}
	var handler slog.Handler = slog.NewTextHandler(env.Err, nil)
	if env.JSON {
		handler = slog.NewJSONHandler(env.Err, nil)
	}
	err = agent.Run(ctx, agent.Config{
		Relay: relay, Command: c.Command, Apiary: program, Environ: os.Environ(),
		Sandbox: c.Sandbox, Ask: c.Ask, Read: c.Read, AllowHosts: c.AllowHost,
		Env: c.Env, Secrets: c.Secret, SecretFiles: c.SecretFile,
		Data: c.Data, Keep: c.Keep, MaxThreadBytes: c.MaxThreadSize, MaxBytes: c.MaxDataSize,
		MaxTurns: c.MaxTurns, TurnTimeout: c.TurnTimeout, Stderr: env.Err, Log: slog.New(handler),
	})
	if errors.Is(err, sdk.ErrDenied) {
		return fmt.Errorf(`claim a turn: %w; check --relay, or run "apiary agent token" for a new token`, err)
	}
	return err
}
