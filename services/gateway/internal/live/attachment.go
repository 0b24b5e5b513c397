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

// Target receives an attachment's events. Its methods must not block.
type Target interface {
	// Attached is called once. Every event committed after that will be delivered.
	Attached()
	// Deliver receives events. Calls for one attachment never overlap.
	Deliver(batch *hub.Batch)
	// Lost ends the attachment. The reason is fault.Invalid if the node rejected it, or fault.Blocked
	// if the principal lost access to the channel. Any other reason means that events may have been
	// missed.
	Lost(reason fault.Reason)
}

// Spec describes a subscription to one topic. Its fields must not be modified after Attach.
type Spec struct {
	// Community and Channel identify the topic. An empty Channel selects the global topic.
	Community int64
	Channel   string
	// An event is delivered if it matches any of the Filters.
	Filters []*commonv1.Filter
	// Principal is the subscriber, for access checks.
	Principal *commonv1.Principal
	// Target receives the events.
	Target Target
}

// Attachment is a Spec that is being served.
type Attachment struct {
	spec      Spec // Filters is nil if packed is set
	packed    []byte
	partition uint32
	member    *member // nil outside a Group
	// Set once by the loop, before the first binding.
	topic *topic
	seq   uint64 // selects the node when the topic is spread

	// Guarded by mu.
	mu        sync.Mutex
	last      cursor     // all matching events up to here have been delivered
	epochEnds []position // last gap-free position in each recently lost epoch
	detached  bool

	// Owned by the loop.
	registered   bool      // present in loopState
	everAttached bool      // Target.Attached has been called
	cur          *binding  // may be unconfirmed
	next         *binding  // migration target
	waitingSince time.Time // zero while attached
	retryAt      time.Time // end of the current backoff
	avoid        *link     // excluded until retryAt
	attempts     int       // consecutive overload rejections
}

// packBytes is the maximum encoded size of packed filters. Larger filters consist mostly of values
// that a subscription's attachments share, so packing would duplicate them.
const packBytes = 256

// pack stores small filters in encoded form, which takes about a tenth of the memory. They are
// needed only to create a binding.
func (a *Attachment) pack() {
	filters := &fanoutv1.Subscribe{Filters: a.spec.Filters}
	if proto.Size(filters) > packBytes {
		return
	}
	if packed, err := proto.Marshal(filters); err == nil {
		a.spec.Filters = nil
		a.packed = packed
	}
}

// command returns the Subscribe command without its handle and resume position.
func (a *Attachment) command() *fanoutv1.Subscribe {
	cmd := &fanoutv1.Subscribe{
		Community: a.spec.Community, Channel: a.spec.Channel, Filters: a.spec.Filters, Principal: a.spec.Principal,
	}
	_ = proto.UnmarshalOptions{Merge: true}.Unmarshal(a.packed, cmd) // cannot fail: pack encoded it
	return cmd
}

// binding is an attachment's registration on one link. Only the loop creates bindings.
type binding struct {
	att     *Attachment
	link    *link
	handle  uint64
	resumed bool // Subscribe had resume_after

	// Guarded by att.mu.
	attached   bool   // the node has confirmed the binding and still serves it
	synced     bool   // syncPosition has succeeded
	unbound    bool   // the loop has removed the binding
	caughtUpAt uint64 // item number of the watermark that ended the replay, or 0
}

// activeLocked reports whether b may move its attachment's position. After one event is skipped,
// all later ones must be too.
func (b *binding) activeLocked() bool {
	return !b.unbound && (b.att.member == nil || !b.att.member.paused)
}

// deliver passes the events of r that the attachment has not yet received to its Target and returns
// their number. batch holds all of r's events. If a Sink refused some, the caller must post
// opPause.
func (b *binding) deliver(r *pendingBatch, batch *hub.Batch) (fresh, refused int) {
	a := b.att
	a.mu.Lock()
	defer a.mu.Unlock()
	at := r.positions
	known := 0
	for known < len(at) && at[known].compare(a.last[r.stream]) <= 0 {
		known++
	}
	if a.detached || !b.activeLocked() || known == len(at) ||
		(r.stream == events && !a.enterEpochLocked(r.at.epoch, r.recovered)) {
		return 0, 0
	}
	fresh = len(at) - known
	switch {
	case slices.ContainsFunc(r.earlier, a.receivedLocked):
		known = len(at)
		fresh = 0
	case a.member != nil:
		fresh = a.member.sink.Offer(batch.Events()[known:])
		refused = len(at) - known - fresh
		a.member.paused = refused > 0
		if fresh == 0 {
			return 0, refused
		}
	case known > 0:
		a.spec.Target.Deliver(hub.NewBatch(batch.Events()[known:]...))
	default:
		a.spec.Target.Deliver(batch)
	}
	a.last[r.stream] = at[known+fresh-1]
	return fresh, refused
}

// enterEpochLocked must be called before the committed position advances within or into epoch.
// Events recovered from Postgres can have gaps, so it records where gap-free delivery ended. It
// returns false for late stream events of an epoch that has ended; recovery or the next epoch
// delivers those.
func (a *Attachment) enterEpochLocked(epoch uint64, recovered bool) bool {
	if recovered || epoch > a.last[events].epoch {
		a.recordEndLocked(a.last[events])
	}
	if recovered {
		a.recordEndLocked(position{epoch: epoch}) // an epoch that was skipped entirely ends at its start
	}
	return recovered || !a.receivedLocked(position{epoch: epoch})
}

// recordEndLocked records p as the end of its epoch, unless that epoch already has one.
func (a *Attachment) recordEndLocked(p position) {
	if !a.receivedLocked(position{epoch: p.epoch}) {
		a.epochEnds = append(a.epochEnds[max(len(a.epochEnds)+1-maxLostEpochs, 0):], p)
	}
}

// receivedLocked reports whether p's epoch was lost after a had reached p.
func (a *Attachment) receivedLocked(p position) bool {
	return slices.ContainsFunc(a.epochEnds, func(end position) bool { return p.epoch == end.epoch && p.compare(end) <= 0 })
}

// confirm records the node's Attached response.
func (b *binding) confirm(from cursor) {
	a := b.att
	a.mu.Lock()
	defer a.mu.Unlock()
	b.attached = true
	if !b.resumed {
		a.last.raise(from) // a resumed binding must replay up to there first
	} else if a.member != nil && a.last[ephemeral] == (position{}) {
		a.last[ephemeral] = from[ephemeral]
	}
}

// syncPosition advances the attachment's resume position to the link's progress, if the binding is
// confirmed and has finished its replay. It reports whether that is the case.
func (b *binding) syncPosition() bool {
	done, watermark := b.link.progress(b.att.partition)
	a := b.att
	a.mu.Lock()
	defer a.mu.Unlock()
	if !b.attached || !b.activeLocked() || b.resumed && (b.caughtUpAt == 0 || watermark < b.caughtUpAt) {
		return false
	}
	if !a.enterEpochLocked(done[events].epoch, false) {
		done[events] = position{}
	}
	a.last.raise(done)
	b.synced = true
	if a.member != nil {
		a.member.behind = false
	}
	return true
}

// unconfirm marks the binding as dropped by its node, which disables syncPosition.
func (b *binding) unconfirm() {
	b.att.mu.Lock()
	defer b.att.mu.Unlock()
	b.attached = false
}

func (a *Attachment) end() {
	a.mu.Lock()
	a.detached = true
	a.mu.Unlock()
}
