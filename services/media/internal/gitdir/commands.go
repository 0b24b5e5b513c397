package gitdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"

	"github.com/apiary-relay/apiary/pkg/gitrepo"
)

const (
	// MaxObjectSize limits the uncompressed size of a pushed object, in bytes.
	MaxObjectSize = 128 << 20
	// baseMemory plus the size of the repository limits the heap of each git process, in bytes. Git
	// keeps parsed objects in memory, and a small pack can expand to any number of large ones.
	baseMemory = 1 << 30
	// maxStderr is the number of bytes of git's diagnostics that are kept.
	maxStderr = 4 << 10
)

// ScratchSize returns the disk space reserved for a pack that is created from size bytes of packs.
// It can be larger, because git adds the bases of deltas.
func ScratchSize(size int64) int64 { return 2*size + MaxObjectSize }

// Advertise writes the refs and capabilities of "upload-pack" or "receive-pack" to w.
func (d *Dir) Advertise(ctx context.Context, w io.Writer, service string, version int) error {
	_, err := d.run(ctx, command{
		args: []string{service, "--stateless-rpc", "--advertise-refs", "."}, env: protocolEnv(version), stdout: w,
	})
	return err
}

// UploadPack responds to a fetch request.
func (d *Dir) UploadPack(ctx context.Context, w io.Writer, request io.Reader, version int) error {
	_, err := d.run(ctx, command{
		args: []string{"upload-pack", "--stateless-rpc", "."}, env: protocolEnv(version), stdin: request, stdout: w,
	})
	return err
}

func protocolEnv(version int) []string {
	return []string{"GIT_PROTOCOL=version=" + strconv.Itoa(version)}
}

// ReceivePack validates a push request with a pack of packSize bytes and applies it to d. It writes
// git's status report to w and returns git's diagnostics, which are safe to show to the client.
func (d *Dir) ReceivePack(ctx context.Context, w io.Writer, request io.Reader, packSize int64) (string, error) {
	return d.run(ctx, command{
		// Git would stream blobs above the threshold, which bypasses the allocation limit.
		args:  []string{"-c", "core.bigFileThreshold=1000000g", "receive-pack", "--stateless-rpc", "."},
		env:   []string{"GIT_ALLOC_LIMIT=" + strconv.Itoa(MaxObjectSize+1)}, // git appends a NUL
		stdin: request, stdout: w, maxFileSize: ScratchSize(packSize),
	})
}

// IsAncestor reports whether both IDs name commits and the first is an ancestor of the second.
func (d *Dir) IsAncestor(ctx context.Context, ancestor, id string) (bool, error) {
	_, err := d.run(ctx, command{args: []string{"merge-base", "--is-ancestor", ancestor, id}})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return false, nil
	}
	return err == nil, err
}

// Pack creates a pack of the objects, if any, that are reachable from refs but not from except.
func (d *Dir) Pack(ctx context.Context, refs, except gitrepo.Refs) error {
	var revisions bytes.Buffer
	for _, id := range refs {
		fmt.Fprintln(&revisions, id)
	}
	for _, id := range except {
		fmt.Fprintln(&revisions, "^"+id)
	}
	_, err := d.run(ctx, command{
		args:  []string{"pack-objects", "--revs", "--non-empty", "--delta-base-offset", "--quiet", d.packPath("pack")},
		stdin: &revisions, maxFileSize: ScratchSize(d.size),
	})
	return err
}

// AddPack indexes a self-contained pack of size bytes and adds it to d, without validating its
// objects. Do not call StorePacks afterward.
func (d *Dir) AddPack(ctx context.Context, pack io.Reader, size int64) error {
	_, err := d.run(ctx, command{args: []string{"index-pack", "--stdin"}, stdin: pack, maxFileSize: 2*size + 1<<20})
	return err
}

// WritePack writes a pack of the objects that are reachable from refs to w.
func (d *Dir) WritePack(ctx context.Context, w io.Writer, refs gitrepo.Refs) error {
	var revisions bytes.Buffer
	for _, id := range refs {
		fmt.Fprintln(&revisions, id)
	}
	_, err := d.run(ctx, command{
		args: []string{"pack-objects", "--revs", "--delta-base-offset", "--quiet", "--stdout"}, stdin: &revisions, stdout: w,
	})
	return err
}

type command struct {
	args, env []string
	stdin     io.Reader
	stdout    io.Writer
	// maxFileSize must be set if the command writes a pack. It is reserved until the Dir is closed.
	maxFileSize int64
}

// run runs git without the service's environment, which holds secrets, and returns its diagnostics.
func (d *Dir) run(ctx context.Context, c command) (string, error) {
	// Go cannot set the resource limits of a child process. The units are KiB for -d and 512 bytes for
	// -f. Setting -d can fail on macOS, or if the limit is already lower.
	script := fmt.Sprintf(`ulimit -d %d 2>/dev/null; `, (baseMemory+d.size)>>10)
	if c.maxFileSize > 0 {
		if err := d.cache.reserve(d.community, c.maxFileSize); err != nil {
			return "", err
		}
		d.reserved += c.maxFileSize
		script += fmt.Sprintf(`trap "" XFSZ; ulimit -f %d && `, c.maxFileSize/512)
	}
	args := append([]string{"-c", script + `exec git "$@"`, "sh"}, c.args...)
	var stderr truncatingBuffer
	ctx, kill := context.WithCancelCause(ctx)
	defer kill(nil)
	cmd := exec.CommandContext(ctx, "sh", args...) //nolint:gosec // clients supply only validated object IDs
	cmd.Dir = d.path
	cmd.Stdin = c.stdin
	cmd.Stdout = c.stdout
	cmd.Stderr = &stderr
	//nolint:forbidigo // git needs the PATH
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "GIT_DIR=.", "GIT_CONFIG_NOSYSTEM=1"}, c.env...)
	// Cancellation must also stop git's children.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Start()
	if err == nil {
		defer d.cache.memory.watch(ctx, cmd.Process.Pid, processGroup{d.community, kill})()
		err = cmd.Wait()
	}
	diagnostics := strings.ReplaceAll(string(stderr), d.path, "")
	if err != nil {
		err = fmt.Errorf("git %s: %w: %s", strings.Join(c.args, " "), cmp.Or(context.Cause(ctx), err), diagnostics)
	}
	return diagnostics, err
}

// truncatingBuffer keeps the first maxStderr bytes that are written to it.
type truncatingBuffer []byte

func (b *truncatingBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxStderr-len(*b))]...)
	return len(p), nil
}
