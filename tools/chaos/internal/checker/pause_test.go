package checker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheck_SeparatesTheThreePauses(t *testing.T) {
	s := newTimeline(t)
	bob := s.Subscribe("bob", "lobby", false)
	first := s.period(bob, 1)
	s.event(1, "lobby", 2, 6)
	first.Event(id(1), sec(7))
	s.event(2, "lobby", 8, 8)
	second := s.period(bob, 10)
	second.Event(id(1), sec(10)) // a repeat
	second.Event(id(2), sec(11))
	longest := s.check(20).Longest
	require.Equal(t, sec(4), longest.Ack.Length)
	require.Equal(t, sec(1), longest.Delivery.Length)
	require.Equal(t, sec(3), longest.Reconnect.Length)

	s.event(3, "lobby", 12, 12)
	second.Closed("error: try again", sec(12))
	again := bob.request("gateway-1", sec(10), 0, sec(13))
	again.Event(id(3), sec(14))
	again.EOSE(sec(14))
	require.Equal(t, sec(2), s.check(20).Longest.Delivery.Length, "another REQ on the same socket is no reconnect")

	s.event(4, "lobby", 15, 15)
	again.Resumed(sec(19))
	again.Event(id(4), sec(20))
	require.Equal(t, sec(5), s.check(30).Longest.Reconnect.Length, "the SDK reconnected")

	s.event(5, "lobby", 21, -1)
	s.abandoned(id(5), sec(41))
	require.Equal(t, sec(20), s.check(50).Longest.Ack.Length)
}
