package agent

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/sdk"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/engine"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/helper"
)

// inheritedVariables are all that a program without a container gets of the harness's environment, unless the
// owner names more. In a container, it gets the image's instead.
var inheritedVariables = []string{"PATH", "LANG", "LC_ALL", "TZ", "USER", "LOGNAME", "SHELL", "TMPDIR"}

// host has the state that all turns share. Only its last two fields change after selfTest.
type host struct {
	Config
	program program
	models  []model
	store   store
	// outer is the harness's environment. passed and logins are the variables and files for the program.
	outer, passed, logins map[string]string
	// secrets hides the values of Secrets and the tokens in SecretFiles. It must not have a secret that the program
	// lacks, because applyToPartial would confirm each correct guess at its next character.
	secrets mask
	// allowed has entries of the form HOST:PORT.
	allowed []string
	trust   trust
	remotes []remote

	// relay has the runner credential.
	relay               *sdk.Client
	relayURL            *url.URL
	toRelay, toInternet http.RoundTripper
	// proxyFor returns the owner's proxy for a URL, or nil.
	proxyFor func(*url.URL) (*url.URL, error)

	engine  engine.Engine
	status  api.AgentHost
	metrics metrics
	// turnID is set in a turn's own copy, which also has its own Log.
	turnID string

	// cloneLevels has an index into cloneOptions for the URL of each repository that is too large for the first.
	cloneLevels *sync.Map
	warnOnce    *sync.Once
}

// newHost checks the configuration. The result has no engine until selfTest has run.
func newHost(cfg Config, toRelay http.RoundTripper) (h *host, err error) {
	h = &host{Config: cfg, program: findProgram(cfg.Command), store: store(cfg.Data), toRelay: toRelay}
	h.cloneLevels = new(sync.Map)
	h.warnOnce = new(sync.Once)
	if h.relayURL, err = url.Parse(cfg.Relay.URL); err != nil {
		return nil, err
	}
	if h.allowed, err = parseHosts(cfg.AllowHosts); err != nil {
		return nil, err
	}
	if h.metrics, err = newMetrics(cfg.Meter); err != nil {
		return nil, err
	}
	if err := h.readVariables(); err != nil {
		return nil, err
	}
	if err := h.readLogins(); err != nil {
		return nil, err
	}
	if h.trust, err = helper.ReadAuthorities(h.outer); err != nil {
		return nil, err
	}
	if cfg.BranchPrefix != "" && !branchPrefix.MatchString(cfg.BranchPrefix) {
		return nil, fmt.Errorf("--branch-prefix %q must be like feature/ or feature/bot-", cfg.BranchPrefix)
	}
	if h.remotes, err = parseRemotes(cfg.Repositories, h.outer); err != nil {
		return nil, err
	}
	h.Log = slog.New(maskedLog{next: cfg.Log.Handler(), secrets: h.secrets})
	h.proxyFor = ownersProxy(h.outer)
	h.toInternet = h.newTransport()
	if h.models, err = findModels(h.program, h.outer, cfg.hasSecrets()); err != nil {
		return nil, err
	}
	return h, h.checkModelName()
}

func (h *host) readVariables() error {
	h.outer = map[string]string{}
	h.passed = map[string]string{}
	for _, entry := range h.Environ {
		name, value, _ := strings.Cut(entry, "=")
		h.outer[name] = value
	}
	for i, entry := range slices.Concat(h.Env, h.Secrets) {
		name, value, ok := strings.Cut(entry, "=")
		if !ok {
			value, ok = h.outer[name]
		}
		if isCredential(name) {
			return fmt.Errorf("do not pass %s to the program; the harness uses it on the program's behalf", name)
		}
		if !ok {
			return fmt.Errorf("pass %s to the program: the variable is not set", name)
		}
		h.passed[name] = value
		if i < len(h.Env) {
			continue
		}
		if len(strings.TrimSpace(value)) < minSecretBytes {
			return fmt.Errorf("--secret %s has fewer than %d bytes, so it cannot be masked; pass it with --env if it is "+
				"not a secret", name, minSecretBytes)
		}
		h.secrets = h.secrets.with(value)
	}
	return nil
}

