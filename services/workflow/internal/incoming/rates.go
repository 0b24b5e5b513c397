package incoming

import (
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/limit"
)

const (
	trackedKeys = 10_000
	// bytesPerRequest is the body size that counts as one more request. Conversion time grows with size.
	bytesPerRequest = 32 << 10
)

// rates limits the authenticated requests on one replica. The narrower limits are checked first, so
// that one webhook or one user cannot use up the share of others.
type rates struct {
	webhooks, creators, communities *limit.Keyed[string]
}

func newRates() *rates {
	return &rates{
		webhooks:    limit.NewKeyed[string](2, 120, trackedKeys),
		creators:    limit.NewKeyed[string](5, 300, trackedKeys),
		communities: limit.NewKeyed[string](20, 1200, trackedKeys),
	}
}

// charge counts a request with a body of size bytes, or returns a fault.RateLimited error.
func (r *rates) charge(h *hook, size int, now time.Time) error {
	for _, scope := range []struct {
		name    string
		buckets *limit.Keyed[string]
		key     string
	}{
		{"this webhook", r.webhooks, h.ID.String()},
		{"the webhooks of this webhook's creator", r.creators, fmt.Sprintf("%d/%x", h.Community, h.Person)},
		{"this community's webhooks", r.communities, strconv.FormatInt(h.Community, 10)},
	} {
		if wait, ok := scope.buckets.Allow(scope.key, 1+size/bytesPerRequest, now); !ok {
			return fault.New(fault.RateLimited, "too many requests to "+scope.name).After(max(wait, time.Second))
		}
	}
	return nil
}
