package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/apiary-relay/apiary/tools/conformance"
)

const (
	startTimeout = 2 * time.Minute
	stopTimeout  = time.Minute
)

// localCommand starts and tests each topology in turn.
type localCommand struct {
	Bin                string `help:"Directory that contains the Apiary binaries." default:"bin" type:"path"`
	NATSServer         string `name:"nats-server" help:"Path to the nats-server binary." default:".bin/nats-server" type:"path"`
	conformance.Config `embed:""`
}

// run tests both topologies, even if the first one fails.
func (c *localCommand) run(ctx context.Context, stdout io.Writer) error {
	c.AssumeNIPs = append(c.AssumeNIPs, 43) // only closed communities advertise it
	return errors.Join(
		c.testTopology(ctx, stdout, "all-in-one", filepath.Join(c.Bin, "apiary"), func(_, dir string) []string {
			return []string{"serve", "--listen", "127.0.0.1:0", "--admin.listen", "127.0.0.1:0", "--data", dir}
		}),
		c.testTopology(ctx, stdout, "split cluster", filepath.Join(c.Bin, "cluster"), func(port, dir string) []string {
			return []string{"--bin", c.Bin, "--nats-server", c.NATSServer, "--port", port, "--data", dir}
		}),
	)
}

// testTopology starts program with an empty data directory, runs the suite, and stops it.
func (c *localCommand) testTopology(
	ctx context.Context, stdout io.Writer, name, program string, args func(port, dir string) []string,
) (err error) {
	fmt.Fprintf(stdout, "== %s\n", name)
	dir, err := os.MkdirTemp("", "apiary-conformance-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// Under root, Postgres runs as another user that must be able to enter the directory.
	if err := os.Chmod(dir, 0o755); err != nil { //nolint:gosec // private files inside have stricter modes
		return err
	}
	port, err := freePort(ctx)
	if err != nil {
		return err
	}
	data := filepath.Join(dir, "data")
	p, err := start(ctx, program, args(port, data)...)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	urls, err := gatewayURLs(data)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if _, err := conformance.Run(ctx, append(urls, p.url), c.Config, stdout); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// freePort returns an unused loopback port.
func freePort(ctx context.Context) (string, error) {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, err
}

// gatewayURLs returns the direct URLs of a cluster's gateways, or nil for the all-in-one. Using
// them ensures that the cases exercise delivery between gateways.
func gatewayURLs(data string) ([]string, error) {
	raw, err := os.ReadFile(filepath.Join(data, "cluster.json")) //nolint:gosec // the path is trusted
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var state struct {
		Processes []struct {
			Service string `json:"service"`
			Address string `json:"address"`
		} `json:"processes"`
	}
	if err := json.Unmarshal(raw, &state); err != nil {
		return nil, fmt.Errorf("read cluster.json: %w", err)
	}
	var urls []string
	for _, p := range state.Processes {
		if p.Service == "gateway" {
			urls = append(urls, "ws://localhost"+p.Address[strings.LastIndexByte(p.Address, ':'):])
		}
	}
	return urls, nil
}

// process is a running relay.
type process struct {
	cmd    *exec.Cmd
	exited chan error
	output *outputWatcher
	url    string
}

// start runs program and waits for it to print its URL.
func start(ctx context.Context, program string, args ...string) (*process, error) {
	p := &process{exited: make(chan error, 1), output: &outputWatcher{ready: make(chan string, 1)}}
	// CommandContext would kill the process without letting it clean up.
	p.cmd = exec.Command(program, args...) //nolint:gosec,noctx // trusted program; see above
	p.cmd.Stdout = p.output
	p.cmd.Stderr = p.output
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // keep Ctrl-C from reaching the child
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() { p.exited <- p.cmd.Wait() }()
	timer := time.NewTimer(startTimeout)
	defer timer.Stop()
	select {
	case p.url = <-p.output.ready:
		return p, nil
	case err := <-p.exited:
		return nil, fmt.Errorf("exited during startup: %w\n%s", err, p.output)
	case <-timer.C:
		return nil, errors.Join(fmt.Errorf("not ready after %s\n%s", startTimeout, p.output), p.stop())
	case <-ctx.Done():
		return nil, errors.Join(ctx.Err(), p.stop())
	}
}

// stop sends SIGINT and waits for the process to exit.
func (p *process) stop() error {
	_ = p.cmd.Process.Signal(os.Interrupt) // it may have exited already
	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()
	select {
	case err := <-p.exited:
		if err != nil {
			return fmt.Errorf("exited with an error: %w\n%s", err, p.output)
		}
		return nil
	case <-timer.C:
		_ = p.cmd.Process.Kill()
		return fmt.Errorf("did not exit within %s of SIGINT", stopTimeout)
	}
}

var readyLine = regexp.MustCompile(`(?m)^ready +(ws://\S+)$`)

// outputWatcher captures a process's output and sends the URL from its ready line to ready.
type outputWatcher struct {
	ready chan string

	mu    sync.Mutex
	text  bytes.Buffer // guarded by mu
	found bool         // guarded by mu
}

// Write implements io.Writer.
func (w *outputWatcher) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text.Write(b)
	if m := readyLine.FindSubmatch(w.text.Bytes()); m != nil && !w.found {
		w.found = true
		w.ready <- string(m[1])
	}
	return len(b), nil
}

// String returns the captured output.
func (w *outputWatcher) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}
