package checker

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

// timeline builds a Log by hand. Its methods take times in seconds.
type timeline struct {
	t *testing.T
	*Log
}

func newTimeline(t *testing.T) *timeline {
	t.Helper()
	return &timeline{t, New()}
}

func sec(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func id(n int) (id nostr.ID) {
	copy(id[:], strconv.Itoa(n))
	return id
}

// event adds a stored event. If acked is before sent, the event is never acknowledged.
func (s *timeline) event(n int, topic string, sent, acked float64) {
	s.sent(n, topic, false, sent, acked)
}

// ephemeral is like event but adds an ephemeral one.
func (s *timeline) ephemeral(n int, topic string, sent, acked float64) {
	s.sent(n, topic, true, sent, acked)
}

func (s *timeline) sent(n int, topic string, ephemeral bool, sent, acked float64) {
	s.publishing(id(n), topic, 1000+int64(sent), ephemeral, sec(sent))
	if acked >= sent {
		s.acknowledged(id(n), sec(acked))
	}
}

func (s *timeline) change(reader, channel string, member bool, sent, acked float64) {
	i := s.changing(reader, channel, member, sec(sent))
	s.changed(reader, channel, i, sec(acked))
}

// period adds a REQ that connects, subscribes and receives EOSE in the same instant.
func (s *timeline) period(sub *Subscription, at float64) *Period {
	p := sub.request("gateway-1", sec(at), 0, sec(at))
	p.EOSE(sec(at))
	return p
}

func (s *timeline) addFault(action Action, process string, from, until float64) {
	s.faults = append(s.faults, &fault{action: action, process: process, from: sec(from), until: sec(until)})
}

func (s *timeline) check(now float64) Report {
	s.t.Helper()
	r := s.checkAt(sec(now))
	s.t.Log(r.Examples)
	return r
}

type violations struct{ missed, duplicated, forbidden, stray, closes int }

func (s *timeline) require(w violations, now float64) {
	s.t.Helper()
	r := s.check(now)
	got := violations{r.Missed, r.Duplicated, r.Forbidden, r.Stray, r.UnexplainedCloses}
	require.Equal(s.t, w, got)
	require.Equal(s.t, w == violations{}, r.OK())
}

func TestCheck_CleanRun(t *testing.T) {
	s := newTimeline(t)
	sub := s.Subscribe("bob", "lobby", false)
	p := s.period(sub, 1)
	for n := range 3 {
		s.event(n, "lobby", 2+float64(n), 2.5+float64(n))
		p.Event(id(n), sec(2.4+float64(n))) // delivery may precede the OK
	}
	s.event(8, "other", 2, 3)
	s.event(9, "lobby", 5, 0) // unacknowledged, so delivery is optional
	s.require(violations{}, 10)
	require.Equal(t, 4, s.check(10).Events)
	require.Equal(t, 3, s.check(10).Deliveries)
}

func TestCheck_Missed(t *testing.T) {
	s := newTimeline(t)
	sub := s.Subscribe("bob", "lobby", false)
	s.event(0, "lobby", 0.1, 0.2) // stored before the first REQ
	s.period(sub, 1)
	s.event(1, "lobby", 2, 3)
	s.require(violations{missed: 2}, 10)
	// Delivery in a later period counts.
	p := s.period(sub, 11)
	p.Event(id(0), sec(12))
	p.Event(id(1), sec(12))
	s.require(violations{}, 20)
}

func TestCheck_Duplicated(t *testing.T) {
	s := newTimeline(t)
	sub := s.Subscribe("bob", "lobby", false)
	s.event(1, "lobby", 0.1, 0.2)
	p := sub.request("gateway-1", 0, 0, sec(1))
	p.Event(id(1), sec(1.1))
	p.EOSE(sec(1.2))
	p.Event(id(1), sec(1.3)) // both stored and live
	s.event(2, "lobby", 2, 2)
	p.Event(id(2), sec(3))
	p.Event(id(2), sec(4)) // live twice
	p.Event(id(2), sec(5))
	s.require(violations{duplicated: 3}, 10)

	s.period(sub, 11).Event(id(2), sec(12))
	s.require(violations{duplicated: 3}, 20) // repeats across periods are allowed
}

func TestCheck_DuplicatedEphemeralEvent(t *testing.T) {
	s := newTimeline(t)
	p := s.period(s.Subscribe("bob", "lobby", false), 1)
	s.ephemeral(1, "lobby", 2, 3)
	p.Event(id(1), sec(3))
	p.Event(id(1), sec(4))
	s.require(violations{duplicated: 1}, 10)
}

func TestCheck_Stray(t *testing.T) {
	s := newTimeline(t)
	sub := s.Subscribe("bob", "lobby", false)
	p := s.period(sub, 1)
	s.event(1, "other", 2, 3)
	p.Event(id(1), sec(3))
	p.Event(id(7), sec(3)) // never published
	s.require(violations{stray: 2}, 10)

	s.event(2, "lobby", 11, 12)
	p.Closed("error: lagged, resubscribe", sec(12))
	p.Event(id(2), sec(13))
	s.require(violations{stray: 3, closes: 1, missed: 1}, 20)
}

// The reader's removal is sent at 5 and acknowledged at 6.
func TestCheck_Forbidden(t *testing.T) {
	for name, c := range map[string]struct {
		sent, acked float64
		live        bool
		requested   float64
		arrived     float64
		want        violations
	}{
		"sent before the removal, live":     {sent: 4, acked: 4.5, live: true, requested: 3, arrived: 7},
		"acknowledged during the removal":   {sent: 5.2, acked: 5.8, live: true, requested: 3, arrived: 7},
		"sent before the OK of the removal": {sent: 5.9, acked: 8, live: true, requested: 3, arrived: 8},
		"sent after the OK of the removal": {
			sent: 6.1, acked: 6.2, live: true, requested: 3, arrived: 6.3, want: violations{forbidden: 1},
		},
		"history requested before the removal": {sent: 3, acked: 3.5, requested: 4.9, arrived: 7},
		"history requested after the removal": {
			sent: 3, acked: 3.5, requested: 6.5, arrived: 7, want: violations{forbidden: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTimeline(t)
			s.change("bob", "secret", true, 1, 2)
			s.change("bob", "secret", false, 5, 6)
			sub := s.Subscribe("bob", "secret", true)
			s.event(1, "secret", c.sent, c.acked)
			p := sub.request("gateway-1", 0, 0, sec(c.requested))
			if c.live {
				p.EOSE(sec(c.requested))
			}
			p.Event(id(1), sec(c.arrived))
			s.require(c.want, 20)
		})
	}
}

func TestCheck_ForbidsDeliveryToNonMember(t *testing.T) {
	s := newTimeline(t)
	sub := s.Subscribe("eve", "secret", true)
	p := s.period(sub, 1)
	s.event(1, "secret", 2, 3)
	s.event(2, "secret", 2, 0)
	s.require(violations{}, 10)
	p.Event(id(1), sec(3))
	p.Event(id(2), sec(3)) // forbidden even though unacknowledged
	s.require(violations{forbidden: 2}, 10)
}

func TestCheck_AllowsEarlierEventsAfterRejoin(t *testing.T) {
	s := newTimeline(t)
	s.change("bob", "secret", true, 1, 2)
	sub := s.Subscribe("bob", "secret", true)
	p := s.period(sub, 3)
	s.change("bob", "secret", false, 5, 6)
	s.event(1, "secret", 7, 8)
	s.change("bob", "secret", true, 9, 10)
	s.require(violations{}, 11) // delivery is optional
	p.Event(id(1), sec(11))
	s.require(violations{}, 12)
}

// The reader is removed between 5 and 6, and added back between 9 and 10.
func TestCheck_RequiredDeliveriesAroundRemoval(t *testing.T) {
	for name, c := range map[string]struct {
		sent, acked float64
		history     bool // the reader resubscribes at 11
		missed      int
	}{
		"long before the removal":          {sent: 3, acked: 3.5},
		"during the removal":               {sent: 4.9, acked: 5.1},
		"while removed":                    {sent: 7, acked: 8},
		"during the rejoin":                {sent: 9.5, acked: 9.6},
		"after the rejoin":                 {sent: 10.1, acked: 10.2, missed: 1},
		"while removed, resubscribed":      {sent: 7, acked: 8, history: true, missed: 1},
		"before the removal, resubscribed": {sent: 3, acked: 3.5, history: true, missed: 1},
		"acknowledged after resubscribing": {sent: 9.5, acked: 12, history: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTimeline(t)
			s.change("bob", "secret", true, 1, 2)
			sub := s.Subscribe("bob", "secret", true)
			s.period(sub, 2.5)
			s.change("bob", "secret", false, 5, 6)
			s.change("bob", "secret", true, 9, 10)
			if c.history {
				s.period(sub, 11)
			}
			s.event(1, "secret", c.sent, c.acked)
			s.require(violations{missed: c.missed}, 20)
		})
	}
}

