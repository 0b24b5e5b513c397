package sdk

import (
	"cmp"
	"context"
)

// defaultMaxSubscriptions applies to a relay that does not state its limit.
const defaultMaxSubscriptions = 1024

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

// watchWaiting gives the free subscriptions to channels that wait for one.
func (m *mentions) watchWaiting(ctx context.Context) {
	for channel := range m.waiting {
		if len(m.watched) >= m.capacity {
			return
		}
		m.watch(ctx, channel)
	}
}
