package sdk

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
)

const (
	// defaultMaxSubscriptions applies to a relay that does not state its limit.
	defaultMaxSubscriptions = 1024
	// rebalanceInterval is how often Mentions reconsiders the channels that it does not watch.
	rebalanceInterval = 3 * time.Second
	// maxOwnerEvents limits each query for the owner's activity.
	maxOwnerEvents = 1000
)

// readCapacity leaves an eighth of the connection's subscriptions for queries and other uses.
func (m *mentions) readCapacity(ctx context.Context) error {
	var info Info
	_ = m.client.Retry(ctx, IsTemporary, func() (err error) { // a permanent failure leaves the default
		info, err = m.client.Info(ctx)
		return err
	})
	m.capacity = max(1, cmp.Or(info.Limitation.MaxSubscriptions, defaultMaxSubscriptions)*7/8)
	return ctx.Err()
}

func (m *mentions) keepRebalancing(ctx context.Context) {
	ticker := time.NewTicker(rebalanceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			m.do(ctx, func() error { return m.rebalance(ctx) })
		case <-ctx.Done():
			return
		}
	}
}

// rebalance watches the channels in which the owner was active most recently. It ranks by what the
// owner signed, because anyone can also add the owner to a channel.
func (m *mentions) rebalance(ctx context.Context) error {
	if len(m.waiting) == 0 {
		return nil
	}
	if err := m.pollOwner(ctx); err != nil {
		return err
	}
	byActivity := func(a, b string) int { return cmp.Compare(m.ownerActiveAt[a], m.ownerActiveAt[b]) }
	for _, channel := range slices.Backward(slices.SortedFunc(maps.Keys(m.waiting), byActivity)) {
		if len(m.watched) >= m.capacity {
			idlest := slices.MinFunc(slices.Collect(maps.Keys(m.watched)), byActivity)
			if byActivity(idlest, channel) >= 0 {
				return nil
			}
			m.unwatch(idlest)
			m.waiting[idlest] = true
		}
		m.watch(ctx, channel)
	}
	return nil
}

// pollOwner updates ownerActiveAt. It polls because live events require a list of channels.
func (m *mentions) pollOwner(ctx context.Context) error {
	if m.owner.IsZero() {
		return nil
	}
	started := time.Now().Unix()
	since := m.polledAt - int64(overlap/time.Second)
	owner := []nostr.PubKey{m.owner}
	for _, filter := range []nostr.Filter{
		{Authors: owner, Kinds: messageKinds, Since: new(max(since, m.inbox.Since)), Limit: new(maxOwnerEvents)},
		{Authors: owner, Kinds: []nostr.Kind{nostr.KindWorkflow}, Since: new(max(since, 0)), Limit: new(maxOwnerEvents)},
	} {
		events, err := m.client.Query(ctx, filter)
		if err != nil {
			return err
		}
		for _, event := range events {
			channel, _ := event.Channel()
			m.ownerActiveAt[channel] = max(m.ownerActiveAt[channel], event.CreatedAt)
		}
	}
	m.polledAt = started
	return nil
}
