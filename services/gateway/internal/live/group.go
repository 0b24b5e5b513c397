package live

import (
	"context"
	"encoding/binary"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
	"github.com/apiary-relay/apiary/services/gateway/internal/metrics"
)

// Sink receives a Group's events in place of Target.Deliver, and can apply backpressure. Its
// methods must not block.
type Sink interface {
	// Offer returns the number of leading events that it accepted. The others are offered again later.
	Offer(events []*hub.Event) int
	// Ready reports whether Offer would accept an event.
	Ready() bool
}

// Group is the set of attachments of a subscription that its client can resume on another gateway.
type Group []*Attachment

// member is the additional state of an attachment in a Group.
type member struct {
	sink    Sink
	resumed bool // the first binding starts from a checkpoint

	// Guarded by Attachment.mu.
	paused  bool     // the sink refused an event, and the loop has not removed the bindings yet
	bound   *binding // most recently confirmed; nil after a pause
	boundAt time.Time
	behind  bool // no replay has finished since the checkpoint or the last pause
}

// A checkpoint is the epoch and sequence of a Group's oldest position, followed by a sequence
// offset and an index for each of its partitions. Widths are fixed because sequences count the
// messages of all communities: a variable length would reveal their traffic.
const (
	checkpointHeader = 16
	checkpointEntry  = 8
)

// AttachGroup is like Attach for each spec. A non-nil checkpoint must come from a Group with the
// same topics; the committed events after it are replayed. AttachGroup returns false if it does not
// fit.
func (lv *Live) AttachGroup(specs []Spec, sink Sink, checkpoint []byte) (Group, bool) {
	g := make(Group, len(specs))
	start := make(map[uint32]position)
	for i, spec := range specs {
		g[i] = lv.newAttachment(spec)
		g[i].member = &member{sink: sink, resumed: checkpoint != nil, behind: checkpoint != nil}
		start[g[i].partition] = position{}
	}
	if checkpoint != nil && !decodeCheckpoint(checkpoint, start) {
		return nil, false
	}
	for _, a := range g {
		a.last[events] = start[a.partition]
		lv.post(op{kind: opAttach, att: a})
	}
	return g, true
}

// Checkpoint returns a position up to which the Sink has accepted every committed event, and
// whether all replays have finished. The Group must be attached and not empty. The caller must not
// hold the Sink's locks.
func (g Group) Checkpoint() (checkpoint []byte, caughtUp bool) {
	oldest := make(map[uint32]position)
	caughtUp = true
	for _, a := range g {
		a.mu.Lock()
		b := a.member.bound
		a.mu.Unlock()
		if b == nil || !b.syncPosition() {
			caughtUp = false
		}
		a.mu.Lock()
		at := a.last[events]
		a.mu.Unlock()
		if p, ok := oldest[a.partition]; !ok || at.compare(p) < 0 {
			oldest[a.partition] = at
		}
	}
	return encodeCheckpoint(oldest), caughtUp
}

func encodeCheckpoint(positions map[uint32]position) []byte {
	base := slices.MinFunc(slices.Collect(maps.Values(positions)), position.compare)
	b := make([]byte, 0, checkpointHeader+checkpointEntry*len(positions))
	b = binary.BigEndian.AppendUint64(b, base.epoch)
	b = binary.BigEndian.AppendUint64(b, base.sequence)
	for _, partition := range slices.Sorted(maps.Keys(positions)) {
		p := positions[partition]
		if p.epoch != base.epoch || p.sequence-base.sequence > math.MaxUint32 {
			p = base // an earlier position repeats events but loses none
		}
		b = binary.BigEndian.AppendUint32(b, uint32(p.sequence-base.sequence))
		b = binary.BigEndian.AppendUint32(b, p.index)
	}
	return b
}

// decodeCheckpoint sets the position of each partition that is a key of positions.
func decodeCheckpoint(b []byte, positions map[uint32]position) bool {
	if len(b) != checkpointHeader+checkpointEntry*len(positions) {
		return false
	}
	for i, partition := range slices.Sorted(maps.Keys(positions)) {
		entry := b[checkpointHeader+checkpointEntry*i:]
		positions[partition] = position{
			epoch:    binary.BigEndian.Uint64(b),
			sequence: binary.BigEndian.Uint64(b[8:]) + uint64(binary.BigEndian.Uint32(entry)),
			index:    binary.BigEndian.Uint32(entry[4:]),
		}
	}
	return true
}

// onPause removes the bindings of an attachment whose sink is full. onTick resumes it from the last
// accepted event, so the stream serves as the buffer.
func (lv *Live) onPause(ctx context.Context, a *Attachment) {
	if !a.registered {
		return
	}
	lv.unbindAll(a)
	a.mu.Lock()
	a.member.paused = false
	a.member.bound = nil
	a.member.behind = true
	a.mu.Unlock()
	lv.markWaiting(a)
	lv.metrics.Resumed(ctx, metrics.OutcomeQueueFull, 1)
}

// replayOverdue reports whether b belongs to a Group and has been replaying for longer than
// timeout.
func (b *binding) replayOverdue(timeout time.Duration) bool {
	b.att.mu.Lock()
	defer b.att.mu.Unlock()
	m := b.att.member
	return m != nil && m.bound == b && !b.synced && time.Since(m.boundAt) > timeout
}
