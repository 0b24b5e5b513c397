package sandbox

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/landlock-lsm/go-landlock/landlock"
	ll "github.com/landlock-lsm/go-landlock/landlock/syscall"
	"golang.org/x/sys/unix"
)

// Versions of Landlock's ABI.
const (
	// minVersion is the first that confines signals. It came with Linux 6.12.
	minVersion = 6
	// unixSocketVersion is the first that confines connections to named Unix sockets.
	unixSocketVersion = 9
)

// systemPaths are patterns for what every program can read. They leave out most of /etc, where services keep
// secrets, and the processes in /proc, whose command lines show what other threads are doing.
var systemPaths = []string{
	"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/nix/store",
	"/etc/alternatives", "/etc/ld.so.*", "/etc/ld-musl-*", "/etc/os-release", "/etc/localtime", "/etc/timezone",
	"/etc/passwd", "/etc/group", "/etc/nsswitch.conf", "/etc/hosts", "/etc/resolv.conf", "/etc/services",
	"/etc/protocols", "/etc/mime.types", "/etc/fonts", "/etc/terminfo", "/etc/profile", "/etc/bash.bashrc",
	"/etc/ssl/certs", "/etc/ssl/cert.pem", "/etc/ssl/openssl.cnf", "/etc/ca-certificates", "/etc/pki/ca-trust",
	"/etc/pki/tls/certs", "/etc/pki/tls/openssl.cnf", "/etc/crypto-policies", "/etc/java*", "/etc/python3*",
	"/etc/perl", "/proc/cpuinfo", "/proc/meminfo", "/proc/stat", "/proc/loadavg", "/proc/uptime", "/proc/version",
	"/proc/sys/vm", "/sys/devices/system/cpu", "/sys/kernel/mm", "/dev/random", "/dev/urandom",
}

func landlockVersion() int {
	version, _ := ll.LandlockGetABIVersion() // negative without Landlock
	return max(version, 0)
}

// Available returns an error if the platform lacks the built-in sandbox.
func Available() error {
	if version := landlockVersion(); version < minVersion {
		return fmt.Errorf("the built-in sandbox needs Landlock %d (Linux 6.12), but the kernel has %d", minVersion, version)
	}
	return nil
}

// applyLandlock restricts the calling thread.
func applyLandlock(policy Policy) error {
	if err := Available(); err != nil {
		return err
	}
	rules := []landlock.Rule{
		landlock.RWDirs(policy.Dir).WithRefer().WithResolveUnix(),
		landlock.RWFiles("/dev/null", "/dev/zero", "/dev/full").WithIoctlDev().IgnoreIfMissing(),
		landlock.ConnectTCP(policy.Port),
	}
	readable := slices.Clone(policy.Read)
	for _, pattern := range systemPaths {
		matches, _ := filepath.Glob(pattern) // the patterns are valid
		readable = append(readable, matches...)
	}
	for _, path := range readable {
		info, err := os.Stat(path)
		if err == nil && info.IsDir() {
			rules = append(rules, landlock.RODirs(path))
		} else if err == nil {
			rules = append(rules, landlock.ROFiles(path))
		}
	}
	config := landlock.V9.BestEffort()
	config.HandledAccessNet = ll.AccessNetConnectTCP
	if binds := bindRules(policy.Reserved); binds != nil {
		config.HandledAccessNet |= ll.AccessNetBindTCP
		rules = append(rules, binds...)
	}
	ruleset, flags, err := config.NewRulesetFD(rules...)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(ruleset) }()
	return ll.LandlockRestrictSelf(ruleset, flags)
}

// bindRules allows every port that is not reserved, because a test suite may listen on any. Landlock has no
// ranges, and takes about 0.2 seconds for these rules. So bindRules returns nil if they would protect nothing.
func bindRules(reserved []uint16) (rules []landlock.Rule) {
	if len(reserved) == 0 {
		return nil
	}
	for port := range math.MaxUint16 + 1 {
		if !slices.Contains(reserved, uint16(port)) {
			rules = append(rules, landlock.BindTCP(uint16(port)))
		}
	}
	return rules
}
