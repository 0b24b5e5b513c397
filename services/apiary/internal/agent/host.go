package agent

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/services/apiary/internal/agent/sandbox"
)

// inheritedVariables are all that a program gets of the harness's environment, unless the owner names more.
var inheritedVariables = []string{"PATH", "LANG", "LC_ALL", "TZ", "USER", "LOGNAME", "SHELL"}

// host is what all turns share. It does not change after selfTest.
type host struct {
	Config
	program program
	models  []model
	store   store
	// outer is the harness's environment. passed and logins are the variables and files for the program.
	outer, passed, logins map[string]string
	// secrets hides the values of Secrets and the tokens in SecretFiles.
	secrets mask
	// allowed has entries of the form HOST:PORT.
	allowed             []string
	relayURL            *url.URL
	toRelay, toInternet http.RoundTripper

	sandbox  sandbox.Sandbox
	readable []string
	status   api.AgentHost
	// hasWrapper is true if the sandbox is a command of the owner's.
	hasWrapper bool
}

// newHost checks the configuration. The result has no sandbox until selfTest has run.
func newHost(cfg Config, toRelay http.RoundTripper) (h *host, err error) {
	h = &host{Config: cfg, toRelay: toRelay, toInternet: http.DefaultTransport, sandbox: sandbox.Wrapper(nil)}
	if h.relayURL, err = url.Parse(cfg.Relay.URL); err != nil {
		return nil, err
	}
	if h.program, err = findProgram(cfg.Command); err != nil {
		return nil, err
	}
	for _, step := range []func() error{h.readVariables, h.readLogins, h.parseHosts, h.openStore} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	h.readable = slices.Concat(cfg.Read, h.toolPaths())
	h.models, err = findModels(h.program, h.outer, cfg.hasSecrets())
	return h, err
}

