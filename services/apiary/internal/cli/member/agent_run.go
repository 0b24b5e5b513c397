package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/platform/admin"
	"github.com/apiary-relay/apiary/pkg/platform/buildinfo"
	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/agent"
	"github.com/apiary-relay/apiary/services/agent/helper"
	"github.com/apiary-relay/apiary/services/agent/proxy"
	"github.com/apiary-relay/apiary/services/apiary/internal/command"
)

type agentRunCmd struct {
	Command []string `arg:"" help:"A known program. Or any other ACP program and its arguments, after --."`

	Relay   string        `help:"Relay URL, starting with http://, https://, ws:// or wss://." default:"ws://localhost:3000"`
	Connect string        `help:"Address to connect to instead of the host in --relay, for example before DNS is set up." placeholder:"HOST:PORT" hostport:"empty"`
	Token   config.Secret `help:"The agent's token, from agent add. Use the environment variable, because other processes can read flags."`

	Model string `help:"Model for a known program, by the name that its server uses. Default: the program's choice." placeholder:"NAME" env:"-"`

	Sandbox   string  `help:"Where turns run: ${enum}. With container, the harness uses Docker or else Podman. With none, whoever can prompt the agent can run code as you." enum:"container,docker,podman,kubernetes,none" default:"container" env:"-"`
	Image     string  `help:"Image for the turns' containers. Docker and Podman must already have it. Kubernetes pulls it only if its name has a registry." default:"apiary/agent:dev" env:"-"`
	Memory    int64   `help:"Maximum memory of a turn's container, including its files." type:"size" default:"4GiB" env:"-"`
	CPUs      float64 `name:"cpus" help:"Maximum number of CPUs that a turn's container uses." default:"2" env:"-"`
	Namespace string  `help:"Kubernetes namespace for this agent's turns alone. It must have a NetworkPolicy that denies all traffic." env:"-"`
	PodSpec   string  `help:"Further fields of the turns' pods, such as runtimeClassName and nodeSelector." placeholder:"JSON" env:"-"`

	PlatformAssignsIDs bool `name:"platform-assigns-ids" help:"Set no user or group ID on the turns' pods, so that the platform assigns them, as OpenShift does." env:"-"`
	AllowNodeAccess    bool `help:"Run turns in pods that can connect to their own node. The agent's prompters can then reach every service on the node." env:"-"`

	Ask                string   `help:"Whether the program's own tools need your approval: ${enum}. With auto, they do if there is no sandbox or the program has a secret." enum:"auto,always,never" default:"auto" env:"-"`
	AllowHost          []string `help:"Host that the program can connect to. The default port is 443." placeholder:"HOST[:PORT]" env:"-"`
	AllowRegistries    bool     `help:"Allow the public package registries of Go, Node.js, Python, Rust, Java, Ruby and .NET. Anyone who can prompt the agent can then copy its code out." env:"-"`
	AllowProviderTools bool     `help:"Let the model's provider run its own tools, such as web search, and fetch URLs. They can reach any host." env:"-"`
	AllowModelField    []string `help:"Further field that a request to the model can have, with any value. Do not allow one that names a server, such as api_base." placeholder:"NAME" env:"-"`
	Repository         []string `help:"Repository on your Git host, and a channel whose turns may fetch it and push their branch. \"apiary agent channels\" prints the fingerprints. Append ,issues=github (or gitlab or gitea) to let them read its issues, pull requests, reviews and checks. Put the host's token in a variable such as GIT_TOKEN_GITHUB_COM." sep:"none" placeholder:"URL=FINGERPRINT" env:"-"`
	BranchPrefix       string   `help:"Start of the names of the threads' branches on your Git host." default:"agent/" placeholder:"PREFIX" env:"-"`
	Env                []string `help:"Environment variable to pass to the program." sep:"none" placeholder:"NAME[=VALUE]" env:"-"`
	Secret             []string `help:"Environment variable with a secret to pass to the program. Whoever can prompt the agent may obtain it." placeholder:"NAME" env:"-"`
	SecretFile         []string `help:"File in your home directory to copy to the program's, such as a login. Whoever can prompt the agent may obtain it." type:"path" sep:"none" placeholder:"FILE" env:"-"`

	Data          string        `help:"Directory for the threads' files. Default: apiary/agents in your cache directory." type:"path" placeholder:"DIR" env:"-"`
	Keep          time.Duration `help:"How long a thread's files are kept after its latest turn." default:"336h" env:"-"`
	MaxThreadSize int64         `help:"Maximum size of one thread's files. Above it, caches are deleted, then the files that Git ignores, and then the turn's changes." type:"size" default:"2GiB" env:"-"`
	MaxDataSize   int64         `help:"Size of all threads' files above which caches are deleted, and then the least recently used threads' files." type:"size" default:"10GiB" env:"-"`
	MaxTurns      int           `help:"Maximum number of turns that have a container. A turn that waits for an approval is paused if another needs its place." default:"4" env:"-"`
	TurnTimeout   time.Duration `help:"Maximum duration of one turn's work. A turn that waits this long for an approval is paused." default:"30m" env:"-"`
	AdminListen   string        `help:"Address to listen on for metrics and health checks. Do not expose it to clients." placeholder:"HOST:PORT" hostport:"empty" env:"-"`
}

