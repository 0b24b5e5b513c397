package pubsub

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

// Protocol adapts the benchmark to one server's wire protocol.
type Protocol interface {
	// Login performs the protocol's handshake.
	Login(s *Socket) error
	// Subscribe subscribes to topics and waits for confirmation.
	Subscribe(s *Socket, topics []string) error
	// Message returns the frame with which s publishes message n. It must contain marker(n) and be
	// about the same size in every protocol.
	Message(s *Socket, n int, topic string) ([]byte, error)
	// CheckAck returns an error if payload rejects a published message.
	CheckAck(payload []byte) error
	// HandlePing responds if payload is an application-level ping.
	HandlePing(s *Socket, payload []byte) error
}

// marker returns the text that identifies message n, which must be less than 10⁸.
func marker(n int) string { return fmt.Sprintf("%s%08d", markerPrefix, n) }

const (
	markerPrefix = "#bench-"
	markerDigits = 8
)

// text follows the marker in every message.
const text = "the quick brown fox jumps over the lazy dog, and the dog does not mind at all"

// Nostr is the NIP-01 protocol.
type Nostr struct {
	// Auth enables NIP-42 authentication.
	Auth bool
	// Channels makes each topic a NIP-29 channel instead of a t tag. See Config.AddMembers.
	Channels bool
}

// addressing returns the kind of the messages and the name of the tag that holds their topic.
func (p Nostr) addressing() (nostr.Kind, byte) {
	if p.Channels {
		return nostr.KindChat, 'h'
	}
	return nostr.KindText, 't'
}

// Login implements Protocol.
func (p Nostr) Login(s *Socket) error {
	if !p.Auth {
		return nil
	}
	return s.Authenticate(s.secret)
}

// Subscribe implements Protocol with one REQ per topic.
func (p Nostr) Subscribe(s *Socket, topics []string) error {
	since := time.Now().Unix() - 60
	kind, tag := p.addressing()
	for _, topic := range topics {
		req := wire.AppendReq(nil, topic, nostr.Filter{
			Kinds: []nostr.Kind{kind}, Since: &since,
			Tags: []nostr.TagCondition{{Name: tag, Values: []string{topic}}},
		})
		if err := s.WriteText(req); err != nil {
			return err
		}
		reply, err := s.ReadRelayFrame()
		if err != nil {
			return err
		}
		if reply.Label != wire.LabelEOSE {
			return fmt.Errorf("subscribe: %s %s", reply.Label, reply.Message)
		}
	}
	return nil
}

// Message implements Protocol.
func (p Nostr) Message(s *Socket, n int, topic string) ([]byte, error) {
	kind, tag := p.addressing()
	event := sim.NewEvent(s.secret, kind, marker(n)+" "+text, nostr.Tag{string(tag), topic})
	return wire.AppendClientEvent(nil, event.AppendJSON(nil)), nil
}

// CheckAck implements Protocol.
func (p Nostr) CheckAck(payload []byte) error {
	if !bytes.HasPrefix(payload, []byte(`["OK"`)) {
		return nil
	}
	ok, err := wire.DecodeRelay(payload)
	if err == nil && !ok.OK {
		err = fmt.Errorf("message rejected: %s", ok.Message)
	}
	return err
}

// HandlePing implements Protocol. Nostr relays use only WebSocket pings.
func (p Nostr) HandlePing(*Socket, []byte) error { return nil }

// Centrifugo is Centrifugo's JSON client protocol. One frame may carry several replies, one per
// line.
type Centrifugo struct{}

type command struct {
	ID        int            `json:"id"`
	Connect   map[string]any `json:"connect,omitempty"`
	Subscribe map[string]any `json:"subscribe,omitempty"`
	Publish   map[string]any `json:"publish,omitempty"`
}

// call sends a command and checks that the reply contains want.
func call(s *Socket, c command, want string) error {
	line, err := json.Marshal(c)
	if err != nil {
		return err
	}
	if err := s.WriteText(line); err != nil {
		return err
	}
	reply, err := s.Next()
	if err == nil && !bytes.Contains(reply, []byte(want)) {
		err = fmt.Errorf("unexpected reply %s", reply)
	}
	return err
}

// Login implements Protocol.
func (Centrifugo) Login(s *Socket) error {
	return call(s, command{ID: 1, Connect: map[string]any{"name": "bench"}}, `"connect":`)
}

// Subscribe implements Protocol.
func (Centrifugo) Subscribe(s *Socket, topics []string) error {
	for i, topic := range topics {
		request := command{ID: 2 + i, Subscribe: map[string]any{"channel": topic}}
		if err := call(s, request, `"subscribe":`); err != nil {
			return err
		}
	}
	return nil
}

// padding is as long as a Nostr event's ID, public key and signature.
var padding = strings.Repeat("0123456789abcdef", 16)

// Message implements Protocol.
func (Centrifugo) Message(_ *Socket, n int, topic string) ([]byte, error) {
	return json.Marshal(command{ID: 1000 + n, Publish: map[string]any{
		"channel": topic,
		"data": map[string]any{
			"content": marker(n) + " " + text, "kind": 1, "created_at": time.Now().Unix(), "sig": padding,
			"tags": [][]string{{"t", topic}},
		},
	}})
}

// CheckAck implements Protocol.
func (Centrifugo) CheckAck(payload []byte) error {
	if bytes.Contains(payload, []byte(`"error":`)) {
		return fmt.Errorf("message rejected: %s", payload)
	}
	return nil
}

// HandlePing implements Protocol. Ping and pong are both an empty object.
func (Centrifugo) HandlePing(s *Socket, payload []byte) error {
	if string(payload) == "{}" {
		return s.WriteText(payload)
	}
	return nil
}
