package checker

import (
	"fmt"
	"slices"
	"time"
)

// Pause is a delay that a client noticed. Detail says when, and is empty if Length is 0.
type Pause struct {
	Length time.Duration
	Detail string
}

// String returns the length, rounded to milliseconds.
func (p Pause) String() string { return formatTime(p.Length) }

// Longest holds the three types of pause that the package documentation defines.
type Longest struct{ Ack, Delivery, Reconnect Pause }

// Merge keeps the longer pause of each type.
func (l *Longest) Merge(other Longest) {
	l.Ack = longer(l.Ack, other.Ack)
	l.Delivery = longer(l.Delivery, other.Delivery)
	l.Reconnect = longer(l.Reconnect, other.Reconnect)
}

// OfReaders returns the longest pause in delivery, with or without a reconnect.
func (l *Longest) OfReaders() Pause { return longer(l.Delivery, l.Reconnect) }

func longer(a, b Pause) Pause {
	if b.Length > a.Length {
		return b
	}
	return a
}

// ackPause records how long the publisher of e waited.
func (c *check) ackPause(e *event) {
	end := min(e.acked, e.abandoned)
	if !e.ephemeral && end != never && end-e.sent > c.report.Longest.Ack.Length {
		detail := fmt.Sprintf("event sent at %s waited until %s", formatTime(e.sent), formatTime(end))
		c.report.Longest.Ack = Pause{end - e.sent, detail}
	}
}

// pauses records the delivery delays of a subscription whose reader always had access.
func (c *check) pauses(s *Subscription, firstArrival map[int]time.Duration) {
	kills := c.isolatedKills()
	worst := make([]time.Duration, len(kills))
	opened := make(map[time.Duration]time.Duration) // the first EOSE of each connection, by its dial
	for _, p := range s.periods {
		if first, ok := opened[p.dialed]; !ok || p.eose < first {
			opened[p.dialed] = p.eose
		}
	}
	for _, p := range s.periods {
		for _, d := range p.deliveries {
			if first, ok := firstArrival[d.event]; !ok || first != d.at {
				continue
			}
			acked := c.log.events[d.event].acked
			if acked == never || c.log.events[d.event].ephemeral {
				continue
			}
			longest := &c.report.Longest.Delivery
			resumed := slices.ContainsFunc(p.resumes, func(at time.Duration) bool { return acked < at && at <= d.at })
			if resumed || acked < opened[p.dialed] {
				longest = &c.report.Longest.Reconnect
			}
			if d.at-acked > longest.Length {
				*longest = Pause{d.at - acked, describeDelivery(p, d, acked)}
			}
			for k, kill := range kills {
				if d.at >= kill.from && acked < kill.until {
					worst[k] = max(worst[k], d.at-max(acked, kill.from))
				}
			}
		}
	}
	c.report.Pauses = append(c.report.Pauses, worst...)
}

// describeDelivery gives enough detail to tell a delay in the relay from time spent reconnecting.
func describeDelivery(p *Period, d delivery, acked time.Duration) string {
	how := "live"
	if !d.live {
		how = "stored"
	}
	return fmt.Sprintf("%s on %s: event acknowledged at %s arrived at %s (%s, via %s, connected at %s, subscribed at %s)",
		p.sub.reader, p.sub.topic, formatTime(acked), formatTime(d.at), how, p.gateway, formatTime(p.dialed),
		formatTime(p.requested))
}
