package bus

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// listenBuffer is the number of messages queued for a slow handler. Overflow triggers a resync.
const listenBuffer = 1024

// Listen calls handle for each Notify message on subject, which may contain wildcards. Delivery is
// best effort, so resync is called once the subscription is active and again whenever messages may
// have been lost. Listen blocks until ctx is done and returns its cause.
func (b *Bus) Listen(
	ctx context.Context, subject string, handle func(context.Context, Msg), resync func(context.Context),
) error {
	messages := make(chan *nats.Msg, listenBuffer)
	sub, err := b.conn.ChanSubscribe(subject, messages)
	if err != nil {
		return fmt.Errorf("listen to %s: %w", subject, translate(err))
	}
	defer sub.Unsubscribe() //nolint:errcheck // fails only if the connection is closed
	var generation uint64
	var dropped int
	for {
		changed := b.Changed()
		var retry <-chan time.Time
		if g := b.generation.Load(); g != generation && b.Connected() {
			// The server must have the subscription before resync reloads the caller's state.
			if err := b.flush(ctx); err != nil {
				retry = time.After(maxBackoff)
			} else {
				generation = g
				resync(ctx)
			}
		}
		select {
		case m := <-messages:
			handle(propagator.Extract(ctx, headerCarrier(m.Header)), Msg{Subject: m.Subject, Data: m.Data})
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if n, err := sub.Dropped(); err == nil && n != dropped {
			dropped = n
			resync(ctx)
		}
	}
}

// flush returns when the server has processed everything sent so far.
func (b *Bus) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	return b.conn.FlushWithContext(ctx)
}
