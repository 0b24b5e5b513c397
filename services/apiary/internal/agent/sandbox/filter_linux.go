package sandbox

import (
	"errors"
	"runtime"
	"slices"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// What the filter does with a system call.
const (
	allow       = unix.SECCOMP_RET_ALLOW
	askBroker   = unix.SECCOMP_RET_USER_NOTIF
	deny        = unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)
	unknown     = unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)
	unsupported = unix.SECCOMP_RET_ERRNO | uint32(unix.EOPNOTSUPP)
	exhausted   = unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSPC)
)

// Offsets in struct seccomp_data.
const (
	callOffset = 0
	archOffset = 4
	argsOffset = 16
)

const (
	// x32Calls is the first number of the x32 ABI, which would bypass the rules.
	x32Calls = 0x40000000
	// sysChmod is chmod(2) on amd64. arm64 has no such call.
	sysChmod       = 90
	allBits        = 0xffffffff
	socketTypeBits = 0xf
	newListener    = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER
)

// rule matches a call if the low 32 bits of its argument number arg, masked, equal value. Without a mask, it
// always matches. The first matching rule decides, and a call without one is allowed.
type rule struct {
	call, action     uint32
	arg, mask, value uint32
}

func always(action uint32, calls ...uint32) (rules []rule) {
	for _, call := range calls {
		rules = append(rules, rule{call: call, action: action})
	}
	return rules
}

// filterRules closes the gaps of Landlock. unixSockets is true if Landlock confines named Unix sockets.
func filterRules(unixSockets bool) []rule {
	rules := []rule{
		// TCP Fast Open connects without connect(2).
		{call: unix.SYS_SENDTO, arg: 3, mask: unix.MSG_FASTOPEN, value: unix.MSG_FASTOPEN, action: unsupported},
		{call: unix.SYS_SENDMSG, arg: 2, mask: unix.MSG_FASTOPEN, value: unix.MSG_FASTOPEN, action: unsupported},
		{call: unix.SYS_SENDMMSG, arg: 3, mask: unix.MSG_FASTOPEN, value: unix.MSG_FASTOPEN, action: unsupported},
		// A process that outlived the supervisor could otherwise become the broker, and approve its own calls.
		{call: unix.SYS_SECCOMP, arg: 1, mask: newListener, value: newListener, action: deny},
		// The broker sets this option to keep a socket off the reserved ports.
		{call: unix.SYS_SETSOCKOPT, arg: 2, mask: allBits, value: unix.IP_LOCAL_PORT_RANGE, action: deny},
		// A process may change only its own limits. A CPU limit would kill another process.
		{call: unix.SYS_PRLIMIT64, mask: allBits, value: 0, action: allow},
		// Unlike a pair of datagram sockets, these pairs cannot send to other addresses.
		{call: unix.SYS_SOCKETPAIR, arg: 1, mask: socketTypeBits, value: unix.SOCK_STREAM, action: allow},
		{call: unix.SYS_SOCKETPAIR, arg: 1, mask: socketTypeBits, value: unix.SOCK_SEQPACKET, action: allow},
		// The C library and libuv open the files in /proc/self with these flags.
		{call: unix.SYS_OPENAT, arg: 2, mask: allBits, value: unix.O_RDONLY | unix.O_CLOEXEC, action: askBroker},
	}
	if unixSockets {
		rules = append(rules,
			rule{call: unix.SYS_SOCKET, mask: allBits, value: unix.AF_UNIX, action: allow},
			rule{call: unix.SYS_SOCKETPAIR, mask: allBits, value: unix.AF_UNIX, action: allow})
	}
	if runtime.GOARCH == "amd64" {
		rules = append(rules, always(askBroker, sysChmod)...)
	}
	return slices.Concat(rules,
		always(askBroker, unix.SYS_SOCKET, unix.SYS_LISTEN, unix.SYS_CONNECT, unix.SYS_FCHMOD, unix.SYS_FCHMODAT),
		always(askBroker, unix.SYS_SETSID, unix.SYS_SETPGID),
		always(deny, unix.SYS_PRLIMIT64, unix.SYS_SOCKETPAIR),
		// Programs fall back from these calls to others that the filter sees.
		always(unknown, unix.SYS_IO_URING_SETUP, unix.SYS_FCHMODAT2, unix.SYS_SETXATTRAT, unix.SYS_REMOVEXATTRAT),
		// All of a user's processes share its key rings, shared memory, queues and semaphores.
		always(deny, unix.SYS_KEYCTL, unix.SYS_ADD_KEY, unix.SYS_REQUEST_KEY, unix.SYS_MQ_OPEN, unix.SYS_MQ_UNLINK,
			unix.SYS_SHMGET, unix.SYS_SHMAT, unix.SYS_SHMCTL, unix.SYS_MSGGET, unix.SYS_MSGSND, unix.SYS_MSGRCV,
			unix.SYS_MSGCTL, unix.SYS_SEMGET, unix.SYS_SEMOP, unix.SYS_SEMTIMEDOP, unix.SYS_SEMCTL),
		// Extended attributes include access control lists.
		always(unsupported, unix.SYS_SETXATTR, unix.SYS_LSETXATTR, unix.SYS_FSETXATTR,
			unix.SYS_REMOVEXATTR, unix.SYS_LREMOVEXATTR, unix.SYS_FREMOVEXATTR),
		// A watch reports the names of the files in any directory. Programs expect to run out of watches.
		always(exhausted, unix.SYS_INOTIFY_ADD_WATCH, unix.SYS_FANOTIFY_MARK),
	)
}

func assemble(rules []rule) ([]bpf.RawInstruction, error) {
	arch, ok := map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}[runtime.GOARCH]
	if !ok {
		return nil, errors.New("the built-in sandbox needs amd64 or arm64")
	}
	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: archOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: arch, SkipFalse: 2},
		bpf.LoadAbsolute{Off: callOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: x32Calls, SkipFalse: 1},
		bpf.RetConstant{Val: unknown},
	}
	for _, r := range rules {
		program = append(program,
			bpf.LoadAbsolute{Off: callOffset, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: r.call, SkipFalse: 4},
			bpf.LoadAbsolute{Off: argsOffset + 8*r.arg, Size: 4},
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: r.mask},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: r.value, SkipFalse: 1},
			bpf.RetConstant{Val: r.action},
		)
	}
	return bpf.Assemble(append(program, bpf.RetConstant{Val: allow}))
}

// applyFilter restricts the calling thread, and returns the descriptor on which the broker gets its calls.
func applyFilter(unixSockets bool) (listener uintptr, err error) {
	instructions, err := assemble(filterRules(unixSockets))
	if err != nil {
		return 0, err
	}
	var filter []unix.SockFilter
	for _, i := range instructions {
		filter = append(filter, unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K})
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		newListener|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(&program))) //nolint:gosec // package unix has no wrapper
	if errno != 0 {
		return 0, errno
	}
	return listener, nil
}
