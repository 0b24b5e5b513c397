package checker

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// model simulates a correct relay with random timing, one public topic and one private topic. It
// delivers an event if the reader has access both at commit and at delivery.
type model struct {
	*timeline
	random  *rand.Rand
	commits []commit
	members map[string][]memberState // for the private topic, in chronological order
}

type commit struct {
	number    int
	topic     string
	ephemeral bool
	at        time.Duration
}

type memberState struct {
	at     time.Duration
	member bool
}

const runDuration = 100 * time.Second

func newModel(t *testing.T, seed uint64) *model {
	t.Helper()
	m := &model{timeline: newTimeline(t), random: rand.New(rand.NewPCG(seed, 0)), members: map[string][]memberState{}}
	for _, topic := range []string{"public", "private"} {
		for range 100 {
			m.publish(topic)
		}
	}
	for _, reader := range []string{"churner", "other churner"} {
		at, member := time.Duration(0), true
		for at < runDuration {
			at = m.setMember(reader, at, member) + m.upTo(12*time.Second)
			member = !member
		}
	}
	m.setMember("stable", 0, true)
	return m
}

// upTo returns a random duration less than limit.
func (m *model) upTo(limit time.Duration) time.Duration {
	return time.Duration(m.random.Int64N(int64(limit)))
}

func (m *model) publish(topic string) {
	n := len(m.commits) + 1
	sent := 10*time.Second + m.upTo(runDuration-20*time.Second)
	committed := sent + m.upTo(2*time.Second)
	ephemeral := n%4 == 0
	m.publishing(id(n), topic, int64(n), ephemeral, sent)
	if m.random.IntN(10) > 0 { // sometimes the OK is lost
		m.acknowledged(id(n), committed+m.upTo(2*time.Second))
	}
	m.commits = append(m.commits, commit{n, topic, ephemeral, committed})
}

// setMember sends a membership change at the given time and returns the time of its OK.
func (m *model) setMember(reader string, at time.Duration, member bool) time.Duration {
	done := at + m.upTo(time.Second)
	acked := done + m.upTo(time.Second)
	i := m.changing(reader, "private", member, at)
	m.changed(reader, "private", i, acked)
	m.members[reader] = append(m.members[reader], memberState{done, member})
	return acked
}

func (m *model) canRead(reader, topic string, at time.Duration) bool {
	canRead := topic == "public"
	for _, change := range m.members[reader] {
		if topic == "private" && change.at <= at {
			canRead = change.member
		}
	}
	return canRead
}

// read simulates a subscriber that reconnects at random times and returns its periods.
func (m *model) read(reader, topic string) []*Period {
	s := m.Subscribe(reader, topic, topic == "private")
	var periods []*Period
	for at := 3 * time.Second; at < runDuration; {
		end := at + 2*time.Second + m.upTo(30*time.Second)
		if end > runDuration-12*time.Second {
			end = runDuration + time.Second
		}
		periods = append(periods, m.serve(s, at, end))
		at = end + m.upTo(time.Second)
	}
	return periods
}

// serve simulates one period.
func (m *model) serve(s *Subscription, at, end time.Duration) *Period {
	p := s.request("gateway-1", at, 0, at)
	snapshot := at + m.upTo(500*time.Millisecond)
	eose := snapshot + m.upTo(500*time.Millisecond)
	var live []delivery
	for _, c := range m.commits {
		switch {
		case c.topic != s.topic:
		case c.at <= snapshot:
			if !c.ephemeral && m.canRead(s.reader, s.topic, snapshot) {
				p.Event(id(c.number), eose)
			}
		default:
			arrives := max(eose, c.at) + m.upTo(3*time.Second)
			if arrives < end && m.canRead(s.reader, s.topic, c.at) && m.canRead(s.reader, s.topic, arrives) {
				live = append(live, delivery{id: id(c.number), at: arrives})
			}
		}
	}
	p.EOSE(eose)
	slices.SortFunc(live, func(a, b delivery) int { return int(a.at - b.at) })
	for _, d := range live {
		p.Event(d.id, d.at)
	}
	if end < runDuration {
		p.Ended(end)
	}
	return p
}

// A correct relay must pass, and each violation added afterward must be counted exactly once.
func TestCheck_RandomizedModel(t *testing.T) {
	for seed := range uint64(50) {
		m := newModel(t, seed)
		slices.SortFunc(m.commits, func(a, b commit) int { return cmp.Compare(a.at, b.at) })
		stable := m.read("stable", "private")
		m.read("stable", "public")
		churner := m.read("churner", "private")
		m.read("other churner", "private")
		m.read("other churner", "public")
		r := m.checkAt(runDuration)
		require.True(t, r.OK(), "seed %d: %v", seed, r.Examples)

		last := stable[len(stable)-1]
		duplicate := last.deliveries[m.random.IntN(len(last.deliveries))]
		duplicate.at = runDuration
		last.deliveries = append(last.deliveries, duplicate)
		r = m.checkAt(runDuration)
		require.Equal(t, 1, r.Duplicated, "seed %d", seed)

		lost := m.lose(stable)
		r = m.checkAt(runDuration)
		require.Equal(t, 1, r.Missed, "seed %d: event %d", seed, lost)

		if m.leak(churner[0]) {
			r.Forbidden, r.Deliveries, r.Examples = 1, r.Deliveries+1, nil
			after := m.checkAt(runDuration)
			after.Examples = nil
			require.Equal(t, r, after, "seed %d", seed)
		}
	}
}

// lose removes every delivery of one acknowledged event and returns its number.
func (m *model) lose(periods []*Period) int {
	for {
		e := m.random.IntN(len(m.events))
		if m.events[e].topic != periods[0].sub.topic || m.events[e].ephemeral || m.events[e].acked == never {
			continue
		}
		for _, p := range periods {
			p.deliveries = slices.DeleteFunc(p.deliveries, func(d delivery) bool { return d.event == e })
		}
		return e + 1
	}
}

// leak adds a delivery that was sent and received while the reader was removed. It reports whether
// it found a suitable event.
func (m *model) leak(p *Period) bool {
	changes := m.Log.members[membership{p.sub.reader, "private"}]
	for i, e := range m.events {
		for n := 1; n < len(changes); n += 2 { // the removals
			rejoin := runDuration
			if n+1 < len(changes) {
				rejoin = changes[n+1].sent
			}
			// The event may have committed after the rejoin and been delivered legitimately.
			arrived := slices.ContainsFunc(p.deliveries, func(d delivery) bool { return d.event == i })
			if e.topic == "private" && e.sent > changes[n].acked && e.sent+time.Millisecond < rejoin && !arrived {
				leaked := delivery{event: i, id: id(i + 1), at: e.sent + time.Millisecond, live: true}
				p.deliveries = append(p.deliveries, leaked)
				return true
			}
		}
	}
	return false
}
