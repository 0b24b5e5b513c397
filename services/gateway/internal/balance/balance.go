// Package balance decides when a gateway sheds connections, so that an added gateway takes its share.
//
// A gateway cannot send a client anywhere. It can only close the connection, and the load balancer may send
// the client back. So each gateway compares itself with the lightest one, and checks that its moves help:
//
//	balanced ──wide gap──▶ moving ──the gap does not shrink──▶ resting
//	   ▲  ▲                  │                                    │
//	   │  └───narrow gap─────┘                                    │
//	   └──────────────────────────a backoff, or a new gateway─────┘
//
// Time is counted in rounds, which are two seconds by default. See ADR 139.
package balance

import (
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/bus/replicas"
)

const (
	// Moving starts when a gateway leads the lightest one by startPercent of the mean, and by at least minGap
	// connections. It stops at stopPercent. The difference prevents oscillation.
	startPercent = 30
	stopPercent  = 10
	minGap       = 32
	// movePercent is the part of a gateway's connections that moves per round. Each move costs a reconnect.
	movePercent = 1
	// warmupRounds gives the load balancer time to find a new gateway.
	warmupRounds = 10
	// recentRounds outlasts the age of the other gateways' reports.
	recentRounds = 4
	// After trialRounds of moving, the gap must have shrunk by one for every movesPerGain moves. The lightest
	// gateway must also have grown, because a client that is lost shrinks the gap too.
	trialRounds  = 20
	movesPerGain = 5
	// A rest begins at minRest rounds, and doubles up to maxRest while moving does not help.
	minRest = 60
	maxRest = 1 << 15
)

// Balancer holds the state of one gateway. It is not safe for concurrent use.
type Balancer struct {
	// Move closes up to n connections that were opened before a time, and returns their number. It is required.
	Move func(n int, openedBefore time.Time) int

	ages          map[string]int // rounds since each other gateway appeared
	recent        []int          // own connections in the last recentRounds
	began         time.Time      // zero unless moving
	trial         trial
	rest, backoff int // in rounds
}

// trial measures whether moving helps.
type trial struct{ gap, lightest, rounds, moved int }

// survey summarizes the gateways that are past their warmup.
type survey struct {
	mean, lightest int
	// busy is set if a lighter gateway makes logins wait. The backends are then the limit, and reconnects
	// would add to their load.
	busy bool
}

// Round moves connections if this gateway, with own connections, has more than its share.
func (b *Balancer) Round(now time.Time, own int, others map[string]replicas.Load) {
	// While clients arrive, the current count leads every report, even if the gateways are even.
	b.recent = append(b.recent[max(len(b.recent)+1-recentRounds, 0):], own)
	own = slices.Min(b.recent)
	b.age(others)
	s := b.survey(own, others)
	gap := own - s.lightest
	switch {
	case b.rest > 0:
		b.rest--
	case own <= s.mean || gap*100 <= s.mean*stopPercent:
		b.began = time.Time{}
		b.backoff = 0
	case s.busy:
	case !b.began.IsZero():
		b.move(own, s.lightest)
	case gap >= minGap && gap*100 >= s.mean*startPercent:
		b.began = now
		b.trial = trial{gap: gap, lightest: s.lightest}
	}
}

func (b *Balancer) age(others map[string]replicas.Load) {
	ages := make(map[string]int, len(others))
	for id := range others {
		ages[id] = b.ages[id] + 1
		if ages[id] == warmupRounds { // the lightest gateway may have changed, so start over
			b.began = time.Time{}
			b.rest = 0
		}
	}
	b.ages = ages
}

func (b *Balancer) survey(own int, others map[string]replicas.Load) survey {
	s := survey{lightest: own}
	total := own
	gateways := 1
	for id, load := range others {
		if b.ages[id] < warmupRounds {
			continue
		}
		total += load.Connections
		gateways++
		s.lightest = min(s.lightest, load.Connections)
		s.busy = s.busy || load.Busy && load.Connections < own
	}
	s.mean = total / gateways
	return s
}

func (b *Balancer) move(own, lightest int) {
	gap := own - lightest
	if b.trial.rounds == trialRounds {
		if b.trial.moved == 0 || lightest <= b.trial.lightest || (b.trial.gap-gap)*movesPerGain < b.trial.moved {
			b.began = time.Time{}
			b.backoff = min(max(2*b.backoff, minRest), maxRest)
			b.rest = b.backoff
			return
		}
		b.trial = trial{gap: gap, lightest: lightest}
	}
	b.trial.rounds++
	// A client that was sent back has a newer connection, so it is not moved again.
	b.trial.moved += b.Move(1+own*movePercent/100, b.began)
}
