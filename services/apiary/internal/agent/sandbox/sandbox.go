// Package sandbox confines a program and its descendants to one directory and one loopback port.
//
// On Linux, the caller's own binary runs as a supervisor, which starts the program under Landlock and a
// seccomp filter. Neither needs privileges or user namespaces, so both work in a restricted Kubernetes pod.
// Landlock decides about files, signals and ports. The filter passes the few system calls that Landlock
// cannot judge to the supervisor. See ADR 142.
package sandbox

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// The first argument with which Main recognizes a helper process.
const (
	superviseArg = "__sandbox"
	sessionArg   = "__sandbox-session"
	probeArg     = "__sandbox-probe"
)

// exitFailure is a helper's status if it could not do its job. Shells use 126 in the same way.
const exitFailure = 126

// Policy lists what a program can reach, in addition to the system's read-only directories.
type Policy struct {
	// Dir is the only writable directory. Its path must be absolute and contain no symbolic link.
	Dir string
	// Read lists files and directories that the program can read and execute. They need not exist.
	Read []string
	// Port is a TCP port on loopback. The program can also connect to ports on which it listens itself.
	Port uint16
	// Reserved lists TCP ports on which the program cannot listen.
	Reserved []uint16
}

// Sandbox returns the command line that runs command under a policy. The caller should end it with SIGTERM.
type Sandbox func(policy Policy, command []string) []string

// Landlock returns the built-in sandbox. self is the path of a binary that calls Main, and the policy must
// make it readable. When the command ends, no process is left in the sandbox.
func Landlock(self string) Sandbox {
	return func(policy Policy, command []string) []string {
		return slices.Concat([]string{self, superviseArg, encode(policy)}, command)
	}
}

// WrapperDir is the working directory in which a wrapper must start. The program cannot write there.
const WrapperDir = "/"

// Wrapper returns a sandbox that puts prefix before the command, with {dir} and {port} replaced by the policy's.
// An empty prefix confines nothing.
func Wrapper(prefix []string) Sandbox {
	return func(policy Policy, command []string) (line []string) {
		placeholders := strings.NewReplacer("{dir}", policy.Dir, "{port}", strconv.Itoa(int(policy.Port)))
		for _, word := range prefix {
			line = append(line, placeholders.Replace(word))
		}
		return append(line, command...)
	}
}

// Main runs a helper process, if args (os.Args) selects one. The caller must then exit with the status.
func Main(ctx context.Context, args []string) (status int, isHelper bool) {
	var err error
	switch {
	case len(args) > 3 && args[1] == superviseArg:
		var policy Policy
		if err = json.Unmarshal([]byte(args[2]), &policy); err == nil {
			status, err = supervise(ctx, policy, args[3:])
		}
	case len(args) > 2 && args[1] == sessionArg:
		err = execInNewSession(args[2:])
	case len(args) == 3 && args[1] == probeArg:
		var targets decoys
		if err = json.Unmarshal([]byte(args[2]), &targets); err == nil {
			err = targets.probe(ctx)
		}
	default:
		return 0, false
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return exitFailure, true
	}
	return status, true
}

// execInNewSession replaces the process with command. It returns only if that fails.
func execInNewSession(command []string) error {
	if _, err := syscall.Setsid(); err != nil {
		return fmt.Errorf("start a session: %w", err)
	}
	err := syscall.Exec(command[0], command, os.Environ()) //nolint:gosec // the owner chooses the program
	return fmt.Errorf("run %s in the sandbox: %w", command[0], err)
}

func encode(value any) string {
	data, _ := json.Marshal(value) // strings and numbers always encode
	return string(data)
}
