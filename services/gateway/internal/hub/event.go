package hub

import (
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/services/gateway/internal/wsframe"
)

// Event is a live event whose bytes are shared by all recipients. It is immutable.
type Event struct {
	body []byte // the event's JSON and the closing bracket of the EVENT message
}

// NewEvent prepares an event's JSON for delivery. It copies raw.
func NewEvent(raw []byte) *Event { return &Event{body: Body(raw)} }

// Raw returns the event's JSON. The caller must not modify it.
func (e *Event) Raw() []byte { return e.body[:len(e.body)-1] }

// Frame returns the event's frame for the subscription with the given Prefix.
func (e *Event) Frame(prefix []byte) wsframe.Frame { return wsframe.Text(prefix, e.body) }

// Body returns the part of an EVENT frame that does not depend on the subscription: the raw event
// and the closing bracket.
func Body(raw []byte) []byte {
	return append(append(make([]byte, 0, len(raw)+1), raw...), ']')
}

// Prefix returns the part of an EVENT frame that comes before the event.
func Prefix(subID string) []byte {
	full := wire.AppendEvent(nil, subID, nil)
	return full[: len(full)-1 : len(full)-1]
}

// Stored returns the EVENT frame of a stored event. It copies raw.
func Stored(prefix, raw []byte) wsframe.Frame {
	return wsframe.Build(len(prefix)+len(raw)+1, func(dst []byte) []byte {
		dst = append(dst, prefix...)
		dst = append(dst, raw...)
		return append(dst, ']')
	})
}
