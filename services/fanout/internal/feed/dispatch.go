package feed

import (
	"bytes"
	"context"
	"encoding/hex"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	rules "github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/telemetry"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
	"github.com/apiary-relay/apiary/services/fanout/internal/deliver"
)

// headerBytes estimates the encoded size of a header, which saves measuring each one.
const headerBytes = 192

// event is an envelope that is being dispatched.
type event struct {
	// Event may have only the fields of the header. See decode.
	*nostr.Event
	envelope *commonv1.Envelope
	header   *commonv1.Header
	logRange *logRange // nil if the event is ephemeral
	versions access.Versions
	audience kind.Audience
	// subject is the user whom the event is about: its author, unless the relay signed it to announce
	// that a user went offline.
	subject nostr.PubKey
}

// dispatch sends an envelope of r to the subscriptions that want it. r is nil for an ephemeral
// event. If it returns false, it has sent nothing, and the event must be read from the log again.
func (f *feed) dispatch(ctx context.Context, envelope *commonv1.Envelope, r *logRange) bool {
	f.set.Metrics.envelopes.Add(1)
	h := envelope.GetHeader()
	if h.GetChannel() != "" {
		f.channelEventAt = time.Now()
	}
	own := f.topics[h.GetChannel()]
	var global *topic
	isMention := false
	switch k := nostr.Kind(h.GetKind()); {
	case h.GetChannel() == "" && kind.Of(k).Scope == kind.State:
		return true // it would bypass the channel's access rules
	case h.GetChannel() != "" && kind.AlsoGlobal(k):
		global = f.topics[""]
	case h.GetChannel() != "" && r != nil && mayMention(envelope, f.topics[""]):
		global = f.topics[""]
		isMention = true
	}
	if own == nil && global == nil {
		return true
	}
	decoded, err := decode(envelope, own, isMention)
	if err != nil {
		f.reportMalformed(ctx, err)
		return true
	}
	e := newEvent(decoded, envelope, r)
	var recipients []*member
	if h.GetTraceparent() != "" {
		var span trace.Span
		ctx, span = f.set.Tracer.Start(telemetry.WithTraceParent(ctx, h.GetTraceparent()), "fanout.match",
			trace.WithAttributes(attribute.String(telemetry.KeyEventID, hex.EncodeToString(h.GetId()))))
		defer span.End()
		defer func() { span.SetAttributes(attribute.Int("recipients", len(recipients))) }()
	}
	if own != nil {
		f.identify(own, h.GetChannelId())
		if !f.sweep(ctx, own, e) {
			return false
		}
		recipients = f.authorize(ctx, own, e, f.match(ctx, own, e))
	}
	if global != nil && (isMention || kind.IsState(e.Event) || kind.IsGit(e.Kind)) {
		channel := access.NewTopic(f.community, h.GetChannel())
		if own != nil {
			channel = own.access // its members need no check
		}
		recipients = append(recipients, f.authorizeOnce(ctx, channel, e, f.match(ctx, global, e))...)
	}
	f.send(ctx, e, recipients)
	return true
}

// mayMention reports whether a filter of the global topic, which may be nil, could match a channel's event by its
// p tags. Most events have none, and need not be parsed. A sender may have escaped the letter.
func mayMention(envelope *commonv1.Envelope, global *topic) bool {
	raw := envelope.GetRaw()
	return global != nil && global.index.NeedsTags(nostr.Kind(envelope.GetHeader().GetKind())) &&
		(bytes.Contains(raw, []byte(`"p"`)) || bytes.Contains(raw, []byte(`"\u0070"`)))
}

