package checker

import (
	"slices"
	"strings"
	"time"
)

// ephemeralTTL is the maximum age of the relay's ephemeral stream.
const ephemeralTTL = time.Minute

// requiredEphemeral classifies an ephemeral event that never arrived. Both results are false if the
// reader was not subscribed when it was sent or did not keep access.
func (c *check) requiredEphemeral(s *Subscription, r access, e *event) (required, excused bool) {
	if !r.throughout(e.sent, c.now) {
		return false, false
	}
	i := slices.IndexFunc(s.periods, func(p *Period) bool {
		return p.eose <= e.sent && e.sent < min(p.closed, p.ended)
	})
	if i < 0 {
		return false, false
	}
	p := s.periods[i]
	until := min(p.closed, p.ended, c.streamLoss(e))
	required = until == never || until > e.acked+ephemeralTTL || c.overtaken(p, e, until)
	return required, !required
}

// streamLoss returns the start of the first NATS restart that could have dropped e, or never.
func (c *check) streamLoss(e *event) time.Duration {
	first := never
	for _, f := range c.log.faults {
		if f.losesEphemeral() && e.sent <= f.until {
			first = min(first, f.from)
		}
	}
	return first
}

// overtaken reports whether an ephemeral event sent after e's OK arrived before until. The stream
// is ordered, so that proves e was skipped.
func (c *check) overtaken(p *Period, e *event, until time.Duration) bool {
	return slices.ContainsFunc(p.deliveries, func(d delivery) bool {
		if d.event == unknown || d.at >= until || !d.live {
			return false
		}
		later := &c.log.events[d.event]
		return later.ephemeral && later.topic == e.topic && later.sent > e.acked
	})
}

// losesEphemeral reports whether the fault stopped NATS, which keeps ephemeral events in memory.
func (f *fault) losesEphemeral() bool {
	return f.action != Other && (f.process == "nats" || strings.HasPrefix(f.process, "nats-"))
}
