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

// pendingBatch collects consecutive deliveries that have the same origin, epoch and handles. It is
// flushed at the end of every message, so batching adds no latency.
type pendingBatch struct {
	origin
	handles    []uint64
	positions  []position // of the events, ascending
	events     []*hub.Event
	at         position   // of the last delivery, including duplicates
	earlier    []position // the event's positions in lost epochs; if set, the batch has one event
	duplicates int64      // skipped deliveries, counted per handle
	items      int64      // deliveries
}

// accepts reports whether d can join the batch. Failpoint builds do not batch because failpoints
// act on single events.
func (r *pendingBatch) accepts(d *fanoutv1.Delivery, from origin, at position) bool {
	return r.items > 0 && !failpoint.Enabled && r.origin == from && r.earlier == nil && at.epoch == r.at.epoch &&
		at.compare(r.at) > 0 && slices.Equal(r.handles, d.GetHandles())
}

// collect adds d to the pending batch, flushing that first if d cannot join it.
func (l *link) collect(lv *Live, d *fanoutv1.Delivery) {
	stream, ok := streamIndex(d.GetStream())
	if !ok || d.GetEnvelope() == nil {
		return // a stream that only newer versions know
	}
	at := positionOf(d.GetPosition())
	r := &l.pending
	from := origin{partition: d.GetPartition(), stream: stream, recovered: d.GetRecovered()}
	duplicate, earlier := lv.dedup.record(from, d.GetEnvelope().GetHeader(), at)
	if earlier != nil || !r.accepts(d, from, at) {
		l.flush(lv)
		r.origin = from
		r.handles = d.GetHandles()
		r.earlier = earlier
	}
	r.at = at
	r.items++
	if duplicate {
		r.duplicates += int64(len(r.handles))
		return
	}
	r.positions = append(r.positions, at)
	r.events = append(r.events, hub.NewEvent(d.GetEnvelope()))
}

// flush delivers the pending batch, if any.
func (l *link) flush(lv *Live) {
	r := l.pending
	if r.items == 0 {
		return
	}
	var loaded *topic
	var fresh int64
	duplicates := r.duplicates
	if len(r.events) > 0 {
		batch := hub.NewBatch(r.events...)
		for _, handle := range r.handles {
			b, ok := lv.bindings.Get(handle)
			if !ok || b.link != l {
				continue // already unsubscribed
			}
			if failpoint.Enabled && failpoint.Drops(r.events[0].Raw()) {
				continue
			}
			n, refused := b.deliver(&r, batch)
			if refused > 0 {
				lv.post(op{kind: opPause, att: b.att})
			}
			if n > 0 {
				loaded = b.att.topic
			}
			fresh += int64(n)
			duplicates += int64(len(r.events) - n - refused)
			if failpoint.Enabled && n > 0 && failpoint.Duplicates(r.events[0].Raw()) {
				b.att.spec.Target.Deliver(batch)
			}
			if failpoint.Enabled && n > 0 && failpoint.Closes(r.events[0].Raw()) {
				lv.post(op{kind: opLost, binding: b, reason: fault.NotFound})
			}
		}
	}
	if loaded != nil {
		loaded.delivered.Add(fresh) // approximate for channel state, which has two topics
	}
	var to cursor
	if !r.recovered { // recovered events can have gaps, so they are not progress
		to[r.stream] = r.at
	}
	l.advance(r.partition, to, 0)
	lv.metrics.Delivery(r.items, fresh, duplicates)
	l.pending = pendingBatch{positions: r.positions[:0]}
}