func (h *host) readLogins() error {
	h.logins = map[string]string{}
	for _, path := range h.SecretFiles {
		name, err := filepath.Rel(h.outer["HOME"], path)
		if err != nil || !filepath.IsLocal(name) {
			return fmt.Errorf("--secret-file %s is not in your home directory", path)
		}
		data, err := os.ReadFile(path) //nolint:gosec // the owner names the file
		if err != nil {
			return err
		}
		h.logins[filepath.Join(helper.HomeDir, name)] = string(data)
		h.secrets = h.secrets.with(strings.Join(loginWord.FindAllString(string(data), -1), "\n"))
	}
	return nil
}

// selfTest starts a container and the program once, so that a fault is reported now and not in a thread.
func (h *host) selfTest(ctx context.Context) error {
	t, err := h.store.open(ctx, rand.Text(), nil)
	if err != nil {
		return fmt.Errorf("%w; check --data", err)
	}
	defer t.close()
	defer func() { _ = t.remove() }() // otherwise a sweep does
	if h.engine, err = h.newEngine(ctx); err != nil {
		return err
	}
	h.status.Sandboxed = h.engine.Isolation() != nil
	h.status.Asks = h.asks(h.status.Sandboxed)
	h.status.MaxTurns = h.MaxTurns
	h.status.NodeAccess = h.AllowNodeAccess
	noTurn := func(context.Context) error { return errNoTurn }
	c, err := h.startContainer(ctx, t, newProxy(h, &api.Turn{}, &work{}, func(error) {}, noTurn))
	if err != nil {
		return err
	}
	defer c.close()
	p, err := h.startProcess(ctx, c, api.TurnClaim{Turn: &api.Turn{}})
	if err != nil {
		return c.explain(ctx, err)
	}
	p.stop()
	h.status.Program = strings.TrimSpace(fmt.Sprintf("%.16s %s", h.program.name, p.version))
	return nil
}

func (h *host) newEngine(ctx context.Context) (engine.Engine, error) {
	spec := engine.Spec{Image: h.Image, MemoryBytes: h.MemoryBytes, CPUs: h.CPUs, FileBytes: h.MaxThreadBytes}
	switch h.Sandbox {
	case "none":
		isPrivate := func(entry string) bool {
			name, _, _ := strings.Cut(entry, "=")
			return !slices.Contains(inheritedVariables, name)
		}
		return engine.None{Helper: h.Apiary, Environ: slices.DeleteFunc(slices.Clone(h.Environ), isPrivate)}, nil
	case "kubernetes":
		return engine.NewKubernetes(ctx, engine.KubernetesConfig{
			Spec: spec, Credentials: engine.ServiceAccountDir, Namespace: h.Namespace, Placement: h.PodSpec, Log: h.Log,
			Server: net.JoinHostPort(h.outer["KUBERNETES_SERVICE_HOST"], h.outer["KUBERNETES_SERVICE_PORT"]),
			Owner:  fmt.Sprintf("%.10x", sha256.Sum256([]byte(h.Data))), PlatformAssignsIDs: h.PlatformAssignsIDs,
			AllowNodeAccess: h.AllowNodeAccess,
		})
	}
	// The command does not need the harness's credentials, and an engine can be set up to pass its variables on.
	environ := slices.DeleteFunc(slices.Clone(h.Environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return isCredential(name)
	})
	commands := []string{h.Sandbox}
	if h.Sandbox == "container" {
		commands = []string{"docker", "podman"}
	}
	return engine.NewCLI(ctx, engine.CLIConfig{Spec: spec, Commands: commands, Environ: environ, Dir: h.Data, Log: h.Log})
}

// isCredential reports whether the harness uses a variable on the program's behalf.
func isCredential(name string) bool {
	isKey := func(p provider) bool { return p.isCredential(name) }
	return name == "APIARY_TOKEN" || strings.HasPrefix(name, gitVariablePrefix) || slices.ContainsFunc(allProviders, isKey)
}
