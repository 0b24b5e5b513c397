package partition

import (
	"context"
	"encoding/hex"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/apiary-relay/apiary/pkg/failpoint"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/placement"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
	"github.com/apiary-relay/apiary/services/fanout/internal/index"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// work is the live or replayed message being processed.
type work struct {
	stream  position.Stream
	message *message
	replay  *replay
	next    int              // index of the next envelope
	pending *pendingDelivery // matched but not yet dispatched
}

// isRecovered reports whether the message belongs to a lost stream and came from the journal.
func (w *work) isRecovered() bool {
	return w.replay != nil && w.message.epoch < w.replay.upto[w.stream].Epoch
}

// batch collects the recipients of one envelope at one gateway.
type batch struct {
	handles []*deliver.Handle
	subs    []*subscription
}

func (b *batch) add(s *subscription) {
	b.handles = append(b.handles, s.Handle)
	b.subs = append(b.subs, s)
}

// matchCursor returns the position of the last live envelope that went through matching. A
// subscription indexed now receives everything after it.
func (p *Partition) matchCursor() position.Cursor {
	c := p.cursor
	if w := p.work; w != nil && w.replay == nil && w.pending != nil {
		c[w.stream] = w.pending.at
	}
	return c
}

// process processes the current message until it is finished or blocked on an access check.
func (p *Partition) process(ctx context.Context) {
	for p.work != nil {
		w := p.work
		if w.pending == nil && !p.matchNext(ctx, w) {
			p.finish(w)
			break
		}
		if !p.authorize(ctx, w.pending) {
			return
		}
		p.dispatch(ctx, w)
	}
	p.prefetchAccess(ctx)
}

// finish clears the current message and, if it is live, moves the cursor past it.
func (p *Partition) finish(w *work) {
	p.work = nil
	if w.replay == nil {
		p.cursor[w.stream] = after(w.message)
	}
}

// matchNext scans to the next envelope that has recipients and stores it in w.pending. It returns
// false at the end of the message.
func (p *Partition) matchNext(ctx context.Context, w *work) bool {
	for w.next < len(w.message.envelopes) {
		envelope := w.message.envelopes[w.next]
		at := position.Position{Epoch: w.message.epoch, Sequence: w.message.sequence, Index: uint32(w.next)}
		w.next++
		p.deps.Metrics.envelopes.Add(ctx, 1)
		if p.isNew(ctx, w, envelope, at) {
			w.pending = p.match(ctx, w, envelope, at)
		}
		if w.pending != nil {
			return true
		}
		p.advanceCursor(w, at)
	}
	return false
}

// advanceCursor moves the cursor to at, unless w is a replay.
func (p *Partition) advanceCursor(w *work, at position.Position) {
	if w.replay == nil {
		p.cursor[w.stream] = at
	}
}

// isNew records the envelope for deduplication and reports whether it has a valid ID and is not a
// duplicate.
func (p *Partition) isNew(ctx context.Context, w *work, envelope *commonv1.Envelope, at position.Position) bool {
	raw := envelope.GetHeader().GetId()
	if len(raw) != len(nostr.ID{}) {
		p.reportMalformed(ctx, at, "invalid event ID")
		return false
	}
	key := position.Key{
		Community: envelope.GetHeader().GetCommunity(), ID: nostr.ID(raw), DueAt: envelope.GetHeader().GetDueAt(),
	}
	first, added := p.recent.Add(key, at)
	if added {
		return true
	}
	if w.replay != nil && !at.IsAfter(*first) {
		return true // a replay of the original, not a duplicate
	}
	p.deps.Metrics.drop(ctx, dropDuplicate, 1)
	return false
}

func (p *Partition) reportMalformed(ctx context.Context, at position.Position, cause string) {
	p.deps.Metrics.drop(ctx, dropMalformed, 1)
	p.deps.Log.LogAttrs(ctx, slog.LevelError, "skipping malformed event",
		slog.Uint64("sequence", at.Sequence), slog.Uint64("index", uint64(at.Index)), slog.String(telemetry.KeyError, cause))
}

// match finds an envelope's recipients. It returns nil if there are none.
func (p *Partition) match(
	ctx context.Context, w *work, envelope *commonv1.Envelope, at position.Position,
) *pendingDelivery {
	h := envelope.GetHeader()
	key := topicKey{h.GetCommunity(), h.GetChannel()}
	versions := access.Versions{
		Community: h.GetCommunityAclVersion(), Channel: h.GetChannelAclVersion(), Time: h.GetAuthorizedAt(),
		History: h.GetHistoryId(),
	}
	if w.replay == nil {
		p.observeVersions(p.topics[key], versions)
	}
	own := p.indexOf(w, key)
	global := (*index.Index[*subscription])(nil)
	// Standard NIP-29 clients subscribe to channel state without #h.
	isState := kind.Of(nostr.Kind(h.GetKind())).Scope == kind.State
	if isState && placement.Partition(key.community, "", p.cfg.Partitions) == p.number {
		global = p.indexOf(w, topicKey{key.community, ""})
		if key.channel == "" {
			own = nil // channel state requires channel access, even on the global topic
		}
	}
	if own == nil && global == nil {
		return nil
	}
	event, err := wire.DecodeEvent(envelope.GetRaw(), wire.Limits{})
	if err != nil {
		p.reportMalformed(ctx, at, err.Error())
		return nil
	}
	event = withChannelTag(event, key.channel)
	started := time.Now()
	audience := kind.AudienceOf(event)
	d := &pendingDelivery{envelope: envelope, at: at, span: p.startSpan(ctx, h)}
	if subs := p.findRecipients(ctx, w, own, event, h, audience, at); len(subs) > 0 {
		d.groups = append(d.groups, recipientGroup{
			topic: subs[0].topic.access, versions: versions, subs: subs, audience: audience, global: key.channel == "",
			kind: event.Kind, author: subjectOf(event, h),
		})
	}
	if subs := p.findRecipients(ctx, w, global, event, h, audience, at); len(subs) > 0 {
		d.groups = append(d.groups, channelStateGroup(key, event, versions, subs))
	}
	p.deps.Metrics.match.Record(ctx, time.Since(started).Seconds())
	if len(d.groups) == 0 {
		d.endSpan(0)
		return nil
	}
	return d
}

// subjectOf returns the user whom an event is about: its author, unless the relay signed it to
// announce that a user went offline.
func subjectOf(e *nostr.Event, h *commonv1.Header) nostr.PubKey {
	if subject := h.GetSubject(); len(subject) == len(nostr.PubKey{}) {
		return nostr.PubKey(subject)
	}
	return e.PubKey
}

// startSpan starts a span for a sampled envelope. It returns nil for others.
func (p *Partition) startSpan(ctx context.Context, h *commonv1.Header) trace.Span {
	if h.GetTraceparent() == "" {
		return nil
	}
	//nolint:spancheck // ended by endSpan
	_, span := p.deps.Tracer.Start(telemetry.WithTraceParent(ctx, h.GetTraceparent()), "fanout.match",
		trace.WithAttributes(attribute.Int64(telemetry.KeyPartition, int64(p.number)),
			attribute.String(telemetry.KeyEventID, hex.EncodeToString(h.GetId()))))
	return span //nolint:spancheck // ended by endSpan
}

// indexOf returns a topic's live index, or the replay's own index if w is a replay. It returns nil
// for a topic without subscriptions.
func (p *Partition) indexOf(w *work, key topicKey) *index.Index[*subscription] {
	if w.replay != nil {
		return w.replay.topics[key]
	}
	if t := p.topics[key]; t != nil {
		return t.index
	}
	return nil
}

// findRecipients returns the subscriptions that match e, start before it, and may be in its
// audience.
func (p *Partition) findRecipients(
	ctx context.Context, w *work, x *index.Index[*subscription], e *nostr.Event, h *commonv1.Header,
	audience kind.Audience, at position.Position,
) []*subscription {
	if x == nil {
		return nil
	}
	var found []*subscription
	if subject := h.GetSubject(); len(subject) == len(nostr.PubKey{}) {
		found = x.MatchWithSubject(e, nostr.PubKey(subject), nil)
	} else {
		found = x.Match(e, nil)
	}
	p.deps.Metrics.matched.Add(ctx, int64(len(found)))
	kept := found[:0]
	for _, s := range found {
		switch {
		case !at.IsAfter(s.from[w.stream]):
		case w.replay != nil && at.IsAfter(w.replay.upto[w.stream]):
		case !audience.IsPublic() && !audience.MayHave(s.Keys):
			p.deps.Metrics.drop(ctx, dropDenied, 1)
		default:
			kept = append(kept, s)
		}
	}
	return kept
}

// dispatch queues the authorized envelope once per gateway and advances the cursor.
func (p *Partition) dispatch(ctx context.Context, w *work) {
	d := w.pending
	w.pending = nil
	delivery := &deliver.Delivery{
		Partition: p.number, Stream: w.stream, Position: d.at, Envelope: d.envelope, Size: proto.Size(d.envelope),
		Recovered: w.isRecovered(),
	}
	p.collect(ctx, w, d)
	recipients := 0
	for _, b := range p.touched {
		recipients += len(b.subs)
		s := b.subs[0]
		if w.replay == nil && s.replay != nil {
			p.buffer(ctx, s.replay, delivery,
				batch{handles: append([]*deliver.Handle(nil), b.handles...), subs: append([]*subscription(nil), b.subs...)})
		} else {
			p.push(ctx, s.peer.link, delivery, b)
		}
		clear(b.subs)
		clear(b.handles)
		b.subs = b.subs[:0]
		b.handles = b.handles[:0]
	}
	clear(p.touched)
	p.touched = p.touched[:0]
	p.advanceCursor(w, d.at)
	if at := d.envelope.GetHeader().GetAuthorizedAt(); at > 0 && recipients > 0 && w.replay == nil {
		p.deps.Metrics.latency.Record(ctx, max(time.Since(time.UnixMicro(at)).Seconds(), 0))
	}
	d.endSpan(recipients)
}

// collect groups the allowed recipients into one batch per gateway or running replay, and lists the
// batches in p.touched.
func (p *Partition) collect(ctx context.Context, w *work, d *pendingDelivery) {
	denied := 0
	for i := range d.groups {
		rg := &d.groups[i]
		for j, s := range rg.subs {
			if s.removed {
				continue
			}
			allowed, known := rg.verdict(j)
			if failpoint.Enabled && !allowed {
				allowed = failpoint.Leaks(d.envelope.GetRaw())
			}
			if !allowed || !known {
				if rg.revoked(j) {
					p.drop(ctx, s, fault.Restricted, "community access revoked", dropDenied)
					continue
				}
				denied++
				continue
			}
			b := &s.peer.batch
			if w.replay == nil && s.replay != nil {
				b = &s.replay.batch
			}
			if len(b.subs) == 0 {
				p.touched = append(p.touched, b)
			}
			b.add(s)
		}
	}
	p.deps.Metrics.drop(ctx, dropDenied, denied)
}

// push queues a delivery on link. If the queue is full, the link sends Lost and push removes the
// recipients.
func (p *Partition) push(ctx context.Context, link *deliver.Link, d *deliver.Delivery, b *batch) {
	n, ok := link.Deliver(d, b.handles)
	if !ok {
		for _, s := range b.subs {
			if !s.removed {
				p.deps.Metrics.drop(ctx, dropQueueFull, 1)
				p.remove(s)
			}
		}
		return
	}
	if n > 0 {
		p.deps.Metrics.delivered.Add(ctx, int64(n))
		p.deps.Metrics.messages.Add(ctx, 1)
	}
}
