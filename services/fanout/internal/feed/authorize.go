package feed

import (
	"context"
	"maps"
	"slices"
	"time"

	rules "github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/failpoint"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	busv1 "github.com/apiary-relay/apiary/proto/gen/apiary/bus/v1"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
)

// recordChanges notes the ACL versions of a batch that concern only some keys.
func (f *feed) recordChanges(batch *busv1.LogBatch) {
	for _, c := range batch.GetAccessChanges() {
		if c.GetChannelId() == 0 {
			f.changes.Record(c)
		} else if t := f.channels[c.GetChannelId()]; t != nil {
			t.access.Changes.Record(c)
		}
	}
}

// sweep checks all members of a channel when a stored event shows new ACL versions, so that a
// revocation ends their subscriptions even if no event matches.
//
// It returns false if a member may have gained access only after e. The event could have been
// deleted in between, which only the log can tell.
func (f *feed) sweep(ctx context.Context, t *topic, e *event) bool {
	if e.logRange == nil || t.access.Channel == "" {
		return true
	}
	if t.swept != nil && t.swept.Covers(e.versions) {
		return true
	}
	var members []*member
	for m := range t.members {
		if f.wants(m.sub, e.logRange, e.header.GetSeq()) {
			members = append(members, m)
		}
	}
	complete := len(members) == len(t.members)
	f.refresh(ctx, t.access, e, members)
	for _, m := range members {
		allowedLater := func(p *access.Permission) bool { return p.AllowedLater(e.versions) }
		if !m.readable && slices.ContainsFunc(m.permissions, allowedLater) {
			return false
		}
	}
	for _, m := range members {
		f.reviewAccess(ctx, m, e)
	}
	if complete {
		t.swept = new(e.versions)
	}
	return true
}

// reviewAccess ends m's subscription if its principal has lost access. The permissions must be valid for
// e, which must be stored: an ephemeral event can be older than the subscription.
func (f *feed) reviewAccess(ctx context.Context, m *member, e *event) {
	switch {
	case slices.ContainsFunc(m.permissions, func(p *access.Permission) bool { return p.Allows(e.versions) }):
		m.readable = true
	case !m.readable:
	case m.topic.access.Channel == "":
		f.drop(ctx, m.sub, fault.Restricted, "community access revoked", dropDenied)
	case !failpoint.Enabled:
		f.drop(ctx, m.sub, fault.Blocked, "channel access revoked", dropDenied)
	}
}

// authorize returns the matched members of t that may receive e.
func (f *feed) authorize(ctx context.Context, t *topic, e *event, matched []*member) []*member {
	f.refresh(ctx, t.access, e, matched)
	allowed := matched[:0]
	var guests []*member
	denied := 0
	for _, m := range matched {
		switch {
		case m.sub.removed:
		case e.permits(m.permissions), failpoint.Enabled && failpoint.Leaks(e.envelope.GetRaw()):
			allowed = append(allowed, m)
		case t.access.Channel == "" && rules.IsProfile(e.Kind) &&
			slices.ContainsFunc(m.permissions, (*access.Permission).IsGuest):
			guests = append(guests, m)
		default:
			denied++
			if e.logRange != nil {
				f.reviewAccess(ctx, m, e)
			}
		}
	}
	f.set.Metrics.drop(ctx, dropDenied, denied)
	if len(guests) > 0 {
		// A guest reads a profile only if it shares a channel with the author. Joining or leaving a
		// channel does not change the community's ACL version, so the answer cannot be cached.
		peers := access.NewTopic(f.community, "")
		peers.Peer = e.subject
		allowed = append(allowed, f.authorizeOnce(ctx, peers, e, guests)...)
	}
	return allowed
}

// authorizeOnce returns the matched members that may receive e according to t, a topic that they
// need not belong to.
func (f *feed) authorizeOnce(ctx context.Context, t *access.Topic, e *event, matched []*member) []*member {
	members := make([]*member, len(matched))
	for i, m := range matched {
		members[i] = &member{sub: m.sub, permissions: t.Acquire(m.sub.keys)}
		defer t.Release(members[i].permissions)
	}
	f.refresh(ctx, t, e, members)
	return slices.DeleteFunc(members, func(m *member) bool { return !e.permits(m.permissions) })
}

