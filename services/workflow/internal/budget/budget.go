// Package budget charges the events of workflows and incoming webhooks to the person who set them up,
// and to the community's event-rate quota.
package budget

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/quota"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
	"github.com/apiary-relay/apiary/pkg/platform/limit/usage"
)

// A person's events per second on one replica. The values are those that a gateway allows a person by
// default.
const (
	personRate  = 400
	personBurst = 4000
	// bytesPerEvent is the size that counts as one more event toward a person's rate.
	bytesPerEvent = 4 << 10
)

// QuotaOwner returns the quota owner for a person's key as the database holds it, which is empty if it is unknown.
func QuotaOwner(community tenant.ID, person []byte) limit.QuotaOwner {
	p := limit.QuotaOwner{Community: community}
	copy(p.Person[:], person)
	return p
}

// Account is what an event is charged to.
type Account struct {
	limit.QuotaOwner
	// Quotas holds the community's overrides, by name.
	Quotas map[string]int64
}

// Budget is safe for concurrent use.
type Budget struct {
	people      *limit.Shares
	communities *usage.Tracker
}

// New returns a Budget. Until Run is called, it does not see the usage of other processes. meter
// may be nil.
func New(meter metric.Meter) *Budget {
	return &Budget{
		people: limit.NewShares(meter, "workflow.event-rate",
			limit.Rated(limit.Rate{Per: limit.PerPerson, PerSecond: personRate, Burst: personBurst})),
		communities: usage.NewFollower("workflow-"+rand.Text(), quota.EventRate),
	}
}

// Run exchanges quota usage with the gateways and the other replicas until ctx is done.
func (b *Budget) Run(ctx context.Context, gateways bus.Broadcaster, log *slog.Logger) {
	b.communities.Run(ctx, gateways, log)
}

// Charge charges one event, or returns a fault.RateLimited error that says when to retry.
func (b *Budget) Charge(a Account, now time.Time) error {
	if refusal := b.people.Charge(a.QuotaOwner, 1, now); refusal != nil {
		message := fmt.Sprintf("too many events from the workflows and webhooks of one person (maximum %d per second)",
			personRate)
		return fault.New(fault.RateLimited, message).After(max(refusal.Wait, time.Second))
	}
	b.communities.Configure(a.Community, "", a.Quotas)
	return b.communities.Charge(a.Community, quota.EventRate, now)
}

// Spend charges what was published beyond the one event of Charge: a number of further events, and the
// content of all of them in bytes. Later calls to Charge fail until the debt is repaid.
func (b *Budget) Spend(a Account, events, size int, now time.Time) {
	b.people.Spend(a.QuotaOwner, events+size/bytesPerEvent, now)
	b.communities.Spend(a.Community, quota.EventRate, events, now)
}
