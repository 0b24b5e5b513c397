package presence

import (
	"context"

	"github.com/apiary-relay/apiary/services/ingest/internal/write/policy"
)

// Repeats returns the announcements that change nothing, such as the heartbeat that Buzz's apps send
// each minute. The caller need not publish or record them. announcements must be in the order of their
// arrival. If the bucket is unavailable, no announcement counts as a repeat.
func (s *Service) Repeats(ctx context.Context, announcements []*policy.ValidatedEvent) map[*policy.ValidatedEvent]bool {
	// Another of the user's devices may have just changed the status through another replica.
	if s.sync(ctx) != nil {
		return nil
	}
	repeats := make(map[*policy.ValidatedEvent]bool)
	changed := make(map[userKey]bool)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range announcements {
		k := userKey{community: c.Community, pubkey: c.Event.PubKey}
		if !changed[k] && s.registry.holds(k, c.Gateway, parseStatus(c.Event.Content)) {
			repeats[c] = true
		} else {
			changed[k] = true
		}
	}
	return repeats
}

// holds reports whether the user has this status, and whether the current bucket has the user's record for
// gateway. Without that record, the status would end with the user's connection to another gateway.
func (r *registry) holds(k userKey, gateway, status string) bool {
	e := r.session(k, gateway)
	if e == nil || status == "" {
		return false
	}
	return sessionOf(e).epoch == r.epoch && sessionOf(e).user.status == status
}