// complete checks the flags, and fills in the default directory.
func (c *agentRunCmd) complete() error {
	if c.MaxTurns < 1 || c.TurnTimeout <= 0 || c.Keep <= 0 || c.MaxThreadSize <= 0 {
		return command.Usagef("--max-turns, --turn-timeout, --keep and --max-thread-size must be positive")
	}
	if c.MaxDataSize < c.MaxThreadSize {
		return command.Usagef("--max-data-size must be at least --max-thread-size")
	}
	if c.Sandbox != "none" && (c.CPUs <= 0 || c.Memory <= c.MaxThreadSize) {
		return command.Usagef("--cpus must be positive, and --memory must exceed --max-thread-size")
	}
	if c.Sandbox == "kubernetes" && c.Namespace == "" {
		return command.Usagef("--sandbox kubernetes needs --namespace")
	}
	if c.Sandbox != "kubernetes" && c.AllowNodeAccess {
		return command.Usagef("--allow-node-access needs --sandbox kubernetes")
	}
	if c.AllowRegistries {
		c.AllowHost = append(c.AllowHost, proxy.Registries...)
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
	var podSpec map[string]any
	if err := json.Unmarshal([]byte(cmp.Or(c.PodSpec, "{}")), &podSpec); err != nil {
		return command.Usagef("--pod-spec must be a JSON object: %v", err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := helper.Protect(); err != nil {
		return fmt.Errorf("protect the token: %w", err)
	}
	var handler slog.Handler = slog.NewTextHandler(env.Err, nil)
	if env.JSON {
		handler = slog.NewJSONHandler(env.Err, nil)
	}
	err = c.serve(ctx, agent.Config{
		Relay: relay, Command: c.Command, Model: c.Model, Apiary: self, Environ: os.Environ(),
		Sandbox: c.Sandbox, Image: c.Image, MemoryBytes: c.Memory, CPUs: c.CPUs, Namespace: c.Namespace, PodSpec: podSpec,
		PlatformAssignsIDs: c.PlatformAssignsIDs, AllowNodeAccess: c.AllowNodeAccess,
		Ask: c.Ask, AllowHosts: c.AllowHost, AllowProviderTools: c.AllowProviderTools,
		AllowModelFields: c.AllowModelField,
		Repositories:     c.Repository, BranchPrefix: c.BranchPrefix,
		Env: c.Env, Secrets: c.Secret, SecretFiles: c.SecretFile,
		Data: c.Data, Keep: c.Keep, MaxThreadBytes: c.MaxThreadSize, MaxBytes: c.MaxDataSize,
		MaxTurns: c.MaxTurns, TurnTimeout: c.TurnTimeout, Stderr: env.Err, Log: slog.New(handler),
	})
	if errors.Is(err, sdk.ErrDenied) {
		return fmt.Errorf(`claim a turn: %w; check --relay, or run "apiary agent token" for a new token`, err)
	}
	return err
}

// serve runs the harness and its admin listener.
func (c *agentRunCmd) serve(ctx context.Context, cfg agent.Config) error {
	tel, err := telemetry.New(ctx, telemetry.Config{}, "harness", buildinfo.Read().Version, cfg.Stderr)
	if err != nil {
		return err
	}
	cfg.Meter = tel.Meter("harness")
	health, err := admin.NewHealth(cfg.Log, cfg.Meter)
	if err != nil {
		return err
	}
	cfg.OnReady = health.SetStarted
	deps := admin.Deps{Log: cfg.Log, Health: health, Metrics: tel.Handler()}
	server := admin.NewServer(admin.Config{Listen: c.AdminListen}, deps)
	group, groupCtx := errgroup.WithContext(ctx)
	group.Go(func() error { return server.Run(groupCtx, func() {}) })
	group.Go(func() error { return agent.Run(groupCtx, cfg) })
	return errors.Join(group.Wait(), tel.Shutdown(context.WithoutCancel(ctx)))
}
