package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// unsubscribeTimeout limits the time spent writing a CLOSE frame.
const unsubscribeTimeout = 10 * time.Second

var errUnsubscribed = errors.New("subscription is closed")

// Subscription is an open REQ. It buffers up to 64 MiB of unread frames. Beyond that it stops
// buffering, and reads return ErrOverflow once the buffer is empty, so events are never skipped
// silently.
//
// A Subscription must be used by one goroutine at a time.
type Subscription struct {
	// ID is the subscription ID on the wire.
	ID string
	// Stored holds the events received before EOSE, in the relay's order.
	Stored []Event
	// Hint says whether Stored is complete, if the relay knows (NIP-67).
	Hint wire.Hint
	// Cursor is the latest resume token that has been read. It covers the events read before it.
	Cursor string
	// OnCursor, if set, is called by Next and NextFrame when Cursor changes.
	OnCursor func(cursor string)

	client   *Client
	ready    chan struct{} // signaled when queue or err changes
	rejected error         // set once a CLOSED frame has been read

	// Guarded by client.mu.
	queue       []wire.RelayFrame
	queuedBytes int
	err         error // returned once queue is empty
}

// Subscribe sends a REQ and waits for EOSE. The error is a *RejectedError if the relay responds
// with CLOSED, or ErrOverflow if the stored events exceed 64 MiB. The subscription outlives ctx and
// lasts until it or the Client is closed.
func (c *Client) Subscribe(ctx context.Context, filters ...nostr.Filter) (*Subscription, error) {
	encoded := make([][]byte, len(filters))
	for i := range filters {
		encoded[i] = filters[i].AppendJSON(nil)
	}
	return c.SubscribeJSON(ctx, encoded...)
}

// SubscribeJSON is like Subscribe but takes each filter as a JSON object, which it sends verbatim.
func (c *Client) SubscribeJSON(ctx context.Context, filters ...[]byte) (*Subscription, error) {
	sub := c.register()
	req := nostr.AppendString([]byte(`["REQ",`), sub.ID)
	for _, filter := range filters {
		req = append(append(req, ','), filter...)
	}
	return c.open(ctx, sub, append(req, ']'))
}

// Resume is like Subscribe but uses the resume extension. An empty cursor starts a new
// subscription. Otherwise there are no stored events, and Next continues after the cursor.
func (c *Client) Resume(ctx context.Context, cursor string, filters ...nostr.Filter) (*Subscription, error) {
	sub := c.register()
	return c.open(ctx, sub, wire.AppendResumableReq(nil, sub.ID, cursor, filters...))
}

func (c *Client) open(ctx context.Context, sub *Subscription, req []byte) (*Subscription, error) {
	err := c.write(ctx, req)
	if err == nil {
		err = sub.readStored(ctx)
	}
	if err != nil {
		sub.Close(ctx)
		return nil, err
	}
	return sub, nil
}

// Query returns the stored events that match any filter, in the relay's order. It returns the same
// errors as Subscribe.
func (c *Client) Query(ctx context.Context, filters ...nostr.Filter) ([]Event, error) {
	sub, err := c.Subscribe(ctx, filters...)
	if err != nil {
		return nil, err
	}
	sub.Close(ctx)
	return sub.Stored, nil
}

// Count returns the number of stored events that match any filter, and the HyperLogLog registers if
// the relay sent them (NIP-45). A CLOSED response is a *RejectedError.
func (c *Client) Count(ctx context.Context, filters ...nostr.Filter) (count uint64, hll []byte, err error) {
	sub := c.register()
	defer sub.unregister()
	if err := c.write(ctx, wire.AppendCountReq(nil, sub.ID, filters...)); err != nil {
		return 0, nil, err
	}
	frame, err := sub.NextFrame(ctx)
	switch {
	case err != nil:
		return 0, nil, err
	case sub.rejected != nil:
		return 0, nil, sub.rejected
	case frame.Label != wire.LabelCount:
		return 0, nil, fmt.Errorf("expected COUNT, got %s", frame.Label)
	}
	return frame.Count, frame.HLL, nil
}

