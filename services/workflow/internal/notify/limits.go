package notify

import (
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Limits on a replica's concurrent calls to providers.
const (
	maxSends          = 48
	maxCommunitySends = 24
	maxHostSends      = 24
	maxUserSends      = 4
	maxEmailSends     = 4
)

// slots counts calls in progress. A job that gets no slot is snoozed, so a provider that hangs holds
// only its own share of the workers. The zero value is ready to use.
type slots struct {
	mu   sync.Mutex
	used map[slot]int
}

// slot is a group of calls, and the number of them that may be in progress.
type slot struct {
	key   any
	limit int
}

// acquire takes all of the given slots and one of the replica's, or none.
func (s *slots) acquire(wanted ...slot) (release func(), ok bool) {
	wanted = append(wanted, slot{limit: maxSends})
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range wanted {
		if s.used[w] >= w.limit {
			return nil, false
		}
	}
	if s.used == nil {
		s.used = map[slot]int{}
	}
	for _, w := range wanted {
		s.used[w]++
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, w := range wanted {
			s.used[w]--
			if s.used[w] == 0 {
				delete(s.used, w)
			}
		}
	}, true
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

// budgets paces each author's notifications, and bounds those of a community. Bulk ones have separate
// budgets, so that @channel never delays a direct message. Unlike limit.Keyed, it remembers debts that
// exceed a burst, because a debt is the schedule of the jobs.
type budgets struct {
	mu sync.Mutex
	// paidAt holds the time at which each budget is full again.
	paidAt *simplelru.LRU[budget, time.Time]
}

// budget belongs to a whole community if payer is zero.
type budget struct {
	community int64
	payer     nostr.PubKey
	bulk      bool
}

func newBudgets() *budgets {
	cache, _ := simplelru.NewLRU[budget, time.Time](trackedBudgets, nil) // fails only for a size below 1
	return &budgets{paidAt: cache}
}

// admit charges for finding a message's recipients, unless a budget is exhausted. A message thus
// reaches either all of them or none.
func (b *budgets) admit(key budget, now time.Time) bool {
	if own, shared := b.charge(key, 0, now); max(own, shared) > maxDebt {
		return false
	}
	b.charge(key, 1, now)
	return true
}

// spend charges for one recipient, and returns how long to delay their notification. The community's
// debt causes no delay, or one author's announcement would hold up those of others.
func (b *budgets) spend(key budget, now time.Time) time.Duration {
	own, _ := b.charge(key, 1, now)
	return own
}

// charge returns the debts of the author and of the community after n more recipients.
func (b *budgets) charge(key budget, n int, now time.Time) (own, shared time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	debt := func(key budget, rate, burst int) time.Duration {
		each := time.Second / time.Duration(rate)
		paidAt, _ := b.paidAt.Get(key)
		owed := max(paidAt.Sub(now), 0) + time.Duration(n)*each
		b.paidAt.Add(key, now.Add(owed))
		return max(owed-time.Duration(burst)*each, 0)
	}
	community := budget{community: key.community, bulk: key.bulk}
	return debt(key, authorRate, authorBurst), debt(community, communityRate, communityBurst)
}
