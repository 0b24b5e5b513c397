package position

import (
	"cmp"
	"math"

	"github.com/apiary-relay/apiary/pkg/bus/subject"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
)

// Stream is one of the two streams that carry envelopes.
type Stream uint8

// Stream values are array indexes. NumStreams is the array length.
const (
	Events Stream = iota
	Ephemeral
	NumStreams
)

// Name returns the stream's name on the bus.
func (s Stream) Name() string {
	if s == Ephemeral {
		return subject.StreamEphemeral
	}
	return subject.StreamEvents
}

// Subject returns the subject of a partition on the stream.
func (s Stream) Subject(partition uint32) string {
	if s == Ephemeral {
		return subject.Ephemeral(partition)
	}
	return subject.Events(partition)
}

// Proto converts s to its protobuf form.
func (s Stream) Proto() commonv1.Stream {
	if s == Ephemeral {
		return commonv1.Stream_STREAM_EPHEMERAL
	}
	return commonv1.Stream_STREAM_EVENTS
}

// EndOfMessage is the Index of the position after a message's last envelope.
const EndOfMessage = math.MaxUint32

// Position is the point in a stream just after envelope Index of message Sequence. Epoch changes
// when the stream is recreated. The zero value precedes all other positions.
type Position struct {
	Epoch    uint64
	Sequence uint64
	Index    uint32
}

// After returns the position at the end of a message.
func After(epoch, sequence uint64) Position {
	return Position{Epoch: epoch, Sequence: sequence, Index: EndOfMessage}
}

// Compare returns -1, 0 or +1 if p is before, equal to or after q. Epochs are creation times, so
// positions in a recreated stream sort after those in the old one.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Sequence, q.Sequence), cmp.Compare(p.Index, q.Index))
}

// IsAfter reports whether p comes after q.
func (p Position) IsAfter(q Position) bool {
	// This runs for every delivery. Calling Compare would prevent inlining.
	if p.Epoch != q.Epoch {
		return p.Epoch > q.Epoch
	}
	return p.Sequence > q.Sequence || (p.Sequence == q.Sequence && p.Index > q.Index)
}

// Next returns the sequence of the first message that may hold an envelope after p.
func (p Position) Next() uint64 {
	if p.Index == EndOfMessage {
		return p.Sequence + 1
	}
	return p.Sequence
}

// Proto converts p to its protobuf form.
func (p Position) Proto() *commonv1.Position {
	return &commonv1.Position{Epoch: p.Epoch, Sequence: p.Sequence, Index: p.Index}
}

// FromProto converts m to a Position. A nil m yields the zero value.
func FromProto(m *commonv1.Position) Position {
	return Position{Epoch: m.GetEpoch(), Sequence: m.GetSequence(), Index: m.GetIndex()}
}

// Cursor is a partition's position in both streams, indexed by Stream.
type Cursor [NumStreams]Position

// Proto converts c to its protobuf form.
func (c Cursor) Proto() *commonv1.Cursor {
	return &commonv1.Cursor{Events: c[Events].Proto(), Ephemeral: c[Ephemeral].Proto()}
}

// CursorFromProto converts m to a Cursor, taking unset positions from defaults.
func CursorFromProto(m *commonv1.Cursor, defaults Cursor) Cursor {
	c := defaults
	if m.GetEvents() != nil {
		c[Events] = FromProto(m.GetEvents())
	}
	if m.GetEphemeral() != nil {
		c[Ephemeral] = FromProto(m.GetEphemeral())
	}
	return c
}