func TestCheck_IgnoresEventsBeforeSince(t *testing.T) {
	s := newTimeline(t)
	s.change("bob", "secret", true, 1, 2)
	sub := s.Subscribe("bob", "secret", true)
	s.event(1, "secret", 3, 3.5) // created_at is 1003
	p := sub.request("gateway-1", 0, 1004, sec(4))
	p.EOSE(sec(4.5))
	s.change("bob", "secret", false, 5, 6)
	s.require(violations{}, 20)
}

func TestCheck_ClosedSubscriptions(t *testing.T) {
	for name, c := range map[string]struct {
		message string
		at      float64
		opening bool // closed before EOSE
		closes  int
	}{
		"lagged":                 {message: "error: lagged, resubscribe", at: 4, closes: 1},
		"rejected before EOSE":   {message: "error: try again", at: 4, opening: true},
		"revoked before removal": {message: "restricted: channel access revoked", at: 4, closes: 1},
		"revoked during removal": {message: "restricted: channel access revoked", at: 5.5},
		"revoked after removal":  {message: "restricted: channel access revoked", at: 7},
		"revoked after rejoin":   {message: "restricted: channel access revoked", at: 12},
		"lagged after removal":   {message: "error: lagged, resubscribe", at: 7, closes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTimeline(t)
			s.change("bob", "secret", true, 1, 2)
			sub := s.Subscribe("bob", "secret", true)
			p := sub.request("gateway-1", 0, 0, sec(3))
			if !c.opening {
				p.EOSE(sec(3))
			}
			s.change("bob", "secret", false, 5, 6)
			s.change("bob", "secret", true, 9, 10)
			p.Closed(c.message, sec(c.at))
			s.require(violations{closes: c.closes}, 20)
		})
	}
	s := newTimeline(t)
	s.change("bob", "secret", true, 1, 2)
	s.change("bob", "secret", false, 2, 3)
	s.change("bob", "secret", true, 3, 4)
	s.period(s.Subscribe("bob", "secret", true), 5).Closed("restricted: channel access revoked", sec(6))
	s.require(violations{closes: 1}, 20) // the removal preceded the REQ
}

