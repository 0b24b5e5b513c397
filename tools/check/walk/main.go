// Command walk runs the shell commands in a Markdown page and checks their output:
//
//	walk --bin bin services/docs/getting-started/walkthrough.md
//
// It runs the page's console code blocks in order, using bash. A line that starts with "$ " is a
// command, "> " continues a command, and other lines are the expected stdout and stderr.
//
//   - A word after "console" names a separate terminal. The block's last command may keep
//     running, and later blocks with that name show its further output.
//   - The line ^C interrupts a terminal's running command, and starts a new shell there.
//   - A Python block with a file name after "python" is saved under that name.
//   - <name> matches non-space characters and must have the same value throughout the page.
//     <name:8> matches the first eight characters of that value.
//   - <time> matches any time of day, with an optional date. "..." matches any number of lines.
//   - A command must fail if and only if it prints a line that starts with "apiary: ".
//   - localhost:3000, localhost:8080 and localhost:9093 are replaced with free addresses.
//
// Each run uses a temporary home and working directory. At the end, running commands receive SIGINT
// and must exit cleanly.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/tools/internal/cli"
)

func main() {
	cli.Main("walk", func(ctx context.Context, args []string, stdout, _ io.Writer) error {
		return run(ctx, args, os.Environ(), stdout)
	})
}

func run(ctx context.Context, args, environ []string, stdout io.Writer) (err error) {
	flags := flag.NewFlagSet("walk", flag.ContinueOnError)
	bin := flags.String("bin", "bin", "directory that contains the apiary binary")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 {
		return errors.New("usage: walk [--bin bin] PAGE")
	}
	text, err := os.ReadFile(flags.Arg(0))
	if err != nil {
		return err
	}
	binDir, err := filepath.Abs(*bin)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "apiary-walk-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	// When started by root, Postgres runs as another user and must be able to traverse dir.
	if err := os.Chmod(dir, 0o711); err != nil { //nolint:gosec // subdirectories have stricter modes
		return err
	}
	free, err := freeAddresses(ctx, 3)
	if err != nil {
		return err
	}
	address := free[0]
	addresses := strings.NewReplacer(relayAddress, address, alertmanagerAddress, free[1], receiverAddress, free[2])
	blocks, err := parse(addresses.Replace(string(text)))
	if err != nil {
		return fmt.Errorf("%s:%w", flags.Arg(0), err)
	}

	start := time.Now()
	w := &walk{
		dir: dir, environ: environment(environ, binDir, dir, address), bindings: bindings{},
		terminals: map[string]*terminal{},
	}
	count, err := w.runBlocks(ctx, blocks)
	if err = errors.Join(err, w.close(ctx)); err != nil {
		return fmt.Errorf("%s:%w", flags.Arg(0), err)
	}
	fmt.Fprintf(stdout, "%s: %d commands passed in %s\n", flags.Arg(0), count,
		time.Since(start).Round(100*time.Millisecond))
	return nil
}

// The addresses that pages use.
const (
	relayAddress        = "localhost:3000"
	alertmanagerAddress = "localhost:9093"
	receiverAddress     = "localhost:8080"
)

// freeAddresses returns n distinct, unused loopback addresses.
func freeAddresses(ctx context.Context, n int) (addresses []string, _ error) {
	for range n {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close() // after the loop, so that no port is issued twice
		addresses = append(addresses, strings.Replace(l.Addr().String(), "127.0.0.1", "localhost", 1))
	}
	return addresses, nil
}

// environment returns the terminals' environment, isolated from the user's Apiary settings and proxies.
func environment(environ []string, binDir, dir, address string) []string {
	var env []string
	path := ""
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		switch {
		case name == "PATH":
			path = value
		case name == "HOME" || name == "DATABASE_URL" || strings.HasPrefix(name, "APIARY_") ||
			strings.HasPrefix(name, "XDG_") || strings.HasSuffix(strings.ToLower(name), "_proxy"):
		default:
			env = append(env, variable)
		}
	}
	return append(env, "PATH="+binDir+string(filepath.ListSeparator)+path, "HOME="+dir,
		"APIARY_DATA="+filepath.Join(dir, "data"),
		"APIARY_GATEWAY_LISTEN="+strings.Replace(address, "localhost", "127.0.0.1", 1),
		"APIARY_ADMIN_LISTEN=127.0.0.1:0")
}

// walk holds the state of one run.
type walk struct {
	dir       string
	environ   []string
	bindings  bindings
	terminals map[string]*terminal
	opened    []*terminal // in order
}

// runBlocks runs the blocks in order and returns the number of commands executed.
func (w *walk) runBlocks(ctx context.Context, blocks []block) (count int, err error) {
	for _, b := range blocks {
		if b.file != "" {
			if err := os.WriteFile(filepath.Join(w.dir, b.file), []byte(b.source), 0o600); err != nil {
				return count, fmt.Errorf("%d: %w", b.line, err)
			}
		}
		for i, step := range b.steps {
			background := b.terminal != "" && i == len(b.steps)-1
			if err := w.runStep(ctx, b.terminal, step, background); err != nil {
				return count, fmt.Errorf("%d: %w", step.line, err)
			}
			if step.command != "" {
				count++
			}
		}
	}
	return count, nil
}

// runStep runs s in the named terminal.
func (w *walk) runStep(ctx context.Context, name string, s step, background bool) error {
	t, err := w.terminal(name)
	if err != nil {
		return err
	}
	if s.command != interrupt {
		return t.runStep(ctx, s, w.bindings, background)
	}
	next, err := openTerminal(name, w.dir, w.environ)
	if err != nil {
		return err
	}
	w.terminals[name] = next
	w.opened[slices.Index(w.opened, t)] = next
	return t.close(context.WithoutCancel(ctx))
}

// terminal returns the named terminal, opening it on first use.
func (w *walk) terminal(name string) (*terminal, error) {
	if t := w.terminals[name]; t != nil {
		return t, nil
	}
	t, err := openTerminal(name, w.dir, w.environ)
	if err != nil {
		return nil, err
	}
	w.terminals[name] = t
	w.opened = append(w.opened, t)
	return t, nil
}

// close closes the terminals in reverse order, so that clients stop before the server.
func (w *walk) close(ctx context.Context) (err error) {
	for _, opened := range slices.Backward(w.opened) {
		err = errors.Join(err, opened.close(context.WithoutCancel(ctx)))
	}
	return err
}
