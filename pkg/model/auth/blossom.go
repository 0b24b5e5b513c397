package auth

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
)

// CheckBlossomToken validates a BUD-11 Authorization header for verb and returns its event. If the
// token has server tags, one must name one of hosts. A token can be reused until it expires. The
// caller must check the blob's hash with [CoversBlob]. Errors are safe to show to clients.
func CheckBlossomToken(header string, verb blossom.Verb, hosts []string, now time.Time) (*nostr.Event, error) {
	// BUD-11 specifies base64url, but its earlier versions used the standard alphabet.
	ev, err := parseHeader(strings.ReplaceAll(strings.ReplaceAll(header, "-", "+"), "_", "/"))
	if err != nil {
		return nil, err
	}
	expiration, expires := ev.Expiration()
	switch {
	case ev.Kind != nostr.KindBlossomAuth:
		return nil, fmt.Errorf("token must have kind %d", nostr.KindBlossomAuth)
	case strings.TrimSpace(ev.Content) == "":
		return nil, errors.New("token content must describe the action")
	case ev.CreatedAt > now.Add(HTTPWindow).Unix():
		return nil, errors.New("token is dated in the future; check the client's clock")
	case !expires:
		return nil, errors.New("token must have an expiration tag")
	case expiration <= now.Unix():
		return nil, errors.New("token has expired")
	case !ev.Tags.Has("t", string(verb)):
		return nil, fmt.Errorf("token must have a t tag with the value %s", verb)
	case !coversServer(ev, hosts):
		return nil, errors.New("token is for a different server")
	}
	if err := ev.Verify(); err != nil {
		return nil, err
	}
	return ev, nil
}

// CoversBlob reports whether a token permits verb on the blob. Only a download token may omit the
// x tags.
func CoversBlob(token *nostr.Event, verb blossom.Verb, hash blossom.Hash) bool {
	return token.Tags.Has("x", hash.String()) || verb == blossom.Get && token.Tags.Count("x") == 0
}

// coversServer accepts a domain name (BUD-11), a host with a port (Buzz) or a URL (older clients).
func coversServer(ev *nostr.Event, hosts []string) bool {
	for tag := range ev.Tags.All("server") {
		server := tag.Value()
		if u, ok := parseURL(server, "http", "https"); ok {
			server = u.Host
		}
		hasDomain := func(host string) bool { return (&url.URL{Host: host}).Hostname() == server }
		if matchesHost(server, hosts) || slices.ContainsFunc(hosts, hasDomain) {
			return true
		}
	}
	return ev.Tags.Count("server") == 0
}
