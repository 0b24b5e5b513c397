package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Protect keeps the same user's other processes from reading this one's environment and memory. It does not
// stop root.
func Protect() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }

// supervise runs command, whose first word must be a path. When the command exits, SIGTERM arrives or the
// harness dies, supervise kills every process in the sandbox. It returns the command's exit status.
func supervise(ctx context.Context, policy Policy, command []string) (status int, err error) {
	runtime.LockOSThread() // PR_SET_PDEATHSIG belongs to a thread, which must not become the disposable one
	ctx, stop := signal.NotifyContext(ctx, unix.SIGTERM)
	defer stop()
	exits := make(chan os.Signal, 1)
	signal.Notify(exits, unix.SIGCHLD)
	err = errors.Join(
		Protect(),
		unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGTERM), 0, 0, 0),
		// A daemon that leaves its parent and its process group becomes the supervisor's child.
		unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0),
	)
	if err != nil {
		return 0, err
	}
	b := &broker{policy: policy}
	if b.ports, err = ephemeralPorts(policy.Reserved); err != nil {
		return 0, err
	}
	var program int
	err = onDisposableThread(func() (err error) {
		program, err = startConfined(b, command)
		return err
	})
	if err != nil {
		return 0, err
	}
	defer killDescendants(b)
	for {
		select {
		case <-ctx.Done():
			return 128 + int(unix.SIGTERM), nil
		case <-exits:
			if status, exited := reap(program); exited {
				return status, nil
			}
		}
	}
}

// onDisposableThread runs fn on a thread that ends afterward, and takes its restrictions with it.
func onDisposableThread(fn func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the runtime never ends the main thread
			defer runtime.UnlockOSThread()
			done <- onDisposableThread(fn)
			return
		}
		done <- fn()
	}()
	return <-done
}

// startConfined restricts the calling thread, and starts a process that inherits the restrictions.
func startConfined(b *broker, command []string) (pid int, err error) {
	// Together, these two leave even root without capabilities after exec.
	var none [2]unix.CapUserData
	err = errors.Join(
		unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0),
		unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]),
	)
	if err != nil {
		return 0, fmt.Errorf("drop privileges: %w", err)
	}
	if err := applyLandlock(b.policy); err != nil {
		return 0, err
	}
	b.listener, err = applyFilter(landlockVersion() >= unixSocketVersion)
	if err != nil {
		return 0, fmt.Errorf("install the seccomp filter: %w", err)
	}
	go b.serve()
	// Until the child has called exec, ForkExec blocks the garbage collector, which can block the broker. So the
	// child must not need the broker until then, and a helper calls setsid afterward.
	helper := append([]string{os.Args[0], sessionArg}, command...)
	//nolint:gosec // the owner chooses the program
	pid, err = syscall.ForkExec(helper[0], helper, &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	if err != nil {
		return 0, fmt.Errorf("run %s in the sandbox: %w", helper[0], err)
	}
	return pid, nil
}

// reap collects the children that have exited, and reports whether program is one of them.
func reap(program int) (status int, exited bool) {
	for {
		var state unix.WaitStatus
		pid, _ := unix.Wait4(-1, &state, unix.WNOHANG|unix.WALL, nil)
		switch {
		case pid <= 0:
			return 0, false
		case pid == program && state.Signaled():
			return 128 + int(state.Signal()), true
		case pid == program:
			return state.ExitStatus(), true
		}
	}
}

// killDescendants kills one generation at a time, because each orphan becomes a child. The kernel does not
// reuse a child's ID before the wait, so no other process can be hit.
//
// A process that keeps forking would outrun signals to single processes, but not a signal to its group. The
// program has its own session, so such a group has no member outside the sandbox.
func killDescendants(b *broker) {
	b.groupsFrozen.Store(true)
	for generation := children(); len(generation) > 0; generation = children() {
		for _, pid := range generation {
			if group, err := unix.Getpgid(pid); err == nil && group > 1 && group != unix.Getpgrp() {
				_ = unix.Kill(-group, unix.SIGKILL)
			}
			_ = unix.Kill(pid, unix.SIGKILL) // it may have exited
		}
		// Waiting for a particular child could block forever, if a grandchild traces it.
		_, _ = unix.Wait4(-1, nil, unix.WALL, nil)
		reap(0)
	}
}

// children reads each process's parent from /proc/PID/stat, which has the form "PID (NAME) STATE PARENT ...".
func children() (pids []int) {
	self := strconv.Itoa(os.Getpid())
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat") // empty if the process has gone
		fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(fields) > 1 && string(fields[1]) == self {
			pids = append(pids, pid)
		}
	}
	return pids
}
