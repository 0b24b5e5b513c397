package authz

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	// maxRecent is the number of keys that Recent knows. Each takes about 250 bytes.
	maxRecent = 32 << 10
	// recentFor limits how long a key that became an agent through another gateway is charged as a person.
	// It spans many of the polls that an app sends each minute.
	recentFor = 15 * time.Minute
)

type communityKey struct {
	community tenant.ID
	key       nostr.PubKey
}

type passedCheck struct {
	owner nostr.PubKey
	at    time.Time
}

// Recent reports whether the key's last access check on this gateway succeeded, within 15 minutes.
// owner is zero unless the key was an agent. The result says who pays for a read. It grants no access.
func (a *Authorizer) Recent(community tenant.ID, key nostr.PubKey) (owner nostr.PubKey, ok bool) {
	check, ok := a.recent.Peek(communityKey{community, key})
	return check.owner, ok && time.Since(check.at) < recentFor
}

// remember records the result of Authorize for Recent.
func (a *Authorizer) remember(key communityKey, owner nostr.PubKey, err error) {
	if err != nil {
		a.recent.Remove(key)
		return
	}
	a.recent.Add(key, passedCheck{owner, time.Now()})
}
