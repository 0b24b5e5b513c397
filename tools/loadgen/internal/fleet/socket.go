package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// filter is a NIP-01 filter that can have extension fields.
type filter map[string]any

func kinds(k ...nostr.Kind) []nostr.Kind { return k }

// socket multiplexes requests over a connection. Unlike [client.Client], it neither verifies nor
// buffers events, which would cost more CPU than the relay spends on sending them. It is safe for
// concurrent use.
type socket struct {
	user   *user
	conn   *client.Conn
	done   chan struct{} // closed when the reader exits
	frames atomic.Int64  // the number received
	// inFlight counts the publishes that an orderly disconnect waits for.
	inFlight sync.WaitGroup

	mu     sync.Mutex
	err    error // why the connection ended
	acks   map[nostr.ID]chan error
	subs   map[string]*subscription
	lastID int
	wakeup chan struct{} // if set, closed by the next frame
}

// subscription is a REQ. Its creator sets the first three fields.
type subscription struct {
	filters []filter
	// channels are the channels whose live messages the subscription must deliver.
	channels []string
	// oneShot closes the subscription at EOSE.
	oneShot bool

	id       string
	result   chan error   // receives the EOSE or an earlier CLOSED
	replayed atomic.Int64 // events before EOSE
	live     bool         // owned by the reader
}

// close ends the connection. Requests in flight fail with the first cause.
func (s *socket) close(cause error) (first bool) {
	s.mu.Lock()
	first = s.err == nil
	if first {
		s.err = cause
	}
	s.mu.Unlock()
	if first {
		s.conn.Close()
	}
	return first
}

func (s *socket) read(ctx context.Context) {
	u := s.user
	defer u.run.catchPanic()
	defer close(s.done)
	defer u.run.ledger.unsubscribe(s, u.channels)
	//nolint:contextcheck // killing the run must interrupt the read
	defer context.AfterFunc(u.run.killed, func() { s.close(errUnfinished) })()
	for {
		frame, err := s.conn.Read(ctx)
		if err != nil {
			if s.close(err) {
				u.record("connect", 0, err)
			}
			return
		}
		s.dispatch(frame)
	}
}

func (s *socket) dispatch(frame wire.RelayFrame) {
	s.frames.Add(1)
	s.mu.Lock()
	sub := s.subs[frame.SubID]
	ack := s.acks[frame.EventID]
	if s.wakeup != nil {
		close(s.wakeup)
		s.wakeup = nil
	}
	s.mu.Unlock()
	switch {
	case frame.Label == wire.LabelOK && frame.OK:
		offer(ack, nil)
	case frame.Label == wire.LabelOK:
		offer[error](ack, &client.RejectedError{Message: frame.Message})
	case sub == nil:
	case frame.Label == wire.LabelEOSE:
		sub.live = true
		s.user.run.ledger.subscribe(s, sub.channels)
		offer(sub.result, nil)
	case frame.Label == wire.LabelClosed:
		err := &client.RejectedError{Message: frame.Message}
		if !sub.live {
			offer[error](sub.result, err)
		} else if !sub.oneShot {
			s.user.record("subscribe_eose", 0, err)
		}
		if !sub.oneShot {
			s.close(err)
		}
	case frame.Label == wire.LabelEvent && !sub.live:
		sub.replayed.Add(1)
	case frame.Label == wire.LabelEvent && len(sub.channels) > 0:
		s.user.receive(s, frame)
	}
}

// offer sends v unless that would block.
func offer[T any](ch chan<- T, v T) {
	select {
	case ch <- v:
	default:
	}
}

// nextFrame returns a channel that is closed when any frame arrives.
func (s *socket) nextFrame() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wakeup == nil {
		s.wakeup = make(chan struct{})
	}
	return s.wakeup
}

// write sends a frame. It ignores the cancellation of ctx, which would close the connection.
func (s *socket) write(ctx context.Context, frame []byte) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
	defer cancel()
	if err := s.conn.Write(ctx, frame); err != nil && s.close(err) {
		s.user.record("connect", 0, err)
	}
}

func (s *socket) request(ctx context.Context, frame []byte, result <-chan error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.write(ctx, frame)
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
	case <-s.done:
	}
	if len(result) > 0 {
		return <-result
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.err, ctx.Err())
}

func (s *socket) publish(ctx context.Context, event *nostr.Event) error {
	ack := make(chan error, 1)
	s.mu.Lock()
	s.acks[event.ID] = ack
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.acks, event.ID)
	}()
	return s.request(ctx, wire.AppendClientEvent(nil, event.AppendJSON(nil)), ack)
}

// subscribe waits for EOSE. Unless it is one-shot, the subscription stays open after a timeout.
func (s *socket) subscribe(ctx context.Context, sub *subscription) error {
	s.mu.Lock()
	s.lastID++
	sub.id = strconv.Itoa(s.lastID)
	sub.result = make(chan error, 1)
	s.subs[sub.id] = sub
	s.mu.Unlock()
	if sub.oneShot {
		defer s.unsubscribe(ctx, sub)
	}
	req := []any{"REQ", sub.id}
	for _, f := range sub.filters {
		req = append(req, f)
	}
	frame, err := json.Marshal(req)
	if err != nil {
		return err
	}
	return s.request(ctx, frame, sub.result)
}

func (s *socket) unsubscribe(ctx context.Context, sub *subscription) {
	s.mu.Lock()
	delete(s.subs, sub.id)
	s.mu.Unlock()
	s.write(ctx, wire.AppendClose(nil, sub.id))
}
