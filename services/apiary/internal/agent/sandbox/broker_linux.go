package sandbox

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// errContinue lets the kernel run a call, under Landlock.
var errContinue = errors.New("continue")

// ownFiles are the files in /proc/self that runtimes need, for example to find their stack.
var ownFiles = []string{"maps", "stat", "statm", "status", "cmdline", "cgroup", "limits"}

// call is struct seccomp_notif.
type call struct {
	id     uint64
	pid, _ uint32
	number int32
	_      uint32
	_      uint64
	args   [6]uint64
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	value int64
	errno int32
	flags uint32
}

// transfer is struct seccomp_notif_addfd.
type transfer struct {
	id                                 uint64
	flags, source, target, targetFlags uint32
}

// broker makes system calls on behalf of the sandbox's processes. See seccomp_unotify(2).
//
// A caller can change its memory after the broker has read it. So the broker never approves a call because of
// what a pointer refers to. It either acts on its own copy, or leaves the decision to Landlock.
type broker struct {
	listener uintptr
	policy   Policy
	// servers are the latest sockets on which the sandbox has listened, in the form "socket:[INODE]".
	servers []string
	ports   portRange
	// groupsFrozen keeps processes from leaving their process groups.
	groupsFrozen atomic.Bool
}

func ioctl[T any](fd, request uintptr, argument *T) (int, error) {
	for {
		//nolint:gosec // package unix has no wrapper
		result, _, errno := unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(unsafe.Pointer(argument)))
		if errno == 0 {
			return int(result), nil
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// serve answers calls until the supervisor exits.
func (b *broker) serve() {
	// This only saves time: the kernel switches directly between the caller and the broker.
	_ = unix.IoctlSetInt(int(b.listener), unix.SECCOMP_IOCTL_NOTIF_SET_FLAGS, unix.SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP)
	for {
		var c call
		if _, err := ioctl(b.listener, unix.SECCOMP_IOCTL_NOTIF_RECV, &c); err != nil {
			continue // the caller was interrupted
		}
		value, err := b.handle(&c)
		answer := response{id: c.id, value: int64(value)}
		if errors.Is(err, errContinue) {
			answer.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
		} else if err != nil {
			errno := unix.EPERM
			errors.As(err, &errno)
			answer.errno = -int32(errno)
		}
		_, _ = ioctl(b.listener, unix.SECCOMP_IOCTL_NOTIF_SEND, &answer) // the caller may have died
	}
}

func (b *broker) handle(c *call) (int, error) {
	switch c.number {
	case unix.SYS_OPENAT:
		return b.open(c)
	case unix.SYS_SOCKET:
		return b.socket(c)
	case unix.SYS_LISTEN:
		return 0, b.listen(c)
	case unix.SYS_CONNECT:
		return 0, b.connect(c)
	case unix.SYS_SETSID, unix.SYS_SETPGID:
		if b.groupsFrozen.Load() {
			return 0, unix.EPERM
		}
		return 0, errContinue
	case unix.SYS_FCHMOD:
		return 0, b.chmod(c.descriptor(c.int(0)), c.int(1))
	case unix.SYS_FCHMODAT:
		return 0, b.chmod(c.resolve(c.int(0), c.string(1)), c.int(2))
	case sysChmod:
		return 0, b.chmod(c.resolve(unix.AT_FDCWD, c.string(0)), c.int(1))
	default:
		return 0, unix.ENOSYS
	}
}

// give moves a descriptor to the caller, and returns its number there. It fails if the caller has died, so a
// process that reuses the caller's ID gets nothing.
func (b *broker) give(c *call, fd int, t transfer) (int, error) {
	defer func() { _ = unix.Close(fd) }()
	t.id = c.id
	t.source = uint32(fd)
	return ioctl(b.listener, unix.SECCOMP_IOCTL_NOTIF_ADDFD, &t)
}

// open lets a process read about itself. A Landlock rule could only grant all of /proc.
func (b *broker) open(c *call) (int, error) {
	name, ok := strings.CutPrefix(c.string(1), "/proc/self/")
	if !ok || !slices.Contains(ownFiles, name) {
		return 0, errContinue
	}
	fd, err := unix.Open(c.proc(name), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	return b.give(c, fd, transfer{targetFlags: unix.O_CLOEXEC})
}

// chmod changes the mode of a file below the sandbox's directory. Landlock would allow it for any file.
func (b *broker) chmod(path string, mode int) error {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	opened := fmt.Sprintf("/proc/self/fd/%d", fd)
	location, err := os.Readlink(opened)
	if err != nil || !strings.HasPrefix(location, b.policy.Dir+"/") {
		return unix.EPERM
	}
	return unix.Chmod(opened, uint32(mode)&^(unix.S_ISUID|unix.S_ISGID))
}

func (c *call) int(arg int) int { return int(int32(c.args[arg])) }

// bytes returns the memory to which an argument points. What cannot be read is zero.
func (c *call) bytes(arg, size int) []byte {
	data := make([]byte, size)
	// The default seccomp profile of containerd 1.6 refuses process_vm_readv.
	if fd, err := unix.Open(c.proc("mem"), unix.O_RDONLY|unix.O_CLOEXEC, 0); err == nil {
		_, _ = unix.Pread(fd, data, int64(c.args[arg]))
		_ = unix.Close(fd)
	}
	return data
}

func (c *call) string(arg int) string {
	text, _, _ := bytes.Cut(c.bytes(arg, unix.PathMax), []byte{0})
	return string(text)
}

func (c *call) proc(name string) string { return fmt.Sprintf("/proc/%d/%s", c.pid, name) }

func (c *call) descriptor(fd int) string { return c.proc(fmt.Sprintf("fd/%d", fd)) }

// resolve returns the broker's name for a path that is relative to one of the caller's descriptors.
func (c *call) resolve(dir int, path string) string {
	name, isOwn := strings.CutPrefix(path, "/proc/self/")
	switch {
	case isOwn:
		return c.proc(name)
	case path == "" || path[0] == '/':
		return path
	case dir == unix.AT_FDCWD:
		return c.proc("cwd/" + path)
	default:
		return c.descriptor(dir) + "/" + path
	}
}
