package bus

import (
	"errors"
	"fmt"
	"time"
)

var (
	// ErrDisconnected means that there is no connection. The operation can be retried.
	ErrDisconnected = errors.New("not connected to NATS")
	// ErrUnacknowledged means that the request timed out. The message may have been stored.
	ErrUnacknowledged = errors.New("timed out waiting for NATS")
	// ErrTooLarge means that a message exceeds MaxPayload.
	ErrTooLarge = errors.New("message exceeds the NATS max_payload")
	// ErrRevision means that a key does not have the expected revision.
	ErrRevision = errors.New("key was modified concurrently")
	// ErrNoStream means that the stream does not exist, has lost its quorum, or no stream matches the
	// subject.
	ErrNoStream = errors.New("stream is missing or has no leader")
	// ErrStop is returned by a handler to end consumption without an error.
	ErrStop = errors.New("stop consuming")
)

// Msg is a received message. The receiver owns Data.
type Msg struct {
	Subject string
	Data    []byte
	// Epoch and Sequence are its position in the stream; both are 0 outside JetStream.
	Epoch    uint64
	Sequence uint64
	// Published is when the stream stored it.
	Published time.Time
	// Pending is the number of later messages already stored for this subject.
	Pending uint64
}

// Ack confirms that a stream stored a message.
type Ack struct {
	Stream   string
	Sequence uint64
	// Duplicate is true if the message ID was already seen within the deduplication window.
	Duplicate bool
}

// State describes a stream's contents.
type State struct {
	// Epoch is the stream's creation time in Unix nanoseconds. It changes if the stream is recreated.
	Epoch uint64
	// FirstSeq is the sequence of the oldest message; LastSeq + 1 when the stream is empty.
	FirstSeq uint64
	// LastSeq is the highest sequence assigned, or 0 if there is none.
	LastSeq uint64
	// Messages and Bytes are the current size.
	Messages uint64
	Bytes    uint64
	// Restored is true if the stream has messages older than its epoch, which happens when a NATS
	// cluster restores a backup.
	Restored bool
}

// Gap is a range of sequences that the stream may have discarded before a consumer received them.
// All subjects share one sequence, so the range may hold no message for the consumer's subject. No
// further messages from the range are delivered.
type Gap struct {
	Stream  string
	Subject string
	Epoch   uint64
	// From and To are inclusive.
	From uint64
	To   uint64
}

// Recreated reports that a stream was replaced and its sequences restarted. The old stream's
// messages after Last are lost.
type Recreated struct {
	Stream  string
	Subject string
	// OldEpoch equals NewEpoch if the server lost only the tail of the stream.
	OldEpoch uint64
	NewEpoch uint64
	// Last is the last sequence handled in the old stream. Next is the first in the new stream.
	Last uint64
	Next uint64
}

// GapError is returned for a gap if there is no OnGap callback.
type GapError struct{ Gap Gap }

// Error implements error.
func (e *GapError) Error() string {
	return fmt.Sprintf("stream %s discarded sequences %d to %d before they were consumed from %s",
		e.Gap.Stream, e.Gap.From,
		e.Gap.To, e.Gap.Subject)
}

// RecreatedError is returned for a recreated stream by Replay, and by ConsumeOrdered if there is no
// OnRecreated callback.
type RecreatedError struct{ Recreated Recreated }

// Error implements error.
func (e *RecreatedError) Error() string {
	return fmt.Sprintf("stream %s was recreated while consuming %s", e.Recreated.Stream, e.Recreated.Subject)
}