// permits reports whether one key both has access and is in e's audience. Otherwise a banned
// recipient could read its private events by adding an unrelated key.
func (e *event) permits(permissions []*access.Permission) bool {
	for _, p := range permissions {
		hidden := p.IsGuest() && e.header.GetChannel() == "" && len(e.header.GetReaders()) == 0 &&
			!rules.GuestReads(e.Kind, p.Key() == e.subject, p.IsPeer())
		if !hidden && p.Allows(e.versions) && (e.audience.IsPublic() || e.audience.Has(p.Key(), p.IsModerator())) {
			return true
		}
	}
	return false
}

// checkTogether fetches the first permissions for all channels of a batch at once. Subscriptions lack them if they
// joined a quiet community, and sweep would then stop the feed for one call per channel.
//
// Like checkWaiting, it only fills the cache, so refresh makes up for a failure.
func (f *feed) checkTogether(ctx context.Context, envelopes []*commonv1.Envelope, r *logRange) {
	members := f.unknownReaders(envelopes, r)
	if len(members) == 0 || members[0].topic == members[len(members)-1].topic {
		return // sweep also needs only one call
	}
	started := time.Now()
	for len(members) > 0 {
		batch := access.NewBatch(f.community)
		n := 0
		for ; n < len(members) && batch.Len() < access.MaxKeys; n++ {
			f.addUnknown(batch, members[n].topic.access.Channel, members[n].sub.keys)
		}
		if batch.Len() > 0 && !f.checkBatch(ctx, batch) {
			break
		}
		for _, m := range members[:n] {
			batch.Fill(m.topic.access, m.permissions)
		}
		members = members[n:]
	}
	f.set.Metrics.accessWait.Record(ctx, time.Since(started).Seconds())
}

// unknownReaders returns the members that need one of the envelopes and lack a permission, channel by channel.
func (f *feed) unknownReaders(envelopes []*commonv1.Envelope, r *logRange) (members []*member) {
	seen := make(map[*topic]bool)
	for _, envelope := range slices.Backward(envelopes) { // whoever needs any of a channel's events needs its last
		h := envelope.GetHeader()
		t := f.topics[h.GetChannel()]
		if t == nil || h.GetChannel() == "" || t.swept != nil || seen[t] {
			continue
		}
		seen[t] = true
		isUnknown := func(key nostr.PubKey) bool { return !t.access.Knows(key) }
		for m := range t.members {
			if f.wants(m.sub, r, h.GetSeq()) && slices.ContainsFunc(m.sub.keys, isUnknown) {
				members = append(members, m)
			}
		}
	}
	return members
}

// refresh makes the permissions of members valid for e. If search keeps failing, it drops the
// subscriptions that still have a stale one.
func (f *feed) refresh(ctx context.Context, t *access.Topic, e *event, members []*member) {
	var stale map[*access.Permission][]*subscription
	for _, m := range members {
		for _, p := range m.permissions {
			if p.Fresh(e.versions) {
				continue
			}
			t.Carry(p, &f.changes, e.versions)
			if p.Fresh(e.versions) {
				continue
			}
			if stale == nil {
				stale = make(map[*access.Permission][]*subscription)
			}
			stale[p] = append(stale[p], m.sub)
		}
	}
	if stale == nil {
		return
	}
	started := time.Now()
	permissions := slices.Collect(maps.Keys(stale))
	var err error
	for chunk := range slices.Chunk(permissions, access.MaxKeys) {
		if err == nil {
			err = f.retry(ctx, func(ctx context.Context) error { return f.check(ctx, t, e.versions, chunk) })
		}
		if err == nil {
			continue
		}
		for _, p := range chunk {
			for _, s := range stale[p] {
				f.drop(ctx, s, fault.Overloaded, "access check timed out", dropAccessTimeout)
			}
		}
	}
	f.set.Metrics.accessWait.Record(ctx, time.Since(started).Seconds())
}

func (f *feed) check(ctx context.Context, t *access.Topic, v access.Versions, permissions []*access.Permission) error {
	ctx, cancel := context.WithTimeout(ctx, f.set.cfg.SearchTimeout)
	defer cancel()
	f.set.Metrics.accessChecks.Add(ctx, 1)
	return t.Check(ctx, f.set.Search, v, permissions)
}
