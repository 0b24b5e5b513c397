package inspect

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Limits of a decoder process. The size of an image does not bound its cost: a JPEG file of 5 KB can
// take 9 seconds and 1 GB.
const (
	// decoderMemory is the address space that it may add to what it has at startup, in bytes. That is
	// enough for a JPEG photo of 100 megapixels, or a progressive one of 24.
	decoderMemory = 256 << 20
	// decoderCPU limits its CPU time. decoderTimeout ends one that does not get that much.
	decoderCPU     = 5 * time.Second
	decoderTimeout = 30 * time.Second
	// maxDecoders limits the processes that run concurrently.
	maxDecoders = 2
)

// decoderName is the argument 0 that makes a program act as a decoder. Its other arguments are the
// orientation and the CPU limit in seconds.
const decoderName = "apiary-image-decoder"

// The decoder starts here instead of in main, so that it works in every program that has an Inspector.
func init() { //nolint:gochecknoinits // see above
	if len(os.Args) != 3 || os.Args[0] != decoderName {
		return
	}
	code := 0
	if err := runDecoder(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code) //nolint:forbidigo // main must not run
}

// runDecoder reads an image from standard input and writes its preview as JSON.
func runDecoder(orientationArg, secondsArg string) error {
	o, err := strconv.ParseUint(orientationArg, 10, 8)
	if err != nil {
		return err
	}
	seconds, err := strconv.ParseUint(secondsArg, 10, 32)
	if err != nil {
		return err
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_CPU, &syscall.Rlimit{Cur: seconds, Max: seconds}); err != nil {
		return fmt.Errorf("limit CPU time: %w", err)
	}
	if err := limitMemory(); err != nil {
		return fmt.Errorf("limit memory: %w", err)
	}
	return json.NewEncoder(os.Stdout).Encode(render(os.Stdin, orientation(o)))
}

// limitMemory applies decoderMemory on Linux. It limits the address space, because the data limit does
// not stop the Go runtime from mapping one allocation of any size over a range that it has reserved.
func limitMemory() error {
	if runtime.GOOS != "linux" {
		return nil
	}
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return err
	}
	field, _, _ := strings.Cut(string(statm), " ")
	pages, err := strconv.ParseUint(field, 10, 64)
	if err != nil {
		return err
	}
	size := pages*uint64(os.Getpagesize()) + decoderMemory
	return syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: size, Max: size})
}

// renderInChild is like render, but runs in a new process that may use cpu. An image that exceeds a
// limit gets an empty preview.
func renderInChild(ctx context.Context, encoded io.Reader, o orientation, cpu time.Duration) (p preview, err error) {
	program := "/proc/self/exe" // still valid after an upgrade has replaced the file
	if runtime.GOOS != "linux" {
		if program, err = os.Executable(); err != nil {
			return p, err
		}
	}
	limited, cancel := context.WithTimeout(ctx, decoderTimeout)
	defer cancel()
	cmd := exec.CommandContext(limited, program)
	cmd.Args = []string{decoderName, strconv.Itoa(int(o)), strconv.Itoa(int(cpu.Seconds()))}
	// Threads and their malloc arenas take address space too. The process inherits no secrets.
	cmd.Env = []string{
		"GOMAXPROCS=1", "MALLOC_ARENA_MAX=1", "GOMEMLIMIT=" + strconv.Itoa(decoderMemory/2), "GORACE=atexit_sleep_ms=0",
	}
	cmd.Stdin = encoded
	out, err := cmd.Output()
	exit, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return p, ctx.Err()
	case exited && exit.ExitCode() == 1:
		return p, fmt.Errorf("start image decoder: %s", bytes.TrimSpace(exit.Stderr))
	case exited: // killed by a limit, or the decoder panicked
		return p, nil
	case err != nil:
		return p, fmt.Errorf("run image decoder: %w", err)
	}
	return p, json.Unmarshal(out, &p)
}
