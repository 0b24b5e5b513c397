package incoming

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// bytesPerRequest is the body size that counts as one more request. Conversion time grows with size.
const bytesPerRequest = 32 << 10

var perWebhook = limit.Scope{Name: "webhook", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
	return limit.QuotaOwner{Via: p.Via}, true
}}

// requestRates limits the authenticated requests on one replica.
var requestRates = limit.Rated(
	limit.Rate{Per: perWebhook, PerSecond: 2, Burst: 120},
	limit.Rate{Per: limit.PerPerson, PerSecond: 5, Burst: 300},
	limit.Rate{Per: limit.PerCommunity, PerSecond: 20, Burst: 1200},
)

// scopeNouns names the scopes of requestRates in messages to senders.
var scopeNouns = map[string]string{
	perWebhook.Name:         "this webhook",
	limit.PerPerson.Name:    "the webhooks of this webhook's creator",
	limit.PerCommunity.Name: "this community's webhooks",
}

// charge counts a request with a body of size bytes, or returns a fault.RateLimited error.
func (s *Service) charge(h *hook, size int, now time.Time) error {
	quotaOwner := h.account().QuotaOwner
	quotaOwner.Via = h.ID.String()
	refusal := s.rates.Charge(quotaOwner, 1+size/bytesPerRequest, now)
	if refusal == nil {
		return nil
	}
	message := "too many requests to " + scopeNouns[refusal.Scope]
	return fault.New(fault.RateLimited, message).After(max(refusal.Wait, time.Second))
}
