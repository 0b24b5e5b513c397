package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

const writeTimeout = 30 * time.Second

// Filter is a NIP-01 filter that can have extension fields.
type Filter map[string]any

// With returns a copy of f that has one more field.
func (f Filter) With(key string, value any) Filter {
	f = maps.Clone(f)
	f[key] = value
	return f
}

// Subscription describes a REQ. It can be sent again, on the same socket or on a later one. The hooks are
// optional. They run on the socket's reader, and must not block.
type Subscription struct {
	Filters []Filter
	// Initial holds further filters, which are left out when the subscription continues from a cursor.
	Initial []Filter
	// OneShot closes the subscription as soon as it is live.
	OneShot bool
	// Resumable asks for cursors, and continues from the latest one.
	Resumable bool
	// Status asks for the status of the subscription's channel, unless it continues from a cursor.
	Status bool

	// OnEvent receives each event. live is false for a stored or replayed event.
	OnEvent func(frame wire.RelayFrame, live bool)
	// OnLive is called at EOSE, or at the first cursor if the subscription is resumable.
	OnLive func()
	// OnClosed receives the relay's CLOSED. Unless the subscription was live, Subscribe returns it too.
	OnClosed func(err error, live bool)

	cursor atomic.Value // a string
}

// request is a Subscription on one socket.
type request struct {
	*Subscription
	onClosed func(err error, live bool)
	result   chan error // receives nil when the subscription is live, or an earlier CLOSED
	live     bool       // owned by the reader
}

// Socket multiplexes requests over an authenticated connection. Unlike [client.Client], it neither
// verifies nor buffers events, which would cost more CPU than the relay spends on sending them. It is safe
// for concurrent use.
type Socket struct {
	user   *User
	conn   *client.Conn
	lazy   *lazyConn // nil unless the user is lazy
	done   chan struct{}
	frames atomic.Int64
	// marking is held during a READ, because the relay accepts one at a time.
	marking sync.Mutex

	mu       sync.Mutex
	err      error // why the connection ended
	acks     map[nostr.ID]chan error
	requests map[string]*request
	wakeup   chan struct{} // if set, closed by the next frame
}

// Close ends the connection, and reports whether it was still open. Requests in flight fail with cause.
func (s *Socket) Close(cause error) (wasOpen bool) {
	s.mu.Lock()
	wasOpen = s.err == nil
	if wasOpen {
		s.err = cause
	}
	s.mu.Unlock()
	if wasOpen {
		s.conn.Close()
	}
	return wasOpen
}

// Done returns a channel that is closed when the connection has ended and no hook runs anymore.
func (s *Socket) Done() <-chan struct{} { return s.done }

// Err returns why the connection has ended, or nil while it is open.
func (s *Socket) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// Frames returns the number of frames received.
func (s *Socket) Frames() int64 { return s.frames.Load() }

// NextFrame returns a channel that is closed when any frame arrives.
func (s *Socket) NextFrame() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wakeup == nil {
		s.wakeup = make(chan struct{})
	}
	return s.wakeup
}

// Read dispatches frames until the connection ends. It returns nil if Close has ended it.
func (s *Socket) Read(ctx context.Context) error {
	defer close(s.done)
	err := s.readFrames(ctx)
	if s.Close(err) {
		return err
	}
	return nil
}

func (s *Socket) readFrames(ctx context.Context) error {
	for {
		_, data, err := s.conn.WebSocket().Read(ctx)
		if err != nil {
			return fmt.Errorf("%w: %w", client.ErrClosed, err)
		}
		if s.user.OnFrame != nil {
			s.user.OnFrame(data)
		}
		frame, err := wire.DecodeRelay(data)
		if err != nil {
			return fmt.Errorf("malformed frame %.200q: %w", data, err)
		}
		s.dispatch(frame)
	}
}

func (s *Socket) dispatch(frame wire.RelayFrame) {
	s.frames.Add(1)
	s.mu.Lock()
	req := s.requests[frame.SubID]
	ack := s.acks[frame.EventID]
	if frame.Label == wire.LabelClosed || frame.Label == wire.LabelRead {
		delete(s.requests, frame.SubID)
	}
	if s.wakeup != nil {
		close(s.wakeup)
		s.wakeup = nil
	}
	s.mu.Unlock()
	switch {
	case frame.Label == wire.LabelOK && frame.OK:
		answer(ack, nil)
	case frame.Label == wire.LabelOK:
		answer(ack, &client.RejectedError{Message: frame.Message})
	case req != nil:
		req.receive(frame)
	}
}

