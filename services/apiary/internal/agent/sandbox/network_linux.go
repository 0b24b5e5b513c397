package sandbox

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	maxServers = 4096
	// stateListen is TCP_LISTEN, as /proc/net/tcp shows it.
	stateListen = "0A"
)

// socket creates TCP sockets that cannot leave the machine, because Landlock filters by port and not by host.
// It refuses other protocols, such as UDP and Multipath TCP.
func (b *broker) socket(c *call) (int, error) {
	family := c.int(0)
	flags := c.int(1)
	protocol := c.int(2)
	if family == unix.AF_NETLINK && protocol == unix.NETLINK_ROUTE {
		return 0, errContinue // it lists the network interfaces
	}
	if family != unix.AF_INET && family != unix.AF_INET6 {
		return 0, unix.EAFNOSUPPORT
	}
	if flags&socketTypeBits != unix.SOCK_STREAM || protocol != 0 && protocol != unix.IPPROTO_TCP {
		return 0, unix.EPROTONOSUPPORT
	}
	fd, err := loopbackSocket(family, flags, b.ports)
	if err != nil {
		return 0, err
	}
	return b.give(c, fd, transfer{targetFlags: uint32(flags & unix.O_CLOEXEC)})
}

// portRange limits the ports that the kernel assigns to a socket. The zero value is no limit.
type portRange struct{ first, last int }

// ephemeralPorts returns a part of the system's range that has no reserved port. Landlock checks only the ports
// that a program names, and not those that the kernel assigns.
func ephemeralPorts(reserved []uint16) (r portRange, err error) {
	setting, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return r, err
	}
	_, err = fmt.Sscan(string(setting), &r.first, &r.last)
	for _, port := range reserved {
		if int(port) < (r.first+r.last)/2 {
			r.first = max(r.first, int(port)+1)
		} else {
			r.last = min(r.last, int(port)-1)
		}
	}
	return r, err
}

// loopbackSocket returns a socket that is bound to the loopback interface. Undoing that needs CAP_NET_RAW.
func loopbackSocket(family, flags int, ports portRange) (int, error) {
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|flags&unix.O_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	err = cmp.Or(
		unix.BindToDevice(fd, "lo"),
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_LOCAL_PORT_RANGE, ports.last<<16|ports.first),
	)
	if err != nil {
		_ = unix.Close(fd)
		return 0, err
	}
	return fd, nil
}

func (b *broker) listen(c *call) error {
	if socket, err := os.Readlink(c.descriptor(c.int(0))); err == nil {
		b.servers = append(b.servers, socket)
		b.servers = b.servers[max(len(b.servers)-maxServers, 0):]
	}
	return errContinue
}

// connect lets a process reach a server in its own sandbox, as test suites do. Landlock would refuse the port,
// so the broker replaces the caller's socket with a connected one.
func (b *broker) connect(c *call) error {
	raw := c.bytes(1, unix.SizeofSockaddrInet6)
	family := int(binary.NativeEndian.Uint16(raw))
	port := int(binary.BigEndian.Uint16(raw[2:]))
	var address unix.Sockaddr
	switch family {
	case unix.AF_INET:
		address = &unix.SockaddrInet4{Port: port, Addr: [4]byte(raw[4:])}
	case unix.AF_INET6:
		address = &unix.SockaddrInet6{Port: port, Addr: [16]byte(raw[8:])}
	}
	if address == nil || port == int(b.policy.Port) {
		return errContinue
	}
	if !b.ownsPort(port) {
		return unix.ECONNREFUSED // a client that waits for its server to start expects this error
	}
	flags, err := c.descriptorFlags(c.int(0))
	if err != nil {
		return err
	}
	fd, err := loopbackSocket(family, flags, b.ports)
	if err != nil {
		return err
	}
	outcome := unix.Connect(fd, address)
	_, err = b.give(c, fd, transfer{
		flags: unix.SECCOMP_ADDFD_FLAG_SETFD, target: uint32(c.int(0)), targetFlags: uint32(flags & unix.O_CLOEXEC),
	})
	return cmp.Or(err, outcome)
}

// ownsPort reports whether the sandbox listens on a port, and nothing else does at any address.
func (b *broker) ownsPort(port int) (owned bool) {
	const (
		addressField = 1
		stateField   = 3
		inodeField   = 9
	)
	suffix := fmt.Sprintf(":%04X", port)
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(path) //nolint:gosec // a constant, which is missing without IPv6
		for line := range strings.Lines(string(table)) {
			row := strings.Fields(line)
			if len(row) <= inodeField || row[stateField] != stateListen || !strings.HasSuffix(row[addressField], suffix) {
				continue
			}
			if !slices.Contains(b.servers, "socket:["+row[inodeField]+"]") {
				return false
			}
			owned = true
		}
	}
	return owned
}

func (c *call) descriptorFlags(fd int) (flags int, err error) {
	info, err := os.ReadFile(c.proc(fmt.Sprintf("fdinfo/%d", fd)))
	if err != nil {
		return 0, unix.EBADF
	}
	_, err = fmt.Sscanf(string(info), "pos: %d\nflags: %o", new(int), &flags)
	return flags, err
}
