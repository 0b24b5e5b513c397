package fleet

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

type filter = sim.Filter

func kinds(k ...nostr.Kind) []nostr.Kind { return k }

// socket is a connection whose failures and deliveries are recorded.
type socket struct {
	*sim.Socket
	user  *user
	inbox *inbox
	// inFlight counts the publishes that an orderly disconnect waits for.
	inFlight sync.WaitGroup
}

// subscription is a REQ without cursors. Its creator sets the first four fields.
type subscription struct {
	filters []filter
	// channels are the channels whose live messages the subscription must deliver.
	channels []string
	// oneShot closes the subscription at EOSE.
	oneShot bool
	// onStored, if set, receives the events before EOSE.
	onStored func(wire.RelayFrame)

	sent     *sim.Subscription
	replayed atomic.Int64 // events before EOSE
}

func (s *socket) read(ctx context.Context) {
	u := s.user
	defer u.run.catchPanic()
	defer u.run.ledger.unsubscribe(s.inbox, u.channels)
	//nolint:contextcheck // killing the run must interrupt the read
	defer context.AfterFunc(u.run.killed, func() { s.Close(errUnfinished) })()
	if err := s.Read(ctx); err != nil {
		u.record("connect", 0, err)
	}
}

// subscribe waits for EOSE. If the relay closes a subscription that is not one-shot, the session ends. The
// desktop app first tries again after a rate limit.
func (s *socket) subscribe(ctx context.Context, sub *subscription) error {
	pause := s.user.socketCooldown
	for retries := 0; ; retries++ {
		if err := pause.wait(ctx); err != nil {
			if !sub.oneShot && errors.Is(context.Cause(ctx), errTimeout) {
				s.Close(errPaused) // the session would lack this subscription
			}
			return err
		}
		mayRetry := func(err error) bool { return retries < maxSubscribeRetries && pause.pausesSocket(err) }
		err := s.request(ctx, sub, mayRetry)
		pause.afterFrame(err, socketPause)
		if !mayRetry(err) {
			return err
		}
		s.user.record("desktop_refused_req", 0, err)
	}
}

// request sends one REQ. mayRetry reports whether the caller deals with a refusal.
func (s *socket) request(ctx context.Context, sub *subscription, mayRetry func(error) bool) error {
	sub.sent = &sim.Subscription{
		Filters: sub.filters, OneShot: sub.oneShot,
		OnLive: func() { s.user.run.ledger.subscribe(s.inbox, sub.channels) },
		OnEvent: func(frame wire.RelayFrame, live bool) {
			if !live {
				sub.replayed.Add(1)
				if sub.onStored != nil {
					sub.onStored(frame)
				}
			} else if len(sub.channels) > 0 {
				s.user.receive(s.inbox, frame, true)
			}
		},
		OnClosed: func(err error, live bool) {
			if sub.oneShot || !live && ctx.Err() == nil && mayRetry(err) {
				return
			}
			if live {
				s.user.record("subscribe_eose", 0, err)
			}
			s.Close(err)
		},
	}
	return s.Subscribe(ctx, sub.sent)
}

// offer sends v unless that would block.
func offer[T any](ch chan<- T, v T) {
	select {
	case ch <- v:
	default:
	}
}
