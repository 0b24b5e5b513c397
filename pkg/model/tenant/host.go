package tenant

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// ErrHost is wrapped by every error that NormalizeHost and ValidateHost return.
var ErrHost = errors.New("malformed host")

const (
	// maxHost allows for a 253-byte DNS name, a port and brackets.
	maxHost  = 261
	maxName  = 253
	maxLabel = 63
)

// NormalizeHost returns the canonical form of a host with an optional port, as used to register and
// look up communities. It is idempotent and does the following:
//
//   - trims surrounding whitespace and one trailing dot
//   - lowercases ASCII letters
//   - removes ports 80 and 443
//   - maps 127.0.0.1 and [::1] to localhost, and canonicalizes other IPv6 addresses
//
// Any other syntax, such as a scheme, path, user info or unbracketed IPv6 address, yields an error
// wrapping ErrHost. The caller must then reject the request.
func NormalizeHost(host string) (string, error) {
	host = strings.Trim(host, " \t\r\n")
	if host == "" || len(host) > maxHost {
		return "", fmt.Errorf("%w: length %d", ErrHost, len(host))
	}
	name, port, err := splitHostPort(host)
	if err != nil {
		return "", err
	}
	if name, err = normalizeName(lowerASCII(name)); err != nil {
		return "", err
	}
	if port == 0 || port == 80 || port == 443 {
		return name, nil
	}
	return name + ":" + strconv.Itoa(port), nil
}

// ValidateHost checks a host for a new community. It must already be normalized, and each label
// must be valid in DNS: at most 63 characters from [a-z0-9-], with no leading or trailing hyphen.
func ValidateHost(host string) error {
	norm, err := NormalizeHost(host)
	if err != nil {
		return err
	}
	if norm != host {
		return fmt.Errorf("%w: not in canonical form", ErrHost)
	}
	if host[0] == '[' {
		return nil
	}
	name, _, _ := strings.Cut(host, ":")
	for label := range strings.SplitSeq(name, ".") {
		if strings.Contains(label, "_") || label[0] == '-' || label[len(label)-1] == '-' {
			return fmt.Errorf("%w: label %q", ErrHost, label)
		}
	}
	return nil
}

// Candidates returns the names to look up for a normalized host, in order of preference: the host
// itself and, if it has a port, the host without the port.
func Candidates(host string) []string {
	end := strings.LastIndexByte(host, ':')
	if end < 0 || strings.HasSuffix(host, "]") {
		return []string{host}
	}
	return []string{host, host[:end]}
}

// splitHostPort splits host into a name and a port. The port is 0 if absent.
func splitHostPort(host string) (name string, port int, err error) {
	rest := ""
	if host[0] == '[' {
		end := strings.IndexByte(host, ']')
		if end < 0 {
			return "", 0, fmt.Errorf("%w: unclosed bracket", ErrHost)
		}
		name = host[:end+1]
		rest = host[end+1:]
	} else {
		name = host
		if i := strings.IndexByte(host, ':'); i >= 0 {
			name = host[:i]
			rest = host[i:]
		}
	}
	if rest == "" {
		return name, 0, nil
	}
	digits := rest[1:]
	if rest[0] != ':' || digits == "" || len(digits) > 5 {
		return "", 0, fmt.Errorf("%w: invalid port", ErrHost)
	}
	for i := range len(digits) {
		if digits[i] < '0' || digits[i] > '9' {
			return "", 0, fmt.Errorf("%w: invalid port", ErrHost)
		}
		port = port*10 + int(digits[i]-'0')
	}
	if port == 0 || port > 65535 {
		return "", 0, fmt.Errorf("%w: invalid port", ErrHost)
	}
	return name, port, nil
}

// normalizeName normalizes a lowercase name that has no port.
func normalizeName(name string) (string, error) {
	if strings.HasPrefix(name, "[") {
		addr, err := netip.ParseAddr(name[1 : len(name)-1])
		if err != nil || !addr.Is6() || addr.Zone() != "" {
			return "", fmt.Errorf("%w: IPv6 address", ErrHost)
		}
		if addr == netip.IPv6Loopback() {
			return "localhost", nil
		}
		return "[" + addr.String() + "]", nil
	}
	name = strings.TrimSuffix(name, ".")
	if name == "" || len(name) > maxName {
		return "", fmt.Errorf("%w: length %d", ErrHost, len(name))
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > maxLabel {
			return "", fmt.Errorf("%w: label %q", ErrHost, label)
		}
		for i := range len(label) {
			if !isNameByte(label[i]) {
				return "", fmt.Errorf("%w: character %q", ErrHost, label[i])
			}
		}
	}
	if name == "127.0.0.1" {
		return "localhost", nil
	}
	return name, nil
}

func isNameByte(c byte) bool {
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}

// lowerASCII lowercases only ASCII letters. strings.ToLower would map the Kelvin sign to "k".
func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// Matches reports whether host, with or without its port, is one of the normalized hosts.
func Matches(hosts []string, host string) bool {
	normal, err := NormalizeHost(host)
	return err == nil && slices.ContainsFunc(Candidates(normal), func(name string) bool {
		return slices.Contains(hosts, name)
	})
}
