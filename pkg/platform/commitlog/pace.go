package commitlog

import "time"

const (
	// maxPollStretch is the highest number of intervals between two polls.
	maxPollStretch = 4
	// slowPoll is the duration from which a poll suggests that Postgres is overloaded. It normally takes about 2 ms.
	slowPoll = 50 * time.Millisecond
	// minSlowPolls is how many polls in a row must be slow, so that a new connection or a failover has no effect.
	minSlowPolls = 2
)

// pollPace decides how often a replica polls. During an overload, fewer polls leave more CPU time for
// clients' requests. That delays only the work that NATS does not announce, such as audit entries and purges.
// The zero value is ready to use.
type pollPace struct {
	slowPolls int // since the last fast one
}

// observe records how long a poll took.
func (p *pollPace) observe(d time.Duration) {
	if d < slowPoll {
		p.slowPolls = 0
	} else {
		p.slowPolls++
	}
}

// stretch returns the number of intervals until the next poll, for a consumer with the given number of replicas.
func (p *pollPace) stretch(replicas int) int {
	if p.slowPolls >= minSlowPolls {
		return maxPollStretch
	}
	return min(replicas, maxPollStretch)
}
