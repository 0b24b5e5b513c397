package live

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
)

// Target is a subscription's side of an attachment. No method may block.
type Target interface {
	// Attached says that everything committed from now on will be delivered. Called once.
	Attached()
	// Deliver takes events; calls for one attachment do not overlap.
	Deliver(run *hub.Run)
	// Lost says that the attachment has ended: fault.Invalid when the node refused it, fault.Blocked
	// when no key may read the channel any more, otherwise because it could not be kept complete.
	// Nothing is delivered afterwards.
	Lost(reason fault.Reason)
}

// Spec is what to attach: the filters of one subscription that concern one topic.
type Spec struct {
	// Community and Channel are the topic; an empty channel is the global one.
	Community int64
	Channel   string
	// Filters are OR-ed; not changed any more.
	Filters []*commonv1.Filter
	// Principal is who receives; not changed any more.
	Principal *commonv1.Principal
	// Target takes what comes.
	Target Target
}

// Attachment is a Spec on its way through the cluster.
type Attachment struct {
	spec      Spec // without its Filters if they are packed
	packed    []byte
	partition uint32
	// Set by the loop before there is a seat, and not changed any more.
	topic  *topic
	number uint64 // tells where it goes when the topic is spread

	// Guarded by mu.
	mu   sync.Mutex
	last cursor     // everything up to here has been delivered or is not for us
	ends []position // how far it has had everything of the last incarnations of the stream that were lost
	gone bool       // detached: nothing is delivered any more

	// Owned by the loop.
	known    bool      // in the loop's books
	served   bool      // the Target was told Attached
	cur      *seat     // serves, or is asked to
	next     *seat     // will take over from cur
	trouble  time.Time // since when it is not attached; zero while it is
	holdOff  time.Time // not to be placed before
	avoid    *link     // not to be placed there until holdOff
	attempts int       // refusals for overload in a row
}

// packBytes is up to how many bytes of filters are packed. Larger ones consist of their values,
// which the topics of a subscription share.
const packBytes = 256

// pack replaces small filters by their encoding, a tenth of what they take as messages: they are
// kept for as long as the subscription lives, and needed only when it is placed.
func (a *Attachment) pack() {
	filters := &fanoutv1.Subscribe{Filters: a.spec.Filters}
	if proto.Size(filters) > packBytes {
		return
	}
	if packed, err := proto.Marshal(filters); err == nil {
		a.spec.Filters, a.packed = nil, packed
	}
}

// command returns what asks a node for the attachment, but for handle and position.
func (a *Attachment) command() *fanoutv1.Subscribe {
	cmd := &fanoutv1.Subscribe{
		Community: a.spec.Community, Channel: a.spec.Channel, Filters: a.spec.Filters, Principal: a.spec.Principal,
	}
	_ = proto.UnmarshalOptions{Merge: true}.Unmarshal(a.packed, cmd) // what pack has encoded
	return cmd
}

// seat is an attachment's handle on one link. Which seats exist is the loop's business; the fields
// below mu's comment are guarded by the attachment's mu.
type seat struct {
	att     *Attachment
	link    *link
	handle  uint64
	resumed bool // Subscribe had resume_after

	// Guarded by att.mu.
	attached bool   // the node has answered
	answered uint64 // the link's item count at that answer
}

// deliver passes on those events of a run that have not been delivered before, and returns how many
// they are. whole is all of them.
func (a *Attachment) deliver(r *run, whole *hub.Run) (fresh int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	at := r.positions
	known := 0
	for known < len(at) && at[known].compare(a.last[r.stream]) <= 0 {
		known++
	}
	if a.gone || known == len(at) || (r.stream == events && !a.enter(r.at.epoch, r.recovered)) {
		return 0
	}
	a.last[r.stream] = at[len(at)-1]
	if slices.ContainsFunc(r.earlier, a.hasHad) {
		return 0
	}
	if known > 0 {
		whole = hub.NewRun(whole.Events()[known:]...)
	}
	a.spec.Target.Deliver(whole)
	return len(at) - known
}

// enter is called, with mu held, before the position in the committed events moves to some epoch.
// What is recovered has holes, so it notes how far the stream itself was had. It reports false for
// what a node that is being left still brings of a stream whose end is noted: the journal or the
// next stream brings that.
func (a *Attachment) enter(epoch uint64, recovered bool) bool {
	if recovered || epoch > a.last[events].epoch {
		a.noteEnd(a.last[events])
	}
	if recovered {
		a.noteEnd(position{epoch: epoch}) // if two were lost in a row, nothing was had of the second
	}
	return recovered || !a.hasHad(position{epoch: epoch})
}

// noteEnd notes an end, unless one of its epoch is noted. Called with mu held.
func (a *Attachment) noteEnd(p position) {
	if !a.hasHad(position{epoch: p.epoch}) {
		a.ends = append(a.ends[max(len(a.ends)+1-rememberedEpochs, 0):], p)
	}
}

// hasHad reports whether p is in a stream that was lost, and not after where that ended here.
// Called with mu held.
func (a *Attachment) hasHad(p position) bool {
	return slices.ContainsFunc(a.ends, func(end position) bool { return p.epoch == end.epoch && p.compare(end) <= 0 })
}

// confirm notes the node's answer to Subscribe.
func (s *seat) confirm(from cursor, items uint64) {
	a := s.att
	a.mu.Lock()
	defer a.mu.Unlock()
	s.attached, s.answered = true, items
	if !s.resumed {
		a.last.raise(from) // a new handle starts there; a resumed one is told what it missed first
	}
}

// settle takes over what the link knows about the attachment's partition, if it holds for this
// seat, so that it is resumed from there.
func (s *seat) settle() {
	done, watermark := s.link.progress(s.att.partition)
	a := s.att
	a.mu.Lock()
	defer a.mu.Unlock()
	if s.attached && (!s.resumed || watermark > s.answered) {
		if !a.enter(done[events].epoch, false) {
			done[events] = position{}
		}
		a.last.raise(done)
	}
}

// vacate notes that the node does not serve the seat any more, so that nothing more is taken over
// from the link.
func (s *seat) vacate() {
	s.att.mu.Lock()
	defer s.att.mu.Unlock()
	s.attached = false
}

func (a *Attachment) end() {
	a.mu.Lock()
	a.gone = true
	a.mu.Unlock()
}
