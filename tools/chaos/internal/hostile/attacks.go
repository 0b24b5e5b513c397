package hostile

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/internal/rawws"
)

// attack is one kind of abuse. step is called repeatedly until the connection ends.
type attack struct {
	name     string
	stage    stage
	step     func(s *socket) error
	noRead   bool          // leave the relay's responses unread
	duration time.Duration // per connection; 0 means sessionDuration
}

// slowAttacks run on long-lived connections alongside the others.
var slowAttacks = []attack{
	{name: "slow bytes", stage: upgraded, step: slowBytes, duration: slowSessionDuration},
	{name: "never reads", stage: loggedIn, step: neverReads, duration: slowSessionDuration, noRead: true},
}

var attacks = []attack{
	{name: "truncated frames", stage: loggedIn, step: func(s *socket) error { return s.text(s.truncated()) }},
	{name: "maximum-size frames", stage: loggedIn, step: func(s *socket) error {
		return s.text(s.sized(frameLimit - s.rng.IntN(3)))
	}},
	{name: "oversized frames", stage: loggedIn, step: func(s *socket) error {
		return s.text(s.sized(frameLimit + 1 + s.rng.IntN(frameLimit)))
	}},
	{name: "deep nesting", stage: loggedIn, step: func(s *socket) error {
		return s.text(s.nested(1 + s.rng.IntN(80_000)))
	}},
	{name: "escapes and surrogates", stage: loggedIn, step: func(s *socket) error {
		return s.text(s.escaped(s.rng.IntN(40_000)))
	}},
	{name: "invalid UTF-8", stage: loggedIn, step: func(s *socket) error {
		return s.text(s.garbled(s.rng.IntN(20_000)))
	}},
	{name: "binary frames", stage: loggedIn, step: func(s *socket) error {
		return s.frame(rawws.Final|rawws.Binary, s.bytes(s.rng.IntN(20_000)))
	}},
	{name: "pings and pongs", stage: loggedIn, step: controlFlood},
	{name: "fragments", stage: loggedIn, step: fragments},
	{name: "invalid framing", stage: loggedIn, step: invalidFraming},
	{name: "1,000 filters", stage: loggedIn, step: func(s *socket) error { return s.text(s.manyFilters(1000)) }},
	{name: "long filter lists", stage: loggedIn, step: func(s *socket) error { return s.text(s.longLists()) }},
	{name: "subscription churn", stage: loggedIn, step: churn},
	{name: "reused subscription ID", stage: loggedIn, step: func(s *socket) error {
		return s.text(wire.AppendReq(nil, "same", s.typicalFilter()))
	}},
	{name: "forged signatures", stage: loggedIn, step: func(s *socket) error { return s.text(s.forged()) }},
	{name: "wrong event IDs", stage: loggedIn, step: func(s *socket) error { return s.text(s.wrongID()) }},
	{name: "many tags", stage: loggedIn, step: func(s *socket) error { return s.text(s.manyTags()) }},
	{name: "COUNT flood", stage: loggedIn, step: func(s *socket) error {
		return s.text(wire.AppendCountReq(nil, s.hex(2), s.typicalFilter()))
	}},
	{name: "unread REQ flood", stage: loggedIn, noRead: true, step: func(s *socket) error {
		return s.text(wire.AppendReq(nil, s.hex(2), nostr.Filter{}))
	}},
	{name: "AUTH flood", stage: upgraded, step: func(s *socket) error { return s.ws.WriteAuth(s.secret, s.hex(32)) }},
	{name: "events before AUTH", stage: upgraded, step: func(s *socket) error { return s.text(s.forged()) }},
	{name: "HTTP bodies", stage: tcpOnly, step: httpBodies},
	{name: "HTTP headers", stage: tcpOnly, step: httpHeaders},
}

// controlFlood sends pings and unsolicited pongs.
func controlFlood(s *socket) error {
	for range 100 {
		opcode := []byte{rawws.Ping, rawws.Pong}[s.rng.IntN(2)]
		if err := s.frame(rawws.Final|opcode, s.bytes(s.rng.IntN(126))); err != nil {
			return err
		}
	}
	return nil
}

