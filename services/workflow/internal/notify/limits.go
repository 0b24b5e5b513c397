package notify

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/limit"
)

// Limits on a replica's concurrent calls to providers.
const (
	maxSends          = 48
	maxCommunitySends = 24
	maxNonMemberSends = 16 // per community
	maxHostSends      = 24
	maxUserSends      = 4
	maxEmailSends     = 4
)

// announcementWait is how long a push of an announcement waits for a slot.
const announcementWait = 500 * time.Millisecond

// viaSMTP is the QuotaOwner.Via of an email. A push uses its provider's host, which cannot have a space.
const viaSMTP = "smtp server"

// The scopes of a call to a provider, whose QuotaOwner.Person is the recipient.
var (
	perRecipient = limit.Scope{Name: "recipient", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{Person: p.Person}, p.Via != viaSMTP
	}}
	perNonMembers = limit.Scope{Name: "non-members", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{Community: p.Community}, p.NonMember
	}}
	perPushHost = limit.Scope{Name: "host", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{Via: p.Via}, p.Via != viaSMTP
	}}
	allEmail = limit.Scope{Name: "email", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{}, p.Via == viaSMTP
	}}
)

// sendPolicy limits the calls in progress. A job that gets no slot is snoozed, so a provider that hangs
// holds only its own share of the workers.
var sendPolicy = limit.Capped(
	limit.Cap{Per: perRecipient, Max: maxUserSends},
	limit.Cap{Per: allEmail, Max: maxEmailSends},
	limit.Cap{Per: perNonMembers, Max: maxNonMemberSends},
	limit.Cap{Per: perPushHost, Max: maxHostSends},
	limit.Cap{Per: limit.PerCommunity, Max: maxCommunitySends},
	limit.Cap{Per: limit.Total, Max: maxSends},
)

func pushQuotaOwner(job pushArgs, host string) limit.QuotaOwner {
	return limit.QuotaOwner{Community: job.Community, Person: job.User, Via: host, NonMember: job.NonMember}
}

// pushSlot returns a slot for a push, or errBusy. An announcement queues thousands of pushes at once.
// If those without a slot were all snoozed, their backoff would leave the slots idle, so they wait
// briefly instead.
func (s *Service) pushSlot(ctx context.Context, job pushArgs, host string) (*limit.Permit, error) {
	quotaOwner := pushQuotaOwner(job, host)
	slot, refusal := s.sends.TryAcquire(quotaOwner, 1)
	if refusal == nil {
		return slot, nil
	}
	if job.Reasons&direct != 0 || job.NonMember || refusal.Scope == perRecipient.Name {
		return nil, errBusy
	}
	ctx, cancel := context.WithTimeoutCause(ctx, announcementWait, errBusy)
	defer cancel()
	return s.sends.Acquire(ctx, quotaOwner, 1)
}

// Budgets, in recipients per second and replica.
const (
	authorRate     = 20
	authorBurst    = 1000
	communityRate  = 100
	communityBurst = 5000
	// bulkFactor multiplies the bursts of bulk notifications, so that one announcement reaches
	// maxRecipients without a delay.
	bulkFactor = maxRecipients / authorBurst
	// maxDebt is the delay beyond which a budget's messages notify nobody.
	maxDebt = 10 * time.Minute
)

// The limit on the jobs that one author causes for one recipient, per replica. Budgets ignore the
// number of a recipient's devices, and a job waits for up to a day for a device that stalls.
const (
	pairRate  = 0.2 // per second
	pairBurst = 2000
)

// perPair is an author and a recipient, whose key is QuotaOwner.Via.
var perPair = limit.Scope{Name: "pair", Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) { return p, true }}

// budgets paces each author's notifications, and bounds those of a community. An author's debt is the
// schedule of their jobs.
type budgets struct{ direct, bulk *limit.Shares }

// budget selects the buckets that pay for a notification.
type budget struct {
	community  tenant.ID
	quotaOwner nostr.PubKey
	// bulk notifications have their own budgets, so that @channel never delays a direct message.
	bulk bool
	// nonMember is set if the author or the recipient is not a member. Anyone can make keys in an open
	// community, and they must not use up what its members send to each other.
	nonMember bool
}

// priority returns the priority of the push jobs that b pays for.
func (b budget) priority() int {
	switch {
	case b.bulk && b.nonMember:
		return lowPriority
	case b.bulk || b.nonMember:
		return bulkPriority
	}
	return directPriority
}

func newBudgets(meter metric.Meter) *budgets {
	// Both scopes keep the buckets of non-members apart.
	author := limit.Scope{Name: limit.PerPerson.Name, Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return p, true
	}}
	community := limit.Scope{Name: limit.PerCommunity.Name, Key: func(p limit.QuotaOwner) (limit.QuotaOwner, bool) {
		return limit.QuotaOwner{Community: p.Community, NonMember: p.NonMember}, true
	}}
	policy := func(factor int) limit.Policy {
		return limit.Rated(
			limit.Rate{Per: author, PerSecond: authorRate, Burst: factor * authorBurst, MaxDebt: maxDebt},
			limit.Rate{Per: community, PerSecond: communityRate, Burst: factor * communityBurst, MaxDebt: maxDebt},
		)
	}
	return &budgets{
		direct: limit.NewShares(meter, "workflow.direct-notifications", policy(1)),
		bulk:   limit.NewShares(meter, "workflow.bulk-notifications", policy(bulkFactor)),
	}
}

func (b *budgets) of(key budget) (*limit.Shares, limit.QuotaOwner) {
	quotaOwner := limit.QuotaOwner{Community: key.community, Person: key.quotaOwner, NonMember: key.nonMember}
	if key.bulk {
		return b.bulk, quotaOwner
	}
	return b.direct, quotaOwner
}

// charge pays for finding a message's recipients, unless a budget is exhausted. A message thus
// reaches either all of them or none.
func (b *budgets) charge(key budget, now time.Time) bool {
	shares, quotaOwner := b.of(key)
	return shares.Charge(quotaOwner, 1, now) == nil
}

func (b *budgets) exhausted(key budget, now time.Time) bool {
	shares, quotaOwner := b.of(key)
	return shares.Charge(quotaOwner, 0, now) != nil
}

// spend charges for one recipient, and returns how long to delay their notification. The community's
// debt causes no delay, or one author's announcement would hold up those of others.
func (b *budgets) spend(key budget, now time.Time) time.Duration {
	shares, quotaOwner := b.of(key)
	return shares.Spend(quotaOwner, 1, now)
}