// The database is rewound from 5 to 6.
func TestCheck_RewindExplainsLaggedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		requested, closed float64
		closes            int
	}{
		"closed before":   {requested: 1, closed: 4, closes: 1},
		"open during":     {requested: 1, closed: 7},
		"requested after": {requested: 7, closed: 8, closes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTimeline(t)
			s.faults = append(s.faults, &fault{action: Rewind, from: sec(5), until: sec(6)})
			s.period(s.Subscribe("bob", "lobby", false), c.requested).Closed("error: lagged, resubscribe", sec(c.closed))
			s.require(violations{closes: c.closes}, 20)
		})
	}
}

// The fault hits gateway-1 from 5 to 6. It never explains a disconnect from gateway-2.
func TestCheck_Disconnects(t *testing.T) {
	for name, c := range map[string]struct {
		action     Action
		dialed, at float64
		closes     int
	}{
		"killed":                 {action: Kill, dialed: 1, at: 5.5},
		"noticed late":           {action: Kill, dialed: 1, at: 9},
		"opened during the kill": {action: Kill, dialed: 5.5, at: 5.6},
		"stopped gracefully":     {action: Leave, dialed: 1, at: 5.5},
		"closed before the kill": {action: Kill, dialed: 1, at: 4, closes: 1},
		"opened after the kill":  {action: Kill, dialed: 7, at: 8, closes: 1},
		"paused":                 {action: Other, dialed: 1, at: 5.5, closes: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTimeline(t)
			s.addFault(c.action, "gateway-1", 5, 6)
			s.Disconnected("gateway-1", sec(c.dialed), sec(c.at), "EOF")
			s.require(violations{closes: c.closes}, 20)
			s.Disconnected("gateway-2", sec(c.dialed), sec(c.at), "EOF")
			s.require(violations{closes: c.closes + 1}, 20)
		})
	}
}

