package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// The hostport struct tag and its comma-separated options.
const (
	hostPortTag   = "hostport"
	hostPortEmpty = "empty"
	hostPortUnix  = "unix"

	unixScheme = "unix://"
)

// CheckHostPort checks that s has the form HOST:PORT, without resolving the host. HOST may be
// empty, and an IPv6 address must be in brackets. PORT is a number from 0 to 65535.
func CheckHostPort(s string) error {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		reason := err.Error()
		if addr := (*net.AddrError)(nil); errors.As(err, &addr) {
			reason = addr.Err
		}
		return fmt.Errorf("%q is not HOST:PORT: %s", s, reason)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Errorf("%q is not HOST:PORT: port %q is not a number from 0 to 65535", s, port)
	}
	if _, err := netip.ParseAddr(host); err == nil || isHostName(host) {
		return nil
	}
	return fmt.Errorf("%q is not HOST:PORT: %q is not a hostname or IP address", s, host)
}

// isHostName checks only the character set, which is enough to catch URLs and quoting mistakes.
func isHostName(host string) bool {
	for i := range len(host) {
		c := host[i]
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '.' && c != '_' {
			return false
		}
	}
	return true
}

// checkHostPorts validates settings with a hostport tag. Defaults are exempt so that a program can
// use a keyword such as "auto".
func (l *Loaded) checkHostPorts() error {
	var errs []error
	for _, f := range l.flags() {
		value := f.Target.String()
		if !f.Tag.Has(hostPortTag) || (f.HasDefault && value == f.Default) {
			continue
		}
		if err := checkAddress(value, strings.Split(f.Tag.Get(hostPortTag), ",")); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", l.displayName(f), err))
		}
	}
	return errors.Join(errs...)
}

func checkAddress(value string, allowed []string) error {
	var empty, unix bool
	for _, a := range allowed {
		empty = empty || a == hostPortEmpty
		unix = unix || a == hostPortUnix
	}
	if file, ok := strings.CutPrefix(value, unixScheme); ok && unix {
		if !path.IsAbs(file) {
			return fmt.Errorf("%q is not unix:///PATH with an absolute path", value)
		}
		return nil
	}
	if value == "" && empty {
		return nil
	}
	if err := CheckHostPort(value); err != nil {
		if unix {
			return fmt.Errorf("%w (for example 127.0.0.1:7400, or unix:///PATH)", err)
		}
		return fmt.Errorf("%w (for example 127.0.0.1:3000)", err)
	}
	return nil
}

// displayName identifies f in an error message by its flag and by its source or variables.
func (l *Loaded) displayName(f *kong.Flag) string {
	name := "--" + f.Name
	envs := l.resolver.envs[f]
	switch source := l.resolver.sources[f]; {
	case source.Kind == FromFile || source.Kind == FromEnv:
		return name + " (from " + source.Name + ")"
	case len(envs) > 0:
		return name + " ($" + strings.Join(envs, ", $") + ")"
	}
	return name
}