func (h *host) readVariables() error {
	h.outer = map[string]string{}
	h.passed = map[string]string{}
	for _, entry := range h.Environ {
		name, value, _ := strings.Cut(entry, "=")
		h.outer[name] = value
		if slices.Contains(inheritedVariables, name) {
			h.passed[name] = value
		}
	}
	for i, entry := range slices.Concat(h.Env, h.Secrets) {
		name, value, ok := strings.Cut(entry, "=")
		if !ok {
			value, ok = h.outer[name]
		}
		isKey := slices.ContainsFunc(allProviders, func(p provider) bool { return p.keyVariable == name })
		if isKey || name == "APIARY_TOKEN" {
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
		h.logins[name] = string(data)
		h.secrets = h.secrets.with(strings.Join(loginWord.FindAllString(string(data), -1), "\n"))
	}
	return nil
}

func (h *host) parseHosts() error {
	for _, entry := range h.AllowHosts {
		if entry == "" || strings.ContainsAny(entry, "/*@ ") {
			return fmt.Errorf("--allow-host %q must be HOST or HOST:PORT, such as registry.npmjs.org", entry)
		}
		if _, _, err := net.SplitHostPort(entry); err != nil {
			entry = net.JoinHostPort(entry, "443")
		}
		h.allowed = append(h.allowed, strings.ToLower(entry))
	}
	return nil
}

func (h *host) openStore() error {
	if err := os.MkdirAll(h.Data, 0o700); err != nil {
		return fmt.Errorf("%w; check --data", err)
	}
	path, err := filepath.EvalSymlinks(h.Data)
	h.store = store(path)
	return err
}

// privatePaths returns what the sandbox must hide.
func (h *host) privatePaths() []string {
	paths := []string{string(h.store), h.outer["HOME"]}
	if name := h.outer["APIARY_TOKEN_FILE"]; name != "" {
		path, _ := filepath.Abs(name) // the file has been read, so the working directory exists
		paths = append(paths, path)
	}
	return paths
}

// toolPaths returns the programs' installations, and the directories in PATH that hold nothing private.
func (h *host) toolPaths() []string {
	paths := []string{h.Apiary, installation(h.program.command[0])}
	for _, tool := range []string{"node", "npm"} { // version managers install them in the home directory
		if path, err := exec.LookPath(tool); err == nil {
			paths = append(paths, installation(path))
		}
	}
	for _, dir := range filepath.SplitList(h.outer["PATH"]) {
		contains := func(path string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") }
		if filepath.IsAbs(dir) && !slices.ContainsFunc(h.privatePaths(), contains) {
			paths = append(paths, dir)
		}
	}
	return paths
}

// plaintextPorts returns the ports to which the harness sends a credential without TLS. A program that listened
// on one, for example while a local relay restarts, would receive the credential.
func (h *host) plaintextPorts() (ports []uint16) {
	targets := []*url.URL{{Scheme: h.relayURL.Scheme, Host: cmp.Or(h.Relay.Addr, h.relayURL.Host)}}
	for _, m := range h.models {
		targets = append(targets, m.url)
	}
	for _, target := range targets {
		port, err := strconv.ParseUint(cmp.Or(target.Port(), "80"), 10, 16)
		if err == nil && target.Scheme == "http" {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// selfTest chooses the sandbox and starts the program once, so that a fault is reported now and not in a thread.
func (h *host) selfTest(ctx context.Context) error {
	t, err := h.store.open(ctx, rand.Text(), nil)
	if err != nil {
		return fmt.Errorf("%w; check --data", err)
	}
	defer t.close()
	defer func() { _ = t.remove() }() // otherwise a sweep does
	if err := h.chooseSandbox(ctx, t); err != nil {
		return err
	}
	h.status.Program = fmt.Sprintf("%.16s", h.program.name)
	h.status.Asks = h.Ask == "always" || h.Ask != "never" && (!h.status.Sandboxed || h.hasSecrets())
	p, err := startProcess(ctx, h, t, api.TurnClaim{Turn: &api.Turn{}}, func(error) {})
	if err != nil {
		return fmt.Errorf("%w; if the command needs other files, give their absolute paths and pass --read", err)
	}
	p.stop()
	return nil
}

// chooseSandbox goes on without a sandbox only if the platform has none. A sandbox that leaks is an error.
func (h *host) chooseSandbox(ctx context.Context, t *thread) error {
	switch h.Sandbox {
	case "none":
		return nil
	case "auto":
		if err := sandbox.Available(); err != nil {
			h.Log.WarnContext(ctx, "running without a sandbox", slog.Any("reason", err))
			return nil
		}
		fallthrough
	case "landlock":
		h.sandbox = sandbox.Landlock(h.Apiary)
	default:
		h.sandbox = sandbox.Wrapper(strings.Fields(h.Sandbox))
		h.hasWrapper = true
	}
	policy := sandbox.Policy{Dir: t.dir(), Read: h.readable}
	if err := h.sandbox.Check(ctx, h.Apiary, policy, h.privatePaths()); err != nil {
		return fmt.Errorf("test the sandbox: %w; check --sandbox, --read and --data", err)
	}
	h.status.Sandboxed = true
	return nil
}

// enterThread is a shell script that sets the working, home and temporary directories, and runs a command.
const enterThread = `cd "$1" && export HOME="$2" TMPDIR="$3" && shift 3 && exec "$@"`

// command writes the program's settings to the thread's home directory, and returns the sandboxed command.
func (h *host) command(ctx context.Context, t *thread, via *proxy, claim api.TurnClaim) (*exec.Cmd, error) {
	l := &launch{asks: h.status.Asks, env: via.environment(), files: maps.Clone(h.logins)}
	email := claim.Agent.String() + "@" + h.relayURL.Hostname()
	maps.Copy(l.env, map[string]string{
		"HOME": t.dir(homeDir), "TMPDIR": t.dir(tempDir), "AGENT_BRANCH": claim.Turn.Branch,
		"GIT_AUTHOR_NAME": claim.Name, "GIT_AUTHOR_EMAIL": email, "GIT_CONFIG_NOSYSTEM": "1",
		"GIT_COMMITTER_NAME": claim.Name, "GIT_COMMITTER_EMAIL": email, "GIT_TERMINAL_PROMPT": "0",
	})
	h.program.configure(l)
	maps.Copy(l.env, h.passed)
	for name, content := range l.files {
		if err := t.write(filepath.Join(homeDir, name), []byte(content)); err != nil {
			return nil, err
		}
	}
	policy := sandbox.Policy{Dir: t.dir(), Read: h.readable, Port: uint16(via.address.Port), Reserved: h.plaintextPorts()}
	command := h.program.command
	dir := t.dir(workDir)
	if h.hasWrapper {
		// A wrapper is not confined itself, so it must not find settings that the program has planted.
		command = append([]string{"/bin/sh", "-c", enterThread, "sh", dir, l.env["HOME"], l.env["TMPDIR"]}, command...)
		dir = sandbox.WrapperDir
		l.env["HOME"] = h.outer["HOME"]
		l.env["TMPDIR"] = os.TempDir()
	}
	line := h.sandbox(policy, command)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...) //nolint:gosec // the owner chooses the command
	cmd.Dir = dir
	for name, value := range l.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd, nil
}
