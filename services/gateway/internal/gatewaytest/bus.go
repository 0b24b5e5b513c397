package gatewaytest

import (
	"context"
	"sync"

	"github.com/apiary-relay/apiary/pkg/platform/bus"
	"github.com/apiary-relay/apiary/services/gateway"
)

// Bus connects gateways as one NATS server does, on a fake clock. It has no wildcards. The zero value is ready.
type Bus struct {
	mu        sync.Mutex
	state     BusState
	listeners map[chan *bus.Msg]string // nil asks for a resync
}

// BusState is how a Bus treats messages.
type BusState int

// The states of a Bus.
const (
	BusUp BusState = iota
	// BusDown fails each message. Listeners resync afterward.
	BusDown
	// BusMute drops each message silently, as a server does that is frozen or denies the subject.
	BusMute
)

// WithBus connects the gateway to others.
func WithBus(b *Bus) Option {
	return func(h *Harness, _ *gateway.Config) { h.gateways = b }
}

// Set changes the state.
func (b *Bus) Set(state BusState) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.state == BusDown {
		for l := range b.listeners {
			l <- nil
		}
	}
	b.state = state
}

// Notify implements bus.Broadcaster.
func (b *Bus) Notify(_ context.Context, subject string, payload []byte) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.state == BusDown {
		return bus.ErrDisconnected
	}
	if b.state == BusMute {
		return nil
	}
	for l, wanted := range b.listeners {
		if wanted == subject {
			l <- &bus.Msg{Subject: subject, Data: payload}
		}
	}
	return nil
}

// Listen implements bus.Broadcaster.
func (b *Bus) Listen(
	ctx context.Context, subject string, handle func(context.Context, bus.Msg), resync func(context.Context),
) error {
	l := make(chan *bus.Msg, 1024)
	l <- nil
	b.mu.Lock()
	if b.listeners == nil {
		b.listeners = map[chan *bus.Msg]string{}
	}
	b.listeners[l] = subject
	b.mu.Unlock()
	for {
		select {
		case m := <-l:
			if m == nil {
				resync(ctx)
			} else {
				handle(ctx, *m)
			}
		case <-ctx.Done():
			b.mu.Lock()
			delete(b.listeners, l)
			b.mu.Unlock()
			return context.Cause(ctx)
		}
	}
}
