package git

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// slotTimeout is how long a request waits for a slot. Git does not retry rejected requests.
const slotTimeout = 30 * time.Second

// perLocalAddress is an address within one community, so that requests that wait for their community's
// slots do not block that address's requests to another.
var perLocalAddress = limit.Scope{Name: limit.PerAddress.Name, Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
	return limit.QuotaOwner{Community: p.Community, Network: p.Network}, true
}}

// newSlots returns a pool of size concurrent requests, which must be at least 8.
func newSlots(meter metric.Meter, size int64) *limit.Shares {
	return limit.NewShares(meter, "media.git-requests", limit.Capped(
		limit.Cap{Per: limit.PerPerson, Max: size / 8},
		limit.Cap{Per: perLocalAddress, Max: size * 3 / 8},
		limit.Cap{Per: limit.PerCommunity, Max: size / 2, Light: max(size/16, 1)},
		limit.Cap{Per: limit.Total, Max: size, Reserve: size / 4},
	))
}

func acquireSlot(ctx context.Context, slots *limit.Shares, quotaOwner limit.QuotaOwner) (*limit.Permit, error) {
	ctx, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	slot, err := slots.Acquire(ctx, quotaOwner, 1)
	if err != nil {
		return nil, fault.New(fault.RateLimited, "too many concurrent git operations, try again").After(5 * time.Second)
	}
	return slot, nil
}