func (r *request) receive(frame wire.RelayFrame) {
	switch {
	case frame.Label == wire.LabelEvent && r.OnEvent != nil:
		r.OnEvent(frame, r.live)
	case frame.Label == wire.LabelEOSE && !r.Resumable, frame.Label == wire.LabelRead:
		r.goLive()
	case frame.Label == wire.LabelCursor:
		r.cursor.Store(frame.Cursor)
		r.goLive()
	case frame.Label == wire.LabelClosed:
		err := &client.RejectedError{Message: frame.Message}
		answer(r.result, err)
		if r.onClosed != nil {
			r.onClosed(err, r.live)
		}
	}
}

func (r *request) goLive() {
	if !r.live && r.OnLive != nil {
		r.OnLive()
	}
	r.live = true
	answer(r.result, nil)
}

// answer sends the result of a request, unless the request already has one or result is nil.
func answer(result chan<- error, err error) {
	select {
	case result <- err:
	default:
	}
}

// write sends a frame. It ignores the cancellation of ctx, which would close the connection.
func (s *Socket) write(ctx context.Context, frame []byte) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	if s.user.OnSend != nil {
		s.user.OnSend(frame)
	}
	if s.conn.Write(ctx, frame) != nil {
		s.conn.Close() // Read reports the failure
	}
}

func (s *Socket) exchange(ctx context.Context, frame []byte, result <-chan error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.lazy.addWaiters(1)
	defer s.lazy.addWaiters(-1)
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
	return errors.Join(s.Err(), ctx.Err())
}

// Publish sends a signed event and waits for its OK.
func (s *Socket) Publish(ctx context.Context, event *nostr.Event) error {
	ack := make(chan error, 1)
	s.mu.Lock()
	s.acks[event.ID] = ack
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.acks, event.ID)
	}()
	return s.exchange(ctx, wire.AppendClientEvent(nil, event.AppendJSON(nil)), ack)
}

// MarkRead moves read positions and waits for the response.
func (s *Socket) MarkRead(ctx context.Context, update api.ReadUpdate) error {
	body, err := json.Marshal(update)
	if err != nil {
		return err
	}
	s.marking.Lock()
	defer s.marking.Unlock()
	id := strconv.FormatInt(s.user.lastRequest.Add(1), 10)
	req := &request{Subscription: &Subscription{}, result: make(chan error, 1)}
	s.mu.Lock()
	s.requests[id] = req
	s.mu.Unlock()
	return s.exchange(ctx, wire.AppendClientRead(nil, id, body), req.result)
}

// Subscribe waits until sub is live. Unless sub is one-shot, it stays open if ctx ends first.
func (s *Socket) Subscribe(ctx context.Context, sub *Subscription) error {
	return s.subscribe(ctx, sub, sub.OnClosed)
}

func (s *Socket) subscribe(ctx context.Context, sub *Subscription, onClosed func(err error, live bool)) error {
	id := strconv.FormatInt(s.user.lastRequest.Add(1), 10)
	fields := []any{"REQ", id}
	filters := sub.Filters
	cursor, _ := sub.cursor.Load().(string)
	if cursor == "" {
		filters = slices.Concat(filters, sub.Initial)
	}
	for i, f := range filters {
		if i == 0 && sub.Resumable {
			f = f.With("cursor", cursor)
		}
		if i == 0 && sub.Status && cursor == "" {
			f = f.With("status", true)
		}
		fields = append(fields, f)
	}
	frame, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	req := &request{Subscription: sub, onClosed: onClosed, result: make(chan error, 1)}
	s.mu.Lock()
	s.requests[id] = req
	s.mu.Unlock()
	if sub.OneShot {
		defer s.Unsubscribe(ctx, sub)
	}
	return s.exchange(ctx, frame, req.result)
}

// Probe sends a filter that cannot match. The gateway answers it by itself, and keeps no subscription.
func (s *Socket) Probe(ctx context.Context) error {
	sub := &Subscription{Filters: []Filter{{"ids": []string{}}}}
	defer s.forget(sub)
	return s.Subscribe(ctx, sub)
}

// Unsubscribe closes sub, if it is open on this socket.
func (s *Socket) Unsubscribe(ctx context.Context, sub *Subscription) {
	for _, id := range s.forget(sub) {
		s.write(ctx, wire.AppendClose(nil, id))
	}
}

// forget removes the requests of sub, and returns their IDs.
func (s *Socket) forget(sub *Subscription) (ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, req := range s.requests {
		if req.Subscription == sub {
			ids = append(ids, id)
			delete(s.requests, id)
		}
	}
	return ids
}
