package helper

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	retryInterval = 200 * time.Millisecond
	// policyTimeout is how long a network plugin has to apply the NetworkPolicy to a new pod.
	policyTimeout = 20 * time.Second
	// maxPodProcesses is shared by the turns on one node, because the kernel counts by user. A pod cannot
	// have a limit of its own, except through the kubelet's podPidsLimit.
	maxPodProcesses = 4096
)

// hostCredentials are the paths at which an engine could be configured to mount its own socket or token.
var hostCredentials = []string{
	"/var/run/docker.sock", "/run/podman/podman.sock", "/var/run/secrets/kubernetes.io/serviceaccount/token",
}

var nameserver = regexp.MustCompile(`(?m)^nameserver\s+(\S+)`)

// Protect keeps the same user's other processes from reading this one's environment, memory and
// descriptors. It does not stop root.
func Protect() error { return unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0) }

func limitPodProcesses() error {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NPROC, &limit); err != nil {
		return err
	}
	limit.Max = min(limit.Max, maxPodProcesses)
	limit.Cur = limit.Max
	return unix.Setrlimit(unix.RLIMIT_NPROC, &limit)
}

// check runs before anything of the thread's is in the container. It names every fault that it finds.
func (i *Isolation) check(ctx context.Context) error {
	var faults []string
	report := func(found bool, fault string) {
		if found {
			faults = append(faults, fault)
		}
	}
	report(os.Getuid() == 0 || hasCapabilities(), "it runs with root's privileges")
	report(canGainPrivileges(), "it can gain privileges")
	report(isWritable("/"), "its root file system is writable")
	report(!i.OwnKernel && canCreateUserNamespace(ctx), "its seccomp profile allows user namespaces")
	report(!i.OwnKernel && canUseIOURing(), "its seccomp profile allows io_uring, "+
		"so upgrade to containerd 2.0 or Docker 25, or set the sysctl kernel.io_uring_disabled to 2")
	for _, path := range hostCredentials {
		_, err := os.Stat(path)
		report(err == nil, "it has "+path)
	}
	report(i.MemoryBytes > 0 && memoryLimit() > i.MemoryBytes,
		"its memory is not limited, so use an engine that runs as root, or boot the machine with cgroup v2")
	report(len(i.Unreachable) == 0 && hasInterface(), "it has a network interface")
	// Some network plugins let a pod reach its own node despite a policy. The kubelet always listens there.
	if node := os.Getenv(NodeVariable); node != "" { //nolint:forbidigo // only the kubelet knows the address
		i.Unreachable = append(i.Unreachable, net.JoinHostPort(node, "10250"))
	}
	address := i.awaitFirewall(ctx)
	report(address != "", "it can connect to "+address+", so install a network plugin that enforces NetworkPolicy")
	if len(faults) > 0 {
		return fmt.Errorf("the container is not safe: %s", strings.Join(faults, "; "))
	}
	resolvers, _ := os.ReadFile("/etc/resolv.conf") // without it, clients ask the local server
	if first := nameserver.FindSubmatch(resolvers); first != nil && string(first[1]) != Resolver {
		return errors.New("the image's /etc/resolv.conf must have only the line: nameserver " + Resolver)
	}
	return nil
}

func hasCapabilities() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err != nil || sets[0].Permitted|sets[1].Permitted != 0
}

func canGainPrivileges() bool {
	isSet, err := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0)
	return err != nil || isSet != 1
}

func isWritable(dir string) bool {
	var info unix.Statfs_t
	return unix.Statfs(dir, &info) != nil || info.Flags&unix.ST_RDONLY == 0
}

// canCreateUserNamespace starts a program that does not exist, which is noticed only after the clone.
func canCreateUserNamespace(ctx context.Context) bool {
	cmd := exec.CommandContext(ctx, "/proc/none")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}
	return errors.Is(cmd.Run(), syscall.ENOENT)
}

// canUseIOURing passes no parameters, which the kernel notices only after a filter or a policy has allowed the call.
func canUseIOURing() bool {
	_, _, err := unix.Syscall(unix.SYS_IO_URING_SETUP, 0, 0, 0)
	return err != unix.EPERM && err != unix.EACCES && err != unix.ENOSYS
}

// memoryLimit reads version 2 or version 1 of the cgroup file system.
func memoryLimit() int64 {
	for _, path := range []string{"/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"} {
		text, _ := os.ReadFile(path) //nolint:gosec // a constant
		if limit, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
			return limit
		}
	}
	return 1<<63 - 1
}

func hasInterface() bool {
	interfaces, err := net.Interfaces()
	for _, device := range interfaces {
		if device.Flags&net.FlagUp != 0 && device.Flags&net.FlagLoopback == 0 {
			return true
		}
	}
	return err != nil
}

// awaitFirewall returns an address that still accepts connections after policyTimeout, or else "".
func (i *Isolation) awaitFirewall(ctx context.Context) string {
	retry := time.NewTicker(retryInterval)
	defer retry.Stop()
	deadline := time.Now().Add(policyTimeout)
	for {
		reached := make(chan string, len(i.Unreachable))
		var probes sync.WaitGroup
		for _, address := range i.Unreachable {
			probes.Go(func() {
				if conn, err := (&net.Dialer{Timeout: i.ProbeTimeout}).DialContext(ctx, "tcp", address); err == nil {
					conn.Close()
					reached <- address
				}
			})
		}
		probes.Wait()
		close(reached)
		if address := <-reached; address == "" || time.Now().After(deadline) {
			return address
		}
		<-retry.C
	}
}
