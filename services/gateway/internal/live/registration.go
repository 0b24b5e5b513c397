package live

import (
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
)

// Target receives a registration's events. Calls never overlap, and must not block.
type Target interface {
	// Attached is called once, before any Deliver. Ephemeral events are delivered from then on.
	Attached()
	// Deliver receives events.
	Deliver(batch *hub.Batch)
	// Lost ends the registration. The reason is fault.Invalid if the replica rejected it, and
	// fault.Blocked or fault.Restricted if the principal lost access to a channel or the community.
	// Any other reason means that events may have been missed.
	Lost(reason fault.Reason)
}

// Spec describes a subscription. What its fields refer to must not be modified.
type Spec struct {
	// Community is the tenant.
	Community tenant.ID
	// Connection identifies the client. Its registrations share a replica.
	Connection uint64
	// An event is delivered if it matches any of the Filters.
	Filters []*commonv1.Filter
	// Principal is the subscriber, for access checks.
	Principal *commonv1.Principal
	// After is where delivery starts.
	After *commonv1.Position
	// Readable lists the channels that the principal could read at that position.
	Readable []string
	// Target receives the events.
	Target Target
}

// Registration is a Spec that is being served.
type Registration struct {
	spec       Spec
	packed     []byte // replaces spec.Filters and spec.Readable
	deferredAt time.Time
	active     atomic.Bool // Register was called
	ended      atomic.Bool // Unregister was called

	// Guarded by Live.mu.
	connection  *connection // nil unless it is registered
	link        *link       // nil while it is unbound
	handle      uint64
	serial      uint64    // unlike handle, it stays the same after a move
	liveSince   int64     // when Register was called, in Unix microseconds
	position    position  // applies unless shared is set
	shared      *progress // set while it is caught up
	attached    bool      // Target.Attached has been called
	behindSince time.Time
	retryAt     time.Time // end of the current backoff
	rejections  int       // since it was last caught up
}

// position is a commonv1.Position as a value.
type position struct{ epoch, seq int64 }

func positionOf(p *commonv1.Position) position { return position{p.GetEpoch(), p.GetSeq()} }

// progress is the position of one community's caught-up registrations on one link.
type progress struct {
	position      position
	registrations int
}

// NewRegistration returns a registration to pass to Live.Register or Live.RegisterLater.
func NewRegistration(spec Spec) *Registration {
	return &Registration{spec: spec, position: positionOf(spec.After)}
}

// pack stores the filters in encoded form, which takes about a tenth of the memory.
func (r *Registration) pack() {
	// Only invalid UTF-8 can fail, and the client's frame was checked for that.
	r.packed, _ = proto.Marshal(&fanoutv1.Subscribe{Filters: r.spec.Filters, ReadableChannels: r.spec.Readable})
	r.spec.Filters = nil
	r.spec.Readable = nil
	r.spec.After = nil
}

// Position returns a position up to which all of r's events have been passed to its Target.
func (lv *Live) Position(r *Registration) *commonv1.Position {
	lv.mu.Lock()
	defer lv.mu.Unlock()
	p := *r.current()
	return &commonv1.Position{Epoch: p.epoch, Seq: p.seq}
}

func (r *Registration) current() *position {
	if r.shared != nil {
		return &r.shared.position
	}
	return &r.position
}

// The following methods require Live.mu.

// assign binds an unbound r to the preferred replica other than avoid. If there is none, r keeps
// waiting.
func (lv *Live) assign(r *Registration, avoid *link) {
	l := lv.preferredLink(r.connection, avoid)
	if l == nil {
		return
	}
	lv.lastHandle++
	r.link = l
	r.handle = lv.lastHandle
	l.registrations[r.handle] = r
	cmd := &fanoutv1.Subscribe{
		Handle: r.handle, Community: int64(r.spec.Community), Principal: r.spec.Principal, Moved: r.attached,
		After: &commonv1.Position{Epoch: r.position.epoch, Seq: r.position.seq},
	}
	_ = proto.UnmarshalOptions{Merge: true}.Unmarshal(r.packed, cmd) // cannot fail: pack encoded it
	l.enqueue(&fanoutv1.Command{Command: &fanoutv1.Command_Subscribe{Subscribe: cmd}})
}

// unbind removes r from its link, if any, and fixes its position.
func (lv *Live) unbind(r *Registration) {
	l := r.link
	if l == nil {
		return
	}
	r.link = nil
	delete(l.registrations, r.handle)
	if p := r.shared; p != nil {
		r.position = p.position
		r.shared = nil
		p.registrations--
		if p.registrations == 0 {
			delete(l.progress, r.spec.Community)
		}
	}
	l.enqueue(&fanoutv1.Command{Command: &fanoutv1.Command_Unsubscribe{
		Unsubscribe: &fanoutv1.Unsubscribe{Handle: r.handle},
	}})
	l.endIfDrained()
}

// move binds r to the preferred replica again.
func (lv *Live) move(r *Registration) {
	lv.unbind(r)
	lv.markBehind(r)
	lv.assign(r, nil)
}

// markBehind starts r's timeout, unless it is running.
func (lv *Live) markBehind(r *Registration) {
	if _, ok := lv.behind[r]; !ok {
		lv.behind[r] = struct{}{}
		r.behindSince = time.Now()
		lv.ticker.Hurry()
	}
}

// Backoff after an overloaded replica rejects a registration.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
)

// retry handles a rejection by an overloaded replica.
func (lv *Live) retry(r *Registration) {
	refused := r.link
	lv.unbind(r)
	lv.markBehind(r)
	r.retryAt = time.Now().Add(min(minBackoff<<min(r.rejections, 10), maxBackoff))
	r.rejections++
	// Every other attempt goes to another replica at once, and the rest wait for the backoff.
	if r.rejections%2 == 1 {
		lv.assign(r, refused)
	}
}

// remove removes r. It is idempotent.
func (lv *Live) remove(r *Registration) {
	if r.connection == nil {
		return
	}
	lv.unbind(r)
	delete(lv.behind, r)
	lv.leave(r)
}

// fail removes r and notifies its Target.
func (lv *Live) fail(r *Registration, reason fault.Reason) {
	lv.remove(r)
	r.spec.Target.Lost(reason)
}
