package live

import (
	"slices"

	"github.com/apiary-relay/apiary/pkg/failpoint"
	"github.com/apiary-relay/apiary/pkg/fault"
	fanoutv1 "github.com/apiary-relay/apiary/proto/gen/apiary/fanout/v1"
	"github.com/apiary-relay/apiary/services/gateway/internal/hub"
)

// origin identifies the source of a delivery.
type origin struct {
	partition uint32
	stream    int
	recovered bool // read from Postgres after the stream was lost
}

// run collects consecutive deliveries that have the same origin, epoch and handles. It is flushed
// at the end of every message, so batching adds no latency.
type run struct {
	origin
	handles   []uint64
	positions []position // of the events, ascending
	events    []*hub.Event
	at        position   // of the last delivery, including duplicates
	earlier   []position // the event's positions in lost epochs; if set, the batch has one event
	repeats   int64      // skipped deliveries, counted per handle
	items     int64      // deliveries
}

// takes reports whether d can join the batch. Failpoint builds do not batch because failpoints act
// on single events.
func (r *run) takes(d *fanoutv1.Delivery, from origin, at position) bool {
	return r.items > 0 && !failpoint.Enabled && r.origin == from && r.earlier == nil && at.epoch == r.at.epoch &&
		at.compare(r.at) > 0 && slices.Equal(r.handles, d.GetHandles())
}

// gather adds d to the pending batch, flushing that first if d cannot join it.
func (l *link) gather(lv *Live, d *fanoutv1.Delivery) {
	stream, ok := streamIndex(d.GetStream())
	if !ok || d.GetEnvelope() == nil {
		return // a stream that only newer versions know
	}
	at := positionOf(d.GetPosition())
	r := &l.run
	from := origin{partition: d.GetPartition(), stream: stream, recovered: d.GetRecovered()}
	repeat, earlier := lv.repeats.note(from, d.GetEnvelope().GetHeader(), at)
	if earlier != nil || !r.takes(d, from, at) {
		l.deliver(lv)
		r.origin, r.handles, r.earlier = from, d.GetHandles(), earlier
	}
	r.at = at
	r.items++
	if repeat {
		r.repeats += int64(len(r.handles))
		return
	}
	r.positions = append(r.positions, at)
	r.events = append(r.events, hub.NewEvent(d.GetEnvelope()))
}

// deliver delivers the pending batch, if any.
func (l *link) deliver(lv *Live) {
	r := l.run
	if r.items == 0 {
		return
	}
	var of *topic
	var fresh int64
	stale := r.repeats
	if len(r.events) > 0 {
		whole := hub.NewRun(r.events...)
		for _, handle := range r.handles {
			s, ok := lv.seats.Get(handle)
			if !ok || s.link != l {
				continue // already unsubscribed
			}
			if failpoint.Enabled && failpoint.Drops(r.events[0].Raw()) {
				continue
			}
			n := s.att.deliver(&r, whole)
			if n > 0 {
				of = s.att.topic
			}
			fresh += int64(n)
			stale += int64(len(r.events) - n)
			if failpoint.Enabled && n > 0 && failpoint.Duplicates(r.events[0].Raw()) {
				s.att.spec.Target.Deliver(whole)
			}
			if failpoint.Enabled && n > 0 && failpoint.Closes(r.events[0].Raw()) {
				lv.tell(op{kind: opLost, seat: s, reason: fault.NotFound})
			}
		}
	}
	if of != nil {
		of.delivered.Add(fresh) // approximate for channel state, which has two topics
	}
	var to cursor
	if !r.recovered { // recovered events can have gaps, so they are not progress
		to[r.stream] = r.at
	}
	l.advance(r.partition, to, 0)
	lv.m.Delivery(r.items, fresh, stale)
	l.run = run{positions: r.positions[:0]}
}
