package partition

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	rules "github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/kind"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
	"github.com/apiary-relay/apiary/services/fanout/internal/position"
)

// pendingDelivery is a matched envelope whose recipients must be authorized before dispatch.
type pendingDelivery struct {
	envelope *commonv1.Envelope
	at       position.Position
	groups   []recipientGroup
	// span is nil unless the envelope is sampled.
	span trace.Span
	// blockedSince is when the envelope first blocked on an access check, or zero if it has not.
	blockedSince time.Time
}

// recipientGroup is a set of recipients that need access to the same topic.
type recipientGroup struct {
	topic    *access.Topic
	versions access.Versions
	subs     []*subscription
	// grants is parallel to subs. If it is nil, each subscription's own grants apply.
	grants [][]*access.Grant
	// overrides holds verdicts that apply only to this envelope. They are needed for a deleted channel
	// or an earlier database history, where cached verdicts never become fresh (see access.Result).
	overrides map[nostr.PubKey]keyVerdict
	// audience is the set of keys that the event's kind permits as readers.
	audience kind.Audience
	// global is true for an event outside any channel. A denial then applies to the whole community.
	global bool
	// kind and author decide whether guests can read a global event.
	kind   nostr.Kind
	author nostr.PubKey
}

// keyVerdict is the result of an access check for one key.
type keyVerdict struct{ allowed, moderator, guest, peer bool }

// channelStateGroup builds the group for global subscriptions that match a channel state event,
// which requires access to the channel. The verdicts are not cached: such events are rare, and the
// channel may belong to another partition.
func channelStateGroup(key topicKey, e *nostr.Event, versions access.Versions, subs []*subscription) recipientGroup {
	channel := key.channel
	if channel == "" {
		channel = e.DTag()
	}
	t := access.NewTopic(key.community, channel)
	return recipientGroup{topic: t, versions: versions, subs: subs, audience: kind.AudienceOf(e), grants: acquire(t, subs)}
}

// acquire returns the grants of each subscription's keys on a topic that is not cached.
func acquire(t *access.Topic, subs []*subscription) [][]*access.Grant {
	grants := make([][]*access.Grant, len(subs))
	for i, s := range subs {
		grants[i] = make([]*access.Grant, len(s.Keys))
		for j, k := range s.Keys {
			grants[i][j] = t.Acquire(k)
		}
	}
	return grants
}

// splitGuests moves the guests who can read a profile event only if they share a channel with its
// author to a new group. Its verdicts are not cached, because joining or leaving a channel does not
// change the community's ACL version. It returns false if there are no such guests.
func (rg *recipientGroup) splitGuests() (recipientGroup, bool) {
	if !rg.global || !rg.topic.Peer.IsZero() || !rules.IsProfile(rg.kind) {
		return recipientGroup{}, false
	}
	var guests []*subscription
	kept := 0
	for i, s := range rg.subs {
		allowed, _ := rg.verdict(i)
		if !allowed && !s.removed && slices.ContainsFunc(s.grants, (*access.Grant).IsGuest) {
			guests = append(guests, s)
			continue
		}
		rg.subs[kept] = s
		kept++
	}
	if len(guests) == 0 {
		return recipientGroup{}, false
	}
	rg.subs = rg.subs[:kept]
	split := *rg
	split.topic = access.NewTopic(rg.topic.Community, "")
	split.topic.Peer = rg.author
	split.subs = guests
	split.grants = acquire(split.topic, guests)
	split.overrides = nil
	return split, true
}

// permits reports whether a key with verdict v may receive the envelope.
func (rg *recipientGroup) permits(key nostr.PubKey, v keyVerdict) bool {
	if v.guest && rg.global && !rules.GuestReads(rg.kind, key == rg.author, v.peer) {
		return false
	}
	return v.allowed && rg.audience.Has(key, v.moderator)
}

func (rg *recipientGroup) grantsOf(i int) []*access.Grant {
	if rg.grants != nil {
		return rg.grants[i]
	}
	return rg.subs[i].grants
}

// inAudience reports whether g's key is in the event's audience, or would be if it were a
// moderator.
func (rg *recipientGroup) inAudience(g *access.Grant) bool { return rg.audience.Has(g.Key(), true) }