func TestCheck_Pauses(t *testing.T) {
	s := newTimeline(t)
	always := s.period(s.Subscribe("bob", "lobby", false), 1)
	sometimes := s.Subscribe("eve", "secret", true)
	s.change("eve", "secret", true, 0, 1)
	other := s.period(sometimes, 1)
	s.addFault(Kill, "ingest-1", -1, -0.5)
	s.event(1, "lobby", 3, 3)
	always.Event(id(1), sec(4)) // before any fanout kill
	s.event(2, "lobby", 4.8, 4.9)
	s.addFault(Kill, "fanout-2", 5, 5)
	always.Event(id(2), sec(5.5)) // only the 0.5 s after the kill counts
	s.event(3, "lobby", 6, 6.1)
	always.Event(id(3), sec(6)) // before its OK
	s.addFault(Kill, "fanout-1", 7, 7)
	s.event(4, "lobby", 8, 8)
	always.Event(id(4), sec(10))
	s.event(5, "secret", 8, 8)
	other.Event(id(5), sec(9))
	s.addFault(Other, "fanout to nats", 12, 15)
	s.event(6, "lobby", 11.7, 11.8) // too close to the next fault
	always.Event(id(6), sec(15))
	s.addFault(Kill, "fanout-1", 16, 16) // not isolated from the previous fault
	s.event(7, "lobby", 17, 17)
	always.Event(id(7), sec(19))
	s.ephemeral(8, "lobby", 3, 3)
	always.Event(id(8), sec(19))
	s.change("eve", "secret", false, 9, 9)
	r := s.check(20)
	require.Equal(t, []time.Duration{sec(0.5), sec(2)}, r.Pauses, "only bob always had access")
	require.Equal(t, sec(3.2), r.Longest.Delivery.Length.Round(time.Millisecond))
	require.Equal(t, "bob on lobby: event acknowledged at 11.8s arrived at 15s "+
		"(live, via gateway-1, connected at 1s, subscribed at 1s)", r.Longest.Delivery.Detail)
	require.True(t, r.OK())
}

// An ephemeral event is sent at 10, acknowledged at 11, and never delivered live.
func TestCheck_ExcusesLostEphemeralEvent(t *testing.T) {
	for name, c := range map[string]struct {
		inject  func(*timeline, *Period)
		excused int
	}{
		"no fault":               {excused: 1},
		"disconnect":             {func(_ *timeline, p *Period) { p.Ended(sec(12)) }, 1},
		"disconnect before send": {func(_ *timeline, p *Period) { p.Ended(sec(9)) }, 0},
		"delivered before EOSE": {func(s *timeline, p *Period) {
			p.Ended(sec(12))
			later := p.sub.request("gateway-1", 0, 0, sec(13))
			later.Event(id(1), sec(13))
			later.EOSE(sec(14))
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTimeline(t)
			p := s.period(s.Subscribe("bob", "lobby", false), 1)
			s.ephemeral(1, "lobby", 10, 11)
			if c.inject != nil {
				c.inject(s, p)
			}
			r := s.check(100)
			require.Equal(t, []int{0, c.excused}, []int{r.Missed, r.Excused})
			require.Equal(t, name == "delivered before EOSE", r.Stray == 1)
		})
	}
}

func TestCheck_NoFaultExcusesStoredEvent(t *testing.T) {
	s := newTimeline(t)
	s.period(s.Subscribe("bob", "lobby", false), 1)
	s.event(1, "lobby", 10, 11)
	s.addFault(Kill, "nats", 10.5, 90)
	s.require(violations{missed: 1}, 100)
}

func TestCheck_EphemeralOptionalForLateOrRemovedReader(t *testing.T) {
	s := newTimeline(t)
	s.change("eve", "secret", true, 1, 2)
	secret := s.period(s.Subscribe("eve", "secret", true), 3)
	s.change("eve", "secret", false, 5, 6)
	s.ephemeral(1, "secret", 4, 4.5)
	s.ephemeral(2, "secret", 7, 7.5)
	s.ephemeral(3, "lobby", 8, 9)
	s.ephemeral(4, "lobby", 10, 0)
	s.period(s.Subscribe("bob", "lobby", false), 8.5)
	s.require(violations{}, 20)
	require.Zero(t, s.check(20).Excused)
	require.Equal(t, 3, s.check(20).Ephemeral)
	secret.Event(id(2), sec(8))
	s.require(violations{forbidden: 1}, 20)
}

func TestCheck_LimitsExamples(t *testing.T) {
	s := newTimeline(t)
	s.period(s.Subscribe("bob", "lobby", false), 1)
	for n := range 3 * maxExamples {
		s.event(n, "lobby", 2, 3)
	}
	r := s.check(10)
	require.Equal(t, 3*maxExamples, r.Missed)
	require.Len(t, r.Examples, maxExamples)
}
