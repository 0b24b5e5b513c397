package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// lineTimeout limits the wait for each line of output. It allows for database initialization.
	lineTimeout = time.Minute
	// exitTimeout limits the wait for a background command to exit.
	exitTimeout = 30 * time.Second
	// exitMarker precedes the exit code that the shell prints after each command.
	exitMarker = "\x1e"
	// errorPrefix starts the CLI's error messages.
	errorPrefix = "apiary: "
)

var errShellExited = errors.New("shell exited")

// shellScript runs NUL-terminated commands from descriptor 3, which the commands do not inherit.
const shellScript = `exec 2>&1
while IFS= read -r -d '' -u 3 command; do
	eval "$command" 3<&- </dev/null
	printf '\x1e%d\n' "$?"
done`

// terminal is a shell process and its unread output. It is not safe for concurrent use.
type terminal struct {
	name       string
	shell      *exec.Cmd
	commands   *os.File
	lines      chan string // closed when the shell exits
	running    string      // the command whose exit code has not been read
	failed     bool        // the command printed an error message
	allowExtra bool        // the last expected line was a wildcard
}

func openTerminal(name, dir string, environ []string) (*terminal, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer read.Close()
	// CommandContext would kill the shell. close interrupts it instead, so commands can clean up.
	shell := exec.Command("bash", "--noprofile", "--norc", "-c", shellScript) //nolint:noctx // see above
	shell.Dir = dir
	shell.Env = environ
	shell.ExtraFiles = []*os.File{read}
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // keep the user's Ctrl-C from reaching the shell
	output, err := shell.StdoutPipe()
	if err != nil {
		return nil, errors.Join(err, write.Close())
	}
	if err := shell.Start(); err != nil {
		return nil, errors.Join(err, write.Close())
	}
	t := &terminal{name: name, shell: shell, commands: write, lines: make(chan string, 4096)}
	go func() {
		defer close(t.lines)
		scanner := bufio.NewScanner(output)
		scanner.Buffer(nil, 1<<20)
		for scanner.Scan() {
			t.lines <- scanner.Text()
		}
		_, _ = io.Copy(io.Discard, output) // keep the shell from blocking after an oversized line
	}()
	return t, nil
}

// runStep runs s and checks its output. It waits for the command to exit unless background is set.
func (t *terminal) runStep(ctx context.Context, s step, vars bindings, background bool) error {
	if s.command != "" {
		if err := t.waitExit(ctx); err != nil {
			return err
		}
		if _, err := t.commands.WriteString(s.command + "\x00"); err != nil {
			return err
		}
		t.running = s.command
		t.failed = false
	}
	t.allowExtra = len(s.want) > 0 && s.want[len(s.want)-1] == wildcard
	if background {
		return t.follow(ctx, s.want, vars)
	}
	var got []string
	for {
		line, code, err := t.next(ctx, lineTimeout)
		if err != nil {
			return errors.Join(err, mismatch(s.want, got))
		}
		if line != "" || code < 0 {
			got = append(got, line)
		}
		if code >= 0 {
			return errors.Join(vars.matchLines(s.want, got), t.checkExit(code))
		}
	}
}

// waitExit waits for any background command to exit without further output.
func (t *terminal) waitExit(ctx context.Context) error {
	if t.running == "" {
		return nil
	}
	command := t.running
	line, code, err := t.next(ctx, exitTimeout)
	switch {
	case err != nil:
		return err
	case code < 0 || line != "":
		return fmt.Errorf("terminal %q: %q printed unexpected output: %s", t.name, command, line)
	}
	return t.checkExit(code)
}

// checkExit checks that the exit code is nonzero exactly when an error message was printed.
func (t *terminal) checkExit(code int) error {
	switch {
	case code != 0 && !t.failed:
		return fmt.Errorf("exit code %d without an error message", code)
	case code == 0 && t.failed:
		return errors.New("error message with exit code 0")
	}
	return nil
}

// follow reads a background command's output until all wanted lines have matched.
func (t *terminal) follow(ctx context.Context, want []string, vars bindings) error {
	var got []string
	for at := 0; at < len(want); {
		skips := want[at] == wildcard
		if skips && at == len(want)-1 {
			return nil
		}
		line, code, err := t.next(ctx, lineTimeout)
		if err != nil {
			return errors.Join(err, mismatch(want, got))
		}
		got = append(got, line)
		next := at
		if skips {
			next = at + 1
		}
		switch {
		case vars.matchLine(want[next], line):
			at = next + 1
		case !skips:
			return mismatch(want, got)
		}
		if code >= 0 && at < len(want) {
			return mismatch(want, got)
		}
	}
	return nil
}

// next returns the next output line and -1. When the command exits, it returns any unterminated
// final line and the exit code.
func (t *terminal) next(ctx context.Context, timeout time.Duration) (line string, code int, err error) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case line, open := <-t.lines:
		if !open {
			return "", -1, errShellExited
		}
		text, number, ended := strings.Cut(line, exitMarker)
		t.failed = t.failed || strings.HasPrefix(text, errorPrefix)
		if !ended {
			return line, -1, nil
		}
		code, err := strconv.Atoi(number)
		if err != nil {
			return "", -1, err
		}
		t.running = ""
		return text, code, nil
	case <-timer.C:
		return "", -1, fmt.Errorf("no output from %q for %s", t.running, timeout)
	case <-ctx.Done():
		return "", -1, ctx.Err()
	}
}

// close interrupts the running command and stops the shell. It reports an unclean exit or
// unexpected output. ctx must not be cancelable.
func (t *terminal) close(ctx context.Context) error {
	command := t.running
	if command != "" {
		_ = syscall.Kill(-t.shell.Process.Pid, syscall.SIGINT) // it may already have exited
	}
	_ = t.commands.Close() // ends the shell's read loop
	var got []string
	var problem error
	for open := true; open; {
		line, code, err := t.next(ctx, exitTimeout)
		switch {
		case errors.Is(err, errShellExited):
			open = false
		case err != nil:
			problem = errors.Join(problem, err)
			_ = syscall.Kill(-t.shell.Process.Pid, syscall.SIGKILL)
		case line != "" || code < 0:
			got = append(got, line)
		}
		if code >= 0 {
			problem = errors.Join(problem, t.checkExit(code))
		}
	}
	_ = t.shell.Wait() // exit codes were checked above
	if len(got) > 0 && !t.allowExtra {
		problem = errors.Join(problem, errors.New("unexpected output"))
	}
	if problem != nil {
		return fmt.Errorf(" terminal %q, %q: %w\n%s", t.name, command, problem, indented(got))
	}
	return nil
}