// decode returns the event in envelope. own is the event's topic, or nil if that has no members. isMention is the
// result of mayMention.
//
// Every replica that serves a community does this for nearly every event. So if the event is for all readers of
// one channel, and no filter there tests its tags, decode copies the header's fields and does not parse the JSON.
func decode(envelope *commonv1.Envelope, own *topic, isMention bool) (*nostr.Event, error) {
	h := envelope.GetHeader()
	k := nostr.Kind(h.GetKind())
	isPlain := h.GetChannel() != "" && kind.Of(k).Readers == kind.Public && !kind.AlsoGlobal(k)
	hasFields := len(h.GetId()) == len(nostr.ID{}) && len(h.GetPubkey()) == len(nostr.PubKey{})
	if isMention || !isPlain || !hasFields || own.index.NeedsTags(k) {
		return wire.DecodeEvent(envelope.GetRaw(), wire.Limits{})
	}
	return &nostr.Event{
		ID: nostr.ID(h.GetId()), PubKey: nostr.PubKey(h.GetPubkey()), CreatedAt: h.GetCreatedAt(), Kind: k,
	}, nil
}

func newEvent(decoded *nostr.Event, envelope *commonv1.Envelope, r *logRange) *event {
	h := envelope.GetHeader()
	e := &event{
		Event: decoded, envelope: envelope, header: h, logRange: r, audience: kind.AudienceOf(decoded),
		subject: decoded.PubKey,
		versions: access.Versions{
			Community: h.GetCommunityAclVersion(), Channel: h.GetChannelAclVersion(), ChannelID: h.GetChannelId(),
			Epoch: h.GetEpoch(), Time: h.GetAuthorizedAt(),
		},
	}
	if named, ok := kind.Truncated(decoded); ok {
		e.audience = named
	}
	if readers := h.GetReaders(); len(readers) > 0 {
		e.audience = kind.ConfinedTo(readers)
	}
	if subject := h.GetSubject(); len(subject) == len(nostr.PubKey{}) {
		e.subject = nostr.PubKey(subject)
	}
	return e
}

// match returns the members of t that match e, still need it, and may be in its audience.
func (f *feed) match(ctx context.Context, t *topic, e *event) []*member {
	started := time.Now()
	var found []*member
	switch {
	case e.subject != e.PubKey:
		found = t.index.MatchWithSubject(e.Event, e.subject, nil)
	case e.Kind == nostr.KindHistoryChanged:
		found = t.index.MatchWithReach(e.Event, rules.HistoryNotices, nil)
	case t == f.topics[""]: // the filters of any other topic name its channel
		needed := rules.ReachFor(e.Event, e.header.GetSystemChannel())
		if e.header.GetChannel() != "" && !kind.AlsoGlobal(e.Kind) {
			needed |= rules.Mentions
		}
		found = t.index.MatchWithReach(e.Event, needed, nil)
	default:
		found = t.index.Match(e.Event, nil)
	}
	found = slices.DeleteFunc(found, func(m *member) bool {
		return !f.wants(m.sub, e.logRange, e.header.GetSeq()) || !e.audience.IsPublic() && !e.audience.MayHave(m.sub.keys)
	})
	f.set.Metrics.matched.Add(int64(len(found)))
	f.set.Metrics.match.Record(ctx, time.Since(started).Seconds())
	return found
}

// send queues e once per gateway. If a queue is full, its link sends Lost and send removes the
// recipients.
func (f *feed) send(ctx context.Context, e *event, recipients []*member) {
	f.events++
	var gateways []*peer
	for _, m := range recipients {
		s := m.sub
		if s.removed || s.lastEvent == f.events {
			continue
		}
		s.lastEvent = f.events
		if len(s.peer.handles) == 0 {
			gateways = append(gateways, s.peer)
		}
		s.peer.handles = append(s.peer.handles, s.handle)
	}
	if len(gateways) == 0 {
		return
	}
	d := &deliver.Delivery{Envelope: e.envelope, Size: len(e.envelope.GetRaw()) + headerBytes}
	if e.logRange != nil {
		d.Epoch = e.logRange.upto.epoch
	}
	for _, gw := range gateways {
		n, ok := gw.link.Deliver(d, gw.handles)
		if ok {
			f.set.Metrics.delivered.Add(int64(n))
			f.set.Metrics.messages.Add(1)
		} else {
			f.set.Metrics.drop(ctx, dropQueueFull, len(gw.handles))
			for _, h := range gw.handles {
				f.unsubscribe(h)
			}
		}
		clear(gw.handles)
		gw.handles = gw.handles[:0]
	}
}
