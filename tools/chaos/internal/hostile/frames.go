package hostile

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// frameLimit is the relay's default maximum frame size, in bytes.
const frameLimit = 512 << 10

func (s *socket) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(s.rng.UintN(256))
	}
	return b
}

// hex returns n random bytes, hex encoded.
func (s *socket) hex(n int) string { return hex.EncodeToString(s.bytes(n)) }

// event returns a note with a correct ID and a reused signature. It is cheap to create, but the
// relay must fully verify it to reject it.
func (s *socket) event(content string, tags nostr.Tags) nostr.Event {
	if tags == nil {
		tags = nostr.Tags{{"t", "hostile"}}
	}
	event := nostr.Event{
		PubKey: s.secret.PubKey(), Kind: nostr.KindText, Tags: tags, Content: content,
		CreatedAt: time.Now().Unix() - int64(s.rng.IntN(600)),
	}
	event.ID = event.ComputeID()
	event.Sig = s.sig
	return event
}

func eventFrame(event nostr.Event) []byte { return wire.AppendClientEvent(nil, event.AppendJSON(nil)) }

// truncated returns a random prefix of an EVENT frame.
func (s *socket) truncated() []byte {
	frame := eventFrame(s.event(s.hex(100), nil))
	return frame[:s.rng.IntN(len(frame))]
}

// sized returns an EVENT frame of exactly n bytes.
func (s *socket) sized(n int) []byte {
	event := s.event("", nil)
	frame := eventFrame(event)
	event.Content = strings.Repeat("x", max(n-len(frame), 0))
	return eventFrame(event)
}

// nested returns a REQ with deeply nested, unterminated arrays or objects.
func (s *socket) nested(levels int) []byte {
	opening := []string{"[", `{"a":`}[s.rng.IntN(2)]
	return []byte(`["REQ","nested",` + strings.Repeat(opening, levels))
}

// escaped returns an EVENT frame whose content is n JSON escapes, usually followed by an invalid
// one.
func (s *socket) escaped(n int) []byte {
	escape := []string{`\ud83d\ude00`, `\u0000`, `\/`, `\\`, `\u00e9`}[s.rng.IntN(5)]
	end := []string{"", `\ud83d`, `\ude00`, `\u12`, `\x`}[s.rng.IntN(5)]
	frame := string(eventFrame(s.event("@", nil)))
	return []byte(strings.Replace(frame, "@", strings.Repeat(escape, n)+end, 1))
}

// garbled returns a REQ whose subscription ID is n random bytes.
func (s *socket) garbled(n int) []byte {
	return append(append([]byte(`["REQ","`), s.bytes(n)...), `",{"kinds":[1]}]`...)
}

// manyFilters returns a REQ or COUNT with n filters.
func (s *socket) manyFilters(n int) []byte {
	label := []string{"REQ", "COUNT"}[s.rng.IntN(2)]
	return []byte(fmt.Sprintf(`[%q,"many"`, label) + strings.Repeat(`,{"kinds":[1],"limit":500}`, n) + "]")
}

// longLists returns a REQ with an author list just under or over the relay's limit.
func (s *socket) longLists() []byte {
	filter := nostr.Filter{}
	for range 4990 + s.rng.IntN(20) {
		filter.Authors = append(filter.Authors, nostr.PubKey(s.bytes(32)))
	}
	tag := nostr.TagCondition{Name: 'e'}
	for range 2000 {
		tag.Values = append(tag.Values, s.hex(8))
	}
	return wire.AppendReq(nil, s.hex(2), filter, nostr.Filter{Tags: []nostr.TagCondition{tag}})
}

// typicalFilter returns a random valid filter.
func (s *socket) typicalFilter() nostr.Filter {
	limit := s.rng.IntN(500)
	switch s.rng.IntN(4) {
	case 0:
		return nostr.Filter{Kinds: []nostr.Kind{nostr.KindText}, Limit: &limit}
	case 1:
		return nostr.Filter{Authors: []nostr.PubKey{nostr.PubKey(s.bytes(32)), s.secret.PubKey()}}
	case 2:
		tag := nostr.TagCondition{Name: 't', Values: []string{"hostile", s.hex(4)}}
		return nostr.Filter{Tags: []nostr.TagCondition{tag}, Limit: &limit}
	default:
		return nostr.Filter{Search: s.hex(3), Limit: &limit}
	}
}

// forged returns an EVENT frame with an invalid signature.
func (s *socket) forged() []byte { return eventFrame(s.event(s.hex(20), nil)) }

// wrongID returns an EVENT frame with a random event ID.
func (s *socket) wrongID() []byte {
	event := s.event(s.hex(20), nil)
	event.ID = nostr.ID(s.bytes(32))
	return eventFrame(event)
}

// manyTags returns a correctly signed EVENT frame with 4,000 tags.
func (s *socket) manyTags() []byte {
	var tags nostr.Tags
	for range 4000 {
		tags = append(tags, nostr.Tag{string(rune('a' + s.rng.IntN(26))), s.hex(20), s.hex(4)})
	}
	event := s.event("", tags)
	_ = event.Sign(s.secret) // if signing fails, the event is just another forgery
	return eventFrame(event)
}
