package checker

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxExamples limits the examples in a Report, per type of violation.
const maxExamples = 5

const (
	// recoveryTime is how long a fault may affect the cluster after it ends. A fanout kill within
	// that time is not isolated.
	recoveryTime = 5 * time.Second
	// Events acknowledged within margin of the next fault may be delayed by that fault.
	margin = 500 * time.Millisecond
)

// Prefixes of the CLOSED messages for a removed reader and a lagged subscription.
const (
	revokedPrefix = "restricted:"
	laggedPrefix  = "error: lagged"
)

// Report summarizes a run. The package documentation defines its terms.
type Report struct {
	// Events counts acknowledged events, and Ephemeral is the ephemeral subset. Deliveries counts
	// EVENT frames.
	Events, Ephemeral, Deliveries int
	// Missed, Duplicated, Forbidden and Stray count violations per subscription and event.
	Missed, Duplicated, Forbidden, Stray int
	// Excused counts the ephemeral deliveries that were lost.
	Excused int
	// UnexplainedCloses counts both CLOSED frames and disconnects.
	UnexplainedCloses int
	// Restarts counts connections closed by an announced gateway restart.
	Restarts int
	// Pauses has one value per subscription and isolated fanout kill.
	Pauses []time.Duration
	// Longest holds the longest pause of each type, from any cause.
	Longest Longest
	// Examples describes the first few violations of each type.
	Examples []string
}

// OK reports whether the run had no violations.
func (r *Report) OK() bool {
	return r.Missed == 0 && r.Duplicated == 0 && r.Forbidden == 0 && r.Stray == 0 && r.UnexplainedCloses == 0
}

// Check analyzes the log so far. It may be called while the run is in progress.
func (l *Log) Check() Report { return l.checkAt(l.Now()) }

func (l *Log) checkAt(now time.Duration) Report {
	l.mu.RLock()
	defer l.mu.RUnlock()
	c := &check{log: l, now: now, counts: make(map[string]int)}
	c.report.Restarts = l.restarts
	for i := range l.events {
		c.ackPause(&l.events[i])
		if l.events[i].acked != never {
			c.report.Events++
			if l.events[i].ephemeral {
				c.report.Ephemeral++
			}
		}
	}
	for _, s := range l.subs {
		c.subscription(s)
	}
	for _, e := range l.disconnects {
		if !l.explains(e) {
			c.report.UnexplainedCloses++
			c.example("unexplained", "connection to %s opened at %s closed at %s: %s",
				e.gateway, formatTime(e.dialed), formatTime(e.at), e.reason)
		}
	}
	return c.report
}

// explains reports whether an injected fault accounts for a disconnect. The caller must hold mu.
func (l *Log) explains(e disconnect) bool {
	return slices.ContainsFunc(l.faults, func(f *fault) bool {
		return f.action != Other && f.process == e.gateway && f.from <= e.at && e.dialed <= f.until
	})
}

// check is the state of one Check call, which holds log.mu throughout.
type check struct {
	log    *Log
	now    time.Duration
	report Report
	counts map[string]int
}

func (c *check) example(violation, format string, args ...any) {
	c.counts[violation]++
	if c.counts[violation] <= maxExamples {
		c.report.Examples = append(c.report.Examples, violation+": "+fmt.Sprintf(format, args...))
	}
}

func (c *check) subscription(s *Subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := access{always: !s.private, changes: c.log.members[membership{s.reader, s.topic}]}
	firstArrival := make(map[int]time.Duration) // first arrival, by event index
	for _, p := range s.periods {
		c.period(s, p, r, firstArrival)
	}
	c.missed(s, r, firstArrival)
	if len(c.log.events) > 0 && r.throughout(c.log.events[0].sent, c.now) {
		c.pauses(s, firstArrival)
	}
}