// verdict reports whether recipient i may receive the envelope and whether that result is final. A
// principal with several keys needs one key that both has access and is in the audience. Otherwise
// a banned recipient could read its private events by adding an unrelated key.
func (rg *recipientGroup) verdict(i int) (allowed, known bool) {
	grants := rg.grantsOf(i)
	if len(grants) == 1 && rg.audience.IsPublic() && grants[0].Fresh(rg.versions) && !grants[0].IsGuest() {
		return grants[0].Allowed(), true // fast path
	}
	known = true
	for _, g := range grants {
		if !rg.inAudience(g) {
			continue
		}
		v := keyVerdict{g.Allowed(), g.IsModerator(), g.IsGuest(), g.IsPeer()}
		decided := g.Fresh(rg.versions)
		if !decided {
			v, decided = rg.overrides[g.Key()]
		}
		if decided && rg.permits(g.Key(), v) {
			return true, true
		}
		known = known && decided
	}
	return false, known
}

// revoked reports whether all of recipient i's keys are known to be denied access to the community.
// It is always false for channels, to avoid revealing that a hidden channel exists.
func (rg *recipientGroup) revoked(i int) bool {
	if !rg.global {
		return false
	}
	for _, g := range rg.grantsOf(i) {
		v, decided := rg.overrides[g.Key()]
		if g.Fresh(rg.versions) {
			v.allowed = g.Allowed()
			decided = true
		}
		if !decided || v.allowed {
			return false
		}
	}
	return true
}

// undecided returns the grants that need a check and the recipients that are waiting for them.
func (rg *recipientGroup) undecided() (required []*access.Grant, waiting []*subscription) {
	for i, s := range rg.subs {
		if s.removed {
			continue
		}
		if _, known := rg.verdict(i); known {
			continue
		}
		waiting = append(waiting, s)
		for _, g := range rg.grantsOf(i) {
			if _, overridden := rg.overrides[g.Key()]; rg.inAudience(g) && !overridden && !g.Fresh(rg.versions) {
				required = append(required, g)
			}
		}
	}
	return required, waiting
}

// applyOverrides records a check's verdicts as overrides if the request covered this envelope but
// the result has lower versions.
func (d *pendingDelivery) applyOverrides(check completedCheck) {
	for i := range d.groups {
		rg := &d.groups[i]
		if rg.topic != check.topic || !check.request.Min.Covers(rg.versions) || check.request.Min.Time < rg.versions.Time ||
			check.result.Versions.Covers(rg.versions) {
			continue
		}
		if rg.overrides == nil {
			rg.overrides = make(map[nostr.PubKey]keyVerdict, len(check.result.Keys))
		}
		for n, key := range check.result.Keys {
			peer, guest := check.result.Guests[key]
			rg.overrides[key] = keyVerdict{check.result.Allowed[n], check.result.Moderator[n], guest, peer}
		}
	}
}

// authorize reports whether every recipient has a verdict, and starts an access check if not. After
// AccessRetryTimeout, it drops the subscriptions that still have none.
func (p *Partition) authorize(ctx context.Context, d *pendingDelivery) bool {
	for i := 0; i < len(d.groups); i++ { // the loop can add groups
		rg := &d.groups[i]
		required, waiting := rg.undecided()
		switch {
		case len(waiting) == 0:
		case !d.blockedSince.IsZero() && time.Since(d.blockedSince) >= p.cfg.AccessRetryTimeout:
			for _, s := range waiting {
				p.drop(ctx, s, fault.Overloaded, "access check timed out", dropAccessTimeout)
			}
		default:
			if d.blockedSince.IsZero() {
				d.blockedSince = time.Now()
			}
			p.startCheck(d.spanContext(ctx), rg.topic, rg.versions, required)
			return false
		}
		if guests, ok := rg.splitGuests(); ok {
			d.groups = append(d.groups, guests)
		}
	}
	if !d.blockedSince.IsZero() {
		p.deps.Metrics.accessWait.Record(ctx, time.Since(d.blockedSince).Seconds())
	}
	return true
}

// spanContext returns ctx with the envelope's span, if it has one.
func (d *pendingDelivery) spanContext(ctx context.Context) context.Context {
	if d.span == nil {
		return ctx
	}
	return trace.ContextWithSpan(ctx, d.span)
}

// endSpan ends the envelope's span, if it has one.
func (d *pendingDelivery) endSpan(recipients int) {
	if d.span != nil {
		d.span.SetAttributes(attribute.Int("recipients", recipients))
		d.span.End()
	}
}
