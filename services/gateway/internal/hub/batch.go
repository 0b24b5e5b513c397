package hub

import "github.com/apiary-relay/apiary/services/gateway/internal/wsframe"

// Limits for coalescing frames into one buffer. Frames above maxCopiedFrame bytes share the event's
// body instead of being copied.
const (
	flatLimit   = 4 << 10
	pieceBytes  = 32 << 10
	pieceFrames = 64
)

// Run is a sequence of events for the same set of subscriptions. Delivering a batch to a
// subscription costs little more than delivering one event. It is not safe for concurrent use.
type Run struct {
	events []*Event
	oldest uint64
	state  bool

	lastID string
	last   []wsframe.Frame // cached result of Frames for lastID
	known  map[string]*shared
}

// shared holds the frames for one subscription ID. They are coalesced when a second recipient uses
// the same ID.
type shared struct {
	frames []wsframe.Frame
	joined bool
}

// NewRun returns a batch of the given events.
func NewRun(events ...*Event) *Run {
	r := &Run{}
	for _, ev := range events {
		r.Add(ev)
	}
	return r
}

// Add appends an event. It must not be called after Frames.
func (r *Run) Add(ev *Event) {
	r.events = append(r.events, ev)
	if xid := ev.Header.GetCommitXid(); xid != 0 && (r.oldest == 0 || xid < r.oldest) {
		r.oldest = xid
	}
	r.state = r.state || IsChannelState(ev.Header.GetKind())
}

// Events returns the events in order. The caller must not modify the slice.
func (r *Run) Events() []*Event { return r.events }

// Oldest returns the lowest commit transaction ID in the batch, or 0 if all events are ephemeral.
func (r *Run) Oldest() uint64 { return r.oldest }

// HasChannelState reports whether IsChannelState is true for any event.
func (r *Run) HasChannelState() bool { return r.state }

// Frames returns the batch's EVENT frames for subID. prefix must be Prefix(subID). The result is
// cached per ID and must not be modified.
func (r *Run) Frames(subID string, prefix []byte) []wsframe.Frame {
	if r.last != nil && subID == r.lastID {
		return r.last
	}
	s := r.known[subID]
	switch {
	case s == nil:
		if r.known == nil {
			r.known = make(map[string]*shared)
		}
		s = &shared{frames: make([]wsframe.Frame, len(r.events))}
		for i, ev := range r.events {
			s.frames[i] = ev.Fresh(prefix)
		}
		r.known[subID] = s
		return s.frames
	case !s.joined:
		s.frames, s.joined = r.join(prefix, s.frames), true
	}
	r.lastID, r.last = subID, s.frames
	return s.frames
}

// join copies consecutive small frames into shared buffers. single has one frame per event.
func (r *Run) join(prefix []byte, single []wsframe.Frame) []wsframe.Frame {
	joined := make([]wsframe.Frame, 0, 1+len(single)/8)
	for i := 0; i < len(single); {
		end, size := i, 0
		for ; end < len(single) && end-i < pieceFrames; end++ {
			n := single[end].Size()
			if n > flatLimit || size+n > pieceBytes {
				break
			}
			size += n
		}
		if end == i {
			joined = append(joined, single[i])
			i++
			continue
		}
		piece := make([]byte, 0, size)
		for _, ev := range r.events[i:end] {
			piece = wsframe.AppendText(piece, prefix, ev.body)
		}
		joined = append(joined, wsframe.Frame{Head: piece, More: end - i - 1})
		i = end
	}
	return joined
}
