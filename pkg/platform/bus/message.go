package bus

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"go.opentelemetry.io/otel/propagation"
)

// listenBuffer is the number of messages queued for a slow handler. Overflow triggers a resync.
const listenBuffer = 1024

// Msg is a received message. The receiver owns Data.
type Msg struct {
	Subject string
	Data    []byte
}

// Broadcaster is the part of Bus with which replicas keep each other informed.
type Broadcaster interface {
	Notify(ctx context.Context, subject string, payload []byte) error
	Listen(ctx context.Context, subject string, handle func(context.Context, Msg), resync func(context.Context)) error
}

// Notify publishes a core NATS message, which current listeners receive at most once. It does
// not wait for the server. Errors wrap ErrDisconnected or ErrTooLarge.
func (b *Bus) Notify(ctx context.Context, subject string, payload []byte) error {
	if b.down.Load() {
		return fmt.Errorf("notify %s: %w", subject, ErrDisconnected)
	}
	msg := &nats.Msg{Subject: subject, Data: payload, Header: nats.Header{}}
	propagator.Inject(ctx, headerCarrier(msg.Header))
	if err := b.conn.PublishMsg(msg); err != nil {
		return fmt.Errorf("notify %s: %w", subject, translate(err))
	}
	return nil
}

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
			if err := b.Flush(ctx); err != nil {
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

// Flush returns when the server has processed everything sent so far. It waits at most five seconds.
func (b *Bus) Flush(ctx context.Context) error {
	if b.down.Load() {
		return ErrDisconnected
	}
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	return b.conn.FlushWithContext(ctx)
}

// propagator carries W3C trace context in message headers.
var propagator propagation.TraceContext

// headerCarrier adapts NATS headers for the propagator, without canonicalizing their names.
type headerCarrier nats.Header

func (h headerCarrier) Get(key string) string {
	if values := h[key]; len(values) > 0 {
		return values[0]
	}
	return ""
}

func (h headerCarrier) Set(key, value string) { h[key] = []string{value} }

func (h headerCarrier) Keys() []string {
	return slices.Collect(maps.Keys(h))
}