func (c *Client) register() *Subscription {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastSubID++
	sub := &Subscription{ID: "sub-" + strconv.Itoa(c.lastSubID), client: c, ready: make(chan struct{}, 1)}
	c.subs[sub.ID] = sub
	return sub
}

func (s *Subscription) unregister() {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	delete(s.client.subs, s.ID)
	s.err = errUnsubscribed
}

// readStored fills s.Stored until EOSE.
func (s *Subscription) readStored(ctx context.Context) error {
	for size := 0; size <= maxBufferBytes; {
		frame, err := s.NextFrame(ctx)
		switch {
		case err != nil:
			return err
		case s.rejected != nil:
			return s.rejected
		case frame.Label == wire.LabelEOSE:
			s.Hint = frame.Hint
			return nil
		case frame.Label == wire.LabelCursor:
			continue
		}
		size += frameSize(frame)
		if event, ok := s.client.conn.cfg.verify(frame.RawEvent); ok {
			s.Stored = append(s.Stored, event)
		}
	}
	return ErrOverflow
}

// Next waits for the next live event. It returns a *RejectedError once the relay has closed the
// subscription. Events that arrived before the connection closed are returned before ErrClosed.
func (s *Subscription) Next(ctx context.Context) (Event, error) {
	for s.rejected == nil {
		frame, err := s.NextFrame(ctx)
		if err != nil {
			return Event{}, err
		}
		if frame.Label == wire.LabelClosed || frame.Label == wire.LabelCursor {
			continue
		}
		if event, ok := s.client.conn.cfg.verify(frame.RawEvent); ok {
			return event, nil
		}
	}
	return Event{}, s.rejected
}

// NextFrame is like Next but returns the next frame of any type, including CLOSED, without
// verifying it.
func (s *Subscription) NextFrame(ctx context.Context) (wire.RelayFrame, error) {
	for {
		frame, ok, err := s.dequeue()
		if frame.Label == wire.LabelClosed {
			s.rejected = rejection(frame)
		}
		if frame.Label == wire.LabelCursor {
			s.Cursor = frame.Cursor
			if s.OnCursor != nil {
				s.OnCursor(s.Cursor)
			}
		}
		if ok || err != nil {
			return frame, err
		}
		if _, err := receive(ctx, s.client, s.ready); err != nil {
			return wire.RelayFrame{}, err
		}
	}
}

// Buffered returns the number of frames that NextFrame can return without waiting.
func (s *Subscription) Buffered() int {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	return len(s.queue)
}

// Close closes the subscription. It notifies the relay even if ctx is done.
func (s *Subscription) Close(ctx context.Context) {
	s.unregister()
	if s.rejected != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unsubscribeTimeout)
	defer cancel()
	// A failed write means that the connection is closed, which also closes the subscription.
	_ = s.client.conn.Write(ctx, wire.AppendClose(nil, s.ID))
}

// enqueue buffers a frame. The caller must hold s.client.mu.
func (s *Subscription) enqueue(frame wire.RelayFrame) {
	if s.queuedBytes+frameSize(frame) > maxBufferBytes {
		s.err = ErrOverflow
	}
	if s.err == nil {
		s.queue = append(s.queue, frame)
		s.queuedBytes += frameSize(frame)
	}
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

func (s *Subscription) dequeue() (frame wire.RelayFrame, ok bool, err error) {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	if len(s.queue) == 0 {
		return wire.RelayFrame{}, false, s.err
	}
	frame = s.queue[0]
	s.queue[0] = wire.RelayFrame{}
	s.queue = s.queue[1:]
	s.queuedBytes -= frameSize(frame)
	return frame, true, nil
}

// frameSize estimates the memory that a frame occupies, in bytes.
func frameSize(frame wire.RelayFrame) int {
	const overhead = 256
	return overhead + len(frame.RawEvent) + len(frame.Message) + len(frame.Cursor) + len(frame.Negentropy)
}
