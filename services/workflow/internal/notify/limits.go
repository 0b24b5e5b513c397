package notify

import (
	"time"

	"github.com/apiary-relay/apiary/pkg/limit"
	"github.com/apiary-relay/apiary/pkg/nostr"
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

// slots counts calls in progress. A job that gets no slot is snoozed, so a provider that hangs holds
// only its own share of the workers.
type slots struct {
	all, communities, nonMembers, hosts, users, email *limit.KeyedSemaphore[any]
}

func newSlots() *slots {
	return &slots{
		all:         limit.NewKeyedSemaphore[any](maxSends),
		communities: limit.NewKeyedSemaphore[any](maxCommunitySends),
		nonMembers:  limit.NewKeyedSemaphore[any](maxNonMemberSends),
		hosts:       limit.NewKeyedSemaphore[any](maxHostSends),
		users:       limit.NewKeyedSemaphore[any](maxUserSends),
		email:       limit.NewKeyedSemaphore[any](maxEmailSends),
	}
}

// slot is one unit of a key's share.
type slot struct {
	of  *limit.KeyedSemaphore[any]
	key any
}

func (s *slots) acquirePush(job pushArgs, host string, isMember bool) (release func(), ok bool) {
	wanted := []slot{{s.users, job.User}}
	if !isMember {
		wanted = append(wanted, slot{s.nonMembers, job.Community})
	}
	return acquire(append(wanted, slot{s.hosts, host}, slot{s.communities, job.Community}, slot{of: s.all}))
}

func (s *slots) acquireEmail() (release func(), ok bool) {
	return acquire([]slot{{of: s.email}, {of: s.all}})
}

// acquire takes all of the slots or none, without blocking.
func acquire(wanted []slot) (release func(), ok bool) {
	var taken []slot
	release = func() {
		for _, s := range taken {
			s.of.Release(s.key, 1)
		}
	}
	for _, s := range wanted {
		if !s.of.TryAcquire(s.key, 1) {
			release()
			return nil, false
		}
		taken = append(taken, s)
	}
	return release, true
}

// Budgets, in recipients per second and replica.
const (
	authorRate     = 20
	authorBurst    = 1000
	communityRate  = 100
	communityBurst = 5000
	trackedBudgets = 10_000
	// maxDebt is the delay beyond which a budget's messages notify nobody.
	maxDebt = 10 * time.Minute
)

// The limit on the jobs that one author causes for one recipient, per replica. Budgets ignore the
// number of a recipient's devices, and a job waits for up to a day for a device that stalls.
const (
	pairRate  = 0.2 // per second
	pairBurst = 2000
)

type pair struct {
	community   int64
	payer, user nostr.PubKey
}

// budgets paces each author's notifications, and bounds those of a community. An author's debt is the
// schedule of their jobs.
type budgets struct {
	authors, communities *limit.Keyed[budget]
}

// budget belongs to a whole community if payer is zero.
type budget struct {
	community int64
	payer     nostr.PubKey
	// bulk notifications have their own budgets, so that @channel never delays a direct message.
	bulk bool
	// nonMember is set if the author or the recipient is not a member. Anyone can make keys in an open
	// community, and they must not use up what its members send to each other.
	nonMember bool
}

func (b budget) shared() budget {
	b.payer = nostr.PubKey{}
	return b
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

func newBudgets() *budgets {
	return &budgets{
		authors:     limit.NewKeyed[budget](authorRate, authorBurst, trackedBudgets),
		communities: limit.NewKeyed[budget](communityRate, communityBurst, trackedBudgets),
	}
}

// admit charges for finding a message's recipients, unless a budget is exhausted. A message thus
// reaches either all of them or none.
func (b *budgets) admit(key budget, now time.Time) bool {
	if b.exhausted(key, now) {
		return false
	}
	b.spend(key, now)
	return true
}

func (b *budgets) exhausted(key budget, now time.Time) bool {
	return max(b.authors.Reserve(key, 0, now), b.communities.Reserve(key.shared(), 0, now)) > maxDebt
}

// spend charges for one recipient, and returns how long to delay their notification. The community's
// debt causes no delay, or one author's announcement would hold up those of others.
func (b *budgets) spend(key budget, now time.Time) time.Duration {
	b.communities.Reserve(key.shared(), 1, now)
	return b.authors.Reserve(key, 1, now)
}
