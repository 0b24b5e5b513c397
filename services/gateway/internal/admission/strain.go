package admission

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
)

const (
	// window is the period over which the delay is measured.
	window = time.Second
	// targetDelay is the delay above which a level rises. An idle backend answers in about a tenth of it.
	targetDelay = 100 * time.Millisecond
	// quorum is the smallest number of people, or of communities, whose delays can raise a level.
	quorum = 3
	// maxCalls limits how many of one person's calls count in a window.
	maxCalls = 8

	// maxLevel is the level at which every kind of Work is shed.
	maxLevel = float64(logins + 1)
	// maxRise is the most that a level rises in one window.
	maxRise = 2
	// fall is how much a level falls in a window without delay. All work returns within 20 seconds.
	fall = 0.2

	// startTime is how long an app may take to start. Only its presence polls can be shed meanwhile.
	startTime = 30 * time.Second
	// absence is the time without a read after which a user without a socket on this gateway starts again.
	absence = 15 * time.Minute

	// everyCommunity is the key of the level that applies to the whole gateway.
	everyCommunity tenant.ID = 0
)

// strain turns the delay of the backends into a level for each community. At level n + f, the work below
// Work(n) is shed, and so is the fraction f of Work(n). Levels up to 1 shed nothing, so a single late window,
// as during a failover, has no effect.
//
// It is safe for concurrent use. Its maps have an entry only for those who were active lately.
type strain struct {
	mu       sync.Mutex
	end      time.Time // of the current window
	samples  map[User]sample
	levels   map[tenant.ID]float64 // only the positive ones
	delay    time.Duration         // the highest of the previous window
	arrivals *simplelru.LRU[User, arrival]
}

// sample holds one person's calls in the current window.
type sample struct {
	// fastest leaves out what the person's own large requests and queues have added.
	fastest time.Duration
	calls   int
}

// arrival holds the times at which a user last started, and was last seen.
type arrival struct{ started, seen time.Time }

func newStrain() (*strain, error) {
	arrivals, err := simplelru.NewLRU[User, arrival](maxPasses, nil)
	return &strain{samples: map[User]sample{}, levels: map[tenant.ID]float64{}, arrivals: arrivals}, err
}

func (s *strain) observe(person User, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roll()
	old, ok := s.samples[person]
	if ok {
		delay = min(delay, old.fastest)
	}
	s.samples[person] = sample{fastest: delay, calls: min(old.calls+1, maxCalls)}
}

// level returns the level that applies to a community.
func (s *strain) level(community tenant.ID) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roll()
	return max(s.levels[community], s.levels[everyCommunity])
}

// sheds decides about one piece of work in a community.
func (s *strain) sheds(community tenant.ID, w Work) bool {
	return rand.Float64() < s.level(community)-float64(w) //nolint:gosec // not a secret
}

// highest returns the highest delay and the highest level of any community.
func (s *strain) highest() (delay time.Duration, level float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roll()
	for _, l := range s.levels {
		level = max(level, l)
	}
	return s.delay, level
}

// noteLogin records that u's app starts now.
func (s *strain) noteLogin(u User) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.arrivals.Add(u, arrival{started: now, seen: now})
}

// noteRead records a read of a user without a socket on this gateway. It may precede the login.
func (s *strain) noteRead(u User) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, _ := s.arrivals.Peek(u)
	now := time.Now()
	if now.Sub(a.seen) >= absence {
		a.started = now
	}
	a.seen = now
	s.arrivals.Add(u, a)
}

// isSettled reports whether u's app has started a while ago. connected says whether u has a socket here.
func (s *strain) isSettled(u User, connected bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, _ := s.arrivals.Peek(u)
	return time.Since(a.started) >= startTime && (connected || time.Since(a.seen) < absence)
}

// roll ends the window if it is over. It requires s.mu.
func (s *strain) roll() {
	now := time.Now()
	if now.Before(s.end) {
		return
	}
	s.delay = 0
	late := map[tenant.ID]time.Duration{}
	for id, t := range s.tallies() {
		s.delay = max(s.delay, t.delay())
		// If starting apps cause the delay, the line already limits them, and connected people come first.
		if t.delay() > targetDelay && t.calls >= t.startCalls {
			late[id] = t.delay()
		}
	}
	for id := range s.levels {
		if late[id] == 0 {
			s.levels[id] -= fall
		}
	}
	for id, delay := range late {
		rise := min(float64(delay)/float64(2*targetDelay), maxRise, s.levels[id]+1)
		s.levels[id] = min(s.levels[id]+rise, maxLevel)
	}
	if idle := now.Sub(s.end) / window; idle > 0 {
		s.delay = 0
		for id := range s.levels {
			s.levels[id] -= fall * float64(idle)
		}
	}
	maps.DeleteFunc(s.levels, func(_ tenant.ID, level float64) bool { return level <= 0 })
	clear(s.samples)
	s.end = now.Add(window)
}

// tallies groups the samples by community. In the tally of everyCommunity, each community has one delay.
func (s *strain) tallies() map[tenant.ID]tally {
	tallies := map[tenant.ID]tally{}
	for person, sample := range s.samples {
		t := tallies[person.Community]
		if a, _ := s.arrivals.Peek(person); s.end.Sub(a.started) < startTime {
			t.startCalls += sample.calls
		} else {
			t.calls += sample.calls
			t.delays = append(t.delays, sample.fastest)
		}
		tallies[person.Community] = t
	}
	var all tally
	for _, t := range tallies {
		all.calls += t.calls
		all.startCalls += t.startCalls
		slices.Sort(t.delays)
		if len(t.delays) > 0 {
			all.delays = append(all.delays, t.delays[(len(t.delays)-1)/2])
		}
	}
	slices.Sort(all.delays)
	tallies[everyCommunity] = all
	return tallies
}

// tally sums up the samples of one window.
type tally struct {
	delays []time.Duration // ascending; without the people whose apps are starting
	// startCalls counts the calls of those people, and calls all others.
	calls, startCalls int
}

// delay returns the longest delay that a majority has had, if that is a quorum, and otherwise 0.
func (t tally) delay() time.Duration {
	needed := max(len(t.delays)/2+1, quorum)
	if len(t.delays) < needed {
		return 0
	}
	return t.delays[len(t.delays)-needed]
}
