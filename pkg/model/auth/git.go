package auth

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// gitTokenLifetime exceeds HTTPWindow because git obtains its credential before it runs pre-push
// hooks and compresses the pack, and does not renew it.
const gitTokenLifetime = 10 * time.Minute

// CheckGitToken validates a NIP-98 Authorization header whose URL is a repository's clone URL, and
// returns its event. Git sends one credential with all requests of an operation, so the token
// covers any method and body, and can be reused for 10 minutes.
func CheckGitToken(header, repositoryPath string, hosts []string, now time.Time) (*nostr.Event, error) {
	ev, err := parseHeader(header)
	if err != nil {
		return nil, err
	}
	u, ok := singleTag(ev, "u")
	switch {
	case ev.Kind != nostr.KindHTTPAuth:
		return nil, ErrKind
	case ev.CreatedAt < now.Add(-gitTokenLifetime).Unix() || ev.CreatedAt > now.Add(HTTPWindow).Unix():
		return nil, ErrTime
	case !ok || !matchesRequest(u, repositoryPath, hosts):
		return nil, ErrURL
	}
	if err := ev.Verify(); err != nil {
		return nil, err
	}
	return ev, nil
}
