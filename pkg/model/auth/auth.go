package auth

import (
	"errors"
	"net/url"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Authentication errors. An invalid ID or signature yields nostr.ErrBadID or nostr.ErrBadSignature.
var (
	ErrKind      = errors.New("wrong kind of authentication event")
	ErrTime      = errors.New("authentication event is too old or from the future")
	ErrChallenge = errors.New("authentication event must have exactly one challenge tag, with the challenge of " +
		"this connection")
	ErrRelay = errors.New("authentication event must have exactly one relay tag, with the URL of this relay")
)

// CodeOf returns the code for an authentication error of this package.
func CodeOf(err error) errcode.Code {
	if errors.Is(err, ErrTime) {
		return errcode.ClockSkew
	}
	return errcode.Unauthorized
}

// CheckAuthEvent validates a client's response to a NIP-42 challenge. It checks, in order:
//
//   - the kind (ErrKind)
//   - that created_at is within window of now (ErrTime)
//   - that there is exactly one challenge tag, non-empty and equal to challenge (ErrChallenge)
//   - that there is exactly one relay tag and it names one of hosts (ErrRelay)
//   - the ID and signature
//
// hosts lists the community's hosts and the host that the client connected to. They must match
// exactly after tenant.NormalizeHost, which prevents replay against another relay. Both ws and wss
// are accepted because a proxy may terminate TLS.
func CheckAuthEvent(ev *nostr.Event, challenge string, hosts []string, now time.Time, window time.Duration) error {
	got, ok := singleTag(ev, "challenge")
	switch {
	case ev.Kind != nostr.KindAuth:
		return ErrKind
	case !within(ev.CreatedAt, now, window):
		return ErrTime
	case !ok || got == "" || got != challenge:
		return ErrChallenge
	}
	if relay, ok := singleTag(ev, "relay"); !ok || !matchesRelay(relay, hosts) {
		return ErrRelay
	}
	return ev.Verify()
}

func matchesRelay(relay string, hosts []string) bool {
	host, ok := RelayHost(relay)
	return ok && matchesHost(host, hosts)
}

// RelayHost returns the host of a relay URL, normalized by tenant.NormalizeHost. It returns false
// unless relay is a ws or wss URL with no query. The path is ignored because a proxy may add one.
func RelayHost(relay string) (string, bool) {
	u, ok := parseURL(relay, "ws", "wss")
	if !ok || u.RawQuery != "" || u.ForceQuery {
		return "", false
	}
	host, err := tenant.NormalizeHost(u.Host)
	return host, err == nil
}

// parseURL parses an absolute URL that has one of the two schemes and no user info or fragment.
func parseURL(s, scheme, tlsScheme string) (*url.URL, bool) {
	u, err := url.Parse(s)
	if err != nil || (u.Scheme != scheme && u.Scheme != tlsScheme) || u.Opaque != "" || u.User != nil || u.Fragment != "" {
		return nil, false
	}
	return u, true
}

// matchesHost reports whether host is in hosts after normalization. Invalid hosts never match.
func matchesHost(host string, hosts []string) bool {
	host, err := tenant.NormalizeHost(host)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(hosts, func(h string) bool {
		h, err := tenant.NormalizeHost(h)
		return err == nil && h == host
	})
}

// singleTag returns the value of the named tag if it occurs exactly once.
func singleTag(ev *nostr.Event, name string) (string, bool) {
	if ev.Tags.Count(name) != 1 {
		return "", false
	}
	return ev.Tags.First(name)
}

// within reports whether the Unix time at is within window of now. It compares whole seconds and is
// safe from overflow for any timestamp.
func within(at int64, now time.Time, window time.Duration) bool {
	seconds := int64(window / time.Second)
	return at >= now.Unix()-seconds && at <= now.Unix()+seconds
}