// period checks one period's deliveries and its CLOSED frame, and updates firstArrival.
func (c *check) period(s *Subscription, p *Period, r access, firstArrival map[int]time.Duration) {
	seen := make(map[int]bool, len(p.deliveries))
	for _, d := range p.deliveries {
		c.report.Deliveries++
		if d.event == unknown || c.log.events[d.event].topic != s.topic || d.at > p.closed {
			c.report.Stray++
			c.example("stray", "%s on %s received unexpected event %s at %s", s.reader, s.topic, d.id, formatTime(d.at))
			continue
		}
		if c.log.events[d.event].ephemeral && !d.live {
			c.report.Stray++
			c.example("stray", "%s on %s received ephemeral event %s before EOSE at %s", s.reader, s.topic, d.id,
				formatTime(d.at))
			continue
		}
		if seen[d.event] {
			c.report.Duplicated++
			c.example("duplicated", "%s on %s received %s again at %s via %s", s.reader, s.topic, d.id,
				formatTime(d.at), p.gateway)
			continue
		}
		seen[d.event] = true
		if earlier, ok := firstArrival[d.event]; !ok || d.at < earlier {
			firstArrival[d.event] = d.at
		}
		from := p.requested
		if d.live {
			from = c.log.events[d.event].sent
		}
		if !r.sometime(from, d.at) {
			c.report.Forbidden++
			c.example("forbidden", "%s on %s received %s at %s (sent at %s) without access since before %s",
				s.reader, s.topic, d.id, formatTime(d.at), formatTime(c.log.events[d.event].sent), formatTime(from))
		}
	}
	if p.closed != never && p.eose != never && !c.closeExplained(p, r) {
		c.report.UnexplainedCloses++
		c.example("unexplained", "CLOSED %q for %s on %s at %s via %s",
			p.message, s.reader, s.topic, formatTime(p.closed), p.gateway)
	}
}

// closeExplained reports whether the database was rewound or the reader was removed during the
// period. The CLOSED is legitimate even if the reader has since been added back.
func (c *check) closeExplained(p *Period, r access) bool {
	if strings.HasPrefix(p.message, laggedPrefix) {
		return slices.ContainsFunc(c.log.faults, func(f *fault) bool {
			return f.action == Rewind && f.from <= p.closed && p.requested <= f.until
		})
	}
	return strings.HasPrefix(p.message, revokedPrefix) && slices.ContainsFunc(r.changes, func(ch change) bool {
		return !ch.member && ch.sent <= p.closed && p.requested <= ch.acked
	})
}

// missed counts the required deliveries that never arrived.
func (c *check) missed(s *Subscription, r access, firstArrival map[int]time.Duration) {
	for i := range c.log.events {
		e := &c.log.events[i]
		if e.topic != s.topic || e.acked == never {
			continue
		}
		if _, arrived := firstArrival[i]; arrived {
			continue
		}
		switch {
		case e.ephemeral && c.expectedEphemeral(s, r, e):
			c.report.Excused++
		case !e.ephemeral && c.required(s, r, e):
			c.report.Missed++
			c.example("missed", "%s on %s never received an event sent at %s and acknowledged at %s",
				s.reader, s.topic, formatTime(e.sent), formatTime(e.acked))
		}
	}
}

// required reports whether the subscription must receive a stored event.
func (c *check) required(s *Subscription, r access, e *event) bool {
	if r.throughout(e.sent, c.now) {
		return true
	}
	return slices.ContainsFunc(s.periods, func(p *Period) bool {
		return p.eose != never && e.acked < p.requested && e.createdAt >= p.since && r.throughout(p.requested, p.eose)
	})
}

type span struct{ from, until time.Duration }

// isolatedKills returns one span per fanout kill that occurred in an otherwise healthy cluster.
// Each span ends shortly before the next fault.
func (c *check) isolatedKills() []span {
	var spans []span
	for _, f := range c.log.faults {
		if !f.killsFanout() {
			continue
		}
		s := span{f.from, never}
		isolated := true
		for _, other := range c.log.faults {
			if other.from > f.from {
				s.until = min(s.until, other.from-margin)
			} else if !other.killsFanout() && (other.until == never || f.from < other.until+recoveryTime) {
				isolated = false
			}
		}
		if isolated {
			spans = append(spans, s)
		}
	}
	return spans
}

func (f *fault) killsFanout() bool {
	return f.action == Kill && strings.HasPrefix(f.process, "fanout-")
}

func formatTime(t time.Duration) string { return t.Round(time.Millisecond).String() }
