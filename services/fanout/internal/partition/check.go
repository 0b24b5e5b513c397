package partition

import (
	"context"
	"log/slog"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/apiary-relay/apiary/pkg/failpoint"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/panics"
	"github.com/apiary-relay/apiary/pkg/telemetry"
	"github.com/apiary-relay/apiary/services/fanout/internal/access"
)

// newSearchBackoff returns the retry schedule for failed calls to search.
func newSearchBackoff() backoff.BackOff {
	return &backoff.ExponentialBackOff{InitialInterval: 50 * time.Millisecond, MaxInterval: time.Second, Multiplier: 2}
}

// accessChecks tracks a partition's access checks. At most one is in flight. Owned by Run.
type accessChecks struct {
	inFlight   bool
	done       chan completedCheck
	retry      *time.Timer
	backingOff bool
	backoff    backoff.BackOff
	// stale is the set of topics that have unchecked keys or a new ACL version. They are refreshed
	// whenever no envelope is waiting for a check.
	stale map[*topic]struct{}
	// deferred holds global topics with unchecked keys. They become stale at the next tick, so a
	// lookup that is closed after its EOSE usually needs no check.
	deferred map[*topic]struct{}
}

// completedCheck is a finished access check.
type completedCheck struct {
	topic   *access.Topic
	request access.Request
	result  access.Result
	err     error
}

func newAccessChecks() accessChecks {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return accessChecks{
		done: make(chan completedCheck, 1), retry: t, backoff: newSearchBackoff(),
		stale: make(map[*topic]struct{}), deferred: make(map[*topic]struct{}),
	}
}

// startCheck starts an access check for t's stale keys, unless one is in flight or backing off.
func (p *Partition) startCheck(ctx context.Context, t *access.Topic, v access.Versions, required []*access.Grant) {
	if p.access.inFlight || p.access.backingOff {
		return
	}
	req := access.Request{
		Community: t.Community, Channel: t.Channel, Peer: t.Peer, Min: v, Keys: t.Stale(v, required, access.MaxKeys),
	}
	if len(req.Keys) == 0 {
		return
	}
	p.access.inFlight = true
	p.deps.Metrics.accessChecks.Add(ctx, 1)
	p.workers.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, p.cfg.AccessTimeout)
		defer cancel()
		check := completedCheck{topic: t, request: req}
		check.err = panics.Catch(ctx, p.deps.Log, func() (err error) {
			check.result, err = access.Check(ctx, p.deps.Access, req)
			return err
		})
		p.access.done <- check
	})
}

// finishCheck applies the result of a check, or starts the backoff timer if it failed.
func (p *Partition) finishCheck(ctx context.Context, check completedCheck) {
	p.access.inFlight = false
	if check.err == nil {
		p.access.backoff.Reset()
		if check.topic.Apply(check.result) {
			p.dropRevoked(ctx, check.topic)
		}
		if w := p.work; w != nil && w.pending != nil {
			w.pending.applyOverrides(check)
		}
		return
	}
	p.access.backingOff = true
	p.access.retry.Reset(p.access.backoff.NextBackOff())
	if ctx.Err() == nil {
		p.deps.Log.LogAttrs(ctx, slog.LevelWarn, "access check failed, retrying", slog.Any(telemetry.KeyError, check.err))
	}
}

// prefetchAccess refreshes stale topics before an envelope needs them. This speeds up a
// subscription's first delivery and detects revocations even if no event matches. A topic stays
// queued until all of its keys are checked, because a deleted channel produces no further events to
// trigger a retry.
func (p *Partition) prefetchAccess(ctx context.Context) {
	for t := range p.access.stale {
		if p.access.inFlight || p.access.backingOff {
			return
		}
		p.startCheck(ctx, t.access, t.newest, nil)
		if !p.access.inFlight {
			delete(p.access.stale, t) // no stale keys remain
		}
	}
}

// observeVersions queues a channel topic for a refresh if v is newer than the versions seen so far.
func (p *Partition) observeVersions(t *topic, v access.Versions) {
	if t == nil || t.key.channel == "" || t.newest.Covers(v) {
		return
	}
	if t.newest.History != v.History {
		t.newest = v
	}
	t.newest = access.Versions{
		Community: max(t.newest.Community, v.Community), Channel: max(t.newest.Channel, v.Channel),
		Time: max(t.newest.Time, v.Time), History: v.History,
	}
	p.access.stale[t] = struct{}{}
}

// dropRevoked drops the subscriptions that have lost access to a channel. Subscriptions that never
// had access stay open, because closing them would reveal that the channel exists.
func (p *Partition) dropRevoked(ctx context.Context, checked *access.Topic) {
	t := p.topics[topicKey{checked.Community, checked.Channel}]
	if t == nil || t.access != checked || t.key.channel == "" || failpoint.Enabled {
		return
	}
	for _, gw := range p.peers {
		for _, s := range gw.subs {
			if s.topic == t && s.revoked() {
				p.drop(ctx, s, fault.Blocked, "channel access revoked", dropDenied)
			}
		}
	}
}

// revoked reports whether all of the keys are denied and at least one was previously allowed.
func (s *subscription) revoked() bool {
	wasAllowed := false
	for _, g := range s.grants {
		if !g.Denied() {
			return false
		}
		wasAllowed = wasAllowed || g.Revoked()
	}
	return wasAllowed
}