// fragments sends a message in tiny fragments interleaved with pings, and usually leaves it
// unfinished.
func fragments(s *socket) error {
	message := eventFrame(s.event(s.hex(2000), nil))
	opcode := byte(rawws.Text)
	for i := 0; i < len(message); opcode = rawws.Continuation {
		n := min(1+s.rng.IntN(3), len(message)-i)
		if i+n == len(message) && s.rng.IntN(4) == 0 {
			opcode |= rawws.Final
		}
		if err := s.frame(opcode, message[i:i+n]); err != nil {
			return err
		}
		if s.rng.IntN(8) == 0 {
			if err := s.frame(rawws.Final|rawws.Ping, nil); err != nil {
				return err
			}
		}
		i += n
	}
	// Follow up with empty, non-final continuation frames.
	for range 1000 {
		if err := s.frame(rawws.Continuation, nil); err != nil {
			return err
		}
	}
	return nil
}

// invalidFraming sends one random violation of RFC 6455.
func invalidFraming(s *socket) error {
	switch s.rng.IntN(6) {
	case 0: // continuation without a message
		return s.frame(rawws.Final|rawws.Continuation, s.bytes(1000))
	case 1: // new message inside a fragmented one
		if err := s.frame(rawws.Text, []byte(`["REQ"`)); err != nil {
			return err
		}
		return s.frame(rawws.Final|rawws.Text, []byte(`["CLOSE","x"]`))
	case 2: // reserved bits
		return s.frame(rawws.Final|0x70|rawws.Text, s.bytes(1000))
	case 3: // reserved opcode
		return s.frame(rawws.Final|7, s.bytes(1000))
	case 4: // oversized control frame
		return s.frame(rawws.Final|rawws.Ping, s.bytes(1000))
	default: // payload length of 2^63-1
		return s.raw(append([]byte{
			rawws.Final | rawws.Text, 0xff, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0,
		}, s.bytes(65536)...))
	}
}

// churn opens a subscription and, three times out of four, closes it immediately.
func churn(s *socket) error {
	id := s.hex(2)
	if err := s.text(wire.AppendReq(nil, id, s.typicalFilter(), s.typicalFilter())); err != nil {
		return err
	}
	if s.rng.IntN(4) == 0 {
		return nil
	}
	return s.text(wire.AppendClose(nil, id))
}

// httpBodies sends a POST with a missing or invalid token. The body may be oversized or incomplete.
func httpBodies(s *socket) error {
	path := []string{"/query", "/count", "/", "/nowhere"}[s.rng.IntN(4)]
	token := []string{"", s.hex(500), "e30="}[s.rng.IntN(3)]
	size := s.rng.IntN(2 << 20)
	head := "POST " + path + " HTTP/1.1\r\nHost: " + s.addr + "\r\n"
	if token != "" {
		head += "Authorization: Nostr " + token + "\r\n"
	}
	head += fmt.Sprintf("Content-Type: application/nostr+json+rpc\r\nContent-Length: %d\r\n\r\n", size)
	if err := s.raw([]byte(head)); err != nil {
		return err
	}
	return s.raw(bytes.Repeat([]byte("["), size-s.rng.IntN(2)*size/2))
}

// httpHeaders sends a request whose headers never end.
func httpHeaders(s *socket) error {
	if err := s.raw([]byte("GET / HTTP/1.1\r\nHost: " + s.addr + "\r\n")); err != nil {
		return err
	}
	for range 2000 {
		if err := s.raw([]byte("X-" + s.hex(4) + ": " + strings.Repeat("y", 500) + "\r\n")); err != nil {
			return err
		}
	}
	return nil
}

// slowBytes sends a frame byte by byte.
func slowBytes(s *socket) error {
	for _, b := range append([]byte{rawws.Final | rawws.Text, 0x80 | 126, 0x10, 0, 0, 0, 0, 0}, s.truncated()...) {
		if err := s.raw([]byte{b}); err != nil {
			return err
		}
		if !lifecycle.Sleep(s.ctx, 100*time.Millisecond) {
			return s.ctx.Err()
		}
	}
	return nil
}

// neverReads opens 100 unfiltered subscriptions and then stalls.
func neverReads(s *socket) error {
	for i := range 100 {
		if err := s.text(wire.AppendReq(nil, strconv.Itoa(i), nostr.Filter{})); err != nil {
			return err
		}
	}
	<-s.ctx.Done()
	return s.ctx.Err()
}
