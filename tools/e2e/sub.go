package e2e

import (
	"fmt"
	"iter"

	"github.com/stretchr/testify/require"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/testkit/jobtest"
)

// Sub is an open subscription.
type Sub struct {
	// ID is the subscription ID.
	ID string
	// Stored holds the events received before EOSE, in order.
	Stored []*nostr.Event
	// Hint is the NIP-67 hint in the EOSE.
	Hint wire.Hint

	client *Client
	sub    *client.Subscription
}

// Subscribe sends a REQ and waits for EOSE.
func (c *Client) Subscribe(filters ...nostr.Filter) *Sub {
	c.tb.Helper()
	return c.newSub(c.relay.Subscribe(waitContext(c.tb), filters...))
}

// SubscribeRaw is like Subscribe but takes the filter as JSON.
func (c *Client) SubscribeRaw(filter string) *Sub {
	c.tb.Helper()
	return c.newSub(c.relay.SubscribeJSON(waitContext(c.tb), []byte(filter)))
}

func (c *Client) newSub(sub *client.Subscription, err error) *Sub {
	c.tb.Helper()
	require.NoError(c.tb, err, "subscribe")
	return &Sub{ID: sub.ID, Stored: unwrap(sub.Stored), Hint: sub.Hint, client: c, sub: sub}
}

func unwrap(received []client.Event) []*nostr.Event {
	var events []*nostr.Event
	for _, event := range received {
		events = append(events, event.Event)
	}
	return events
}

// RequireRejected sends a REQ, requires the relay to respond with CLOSED, and returns the reason.
func (c *Client) RequireRejected(filters ...nostr.Filter) string {
	c.tb.Helper()
	_, err := c.TryQuery(filters...)
	var rejected *client.RejectedError
	require.ErrorAs(c.tb, err, &rejected)
	require.NotEmpty(c.tb, rejected.Message)
	return rejected.Message
}

// Query returns the stored events that match any filter.
func (c *Client) Query(filters ...nostr.Filter) []*nostr.Event {
	c.tb.Helper()
	events, err := c.TryQuery(filters...)
	require.NoError(c.tb, err, "query")
	return events
}

// TryQuery is like Query but returns an error if the relay rejects the query or disconnects.
func (c *Client) TryQuery(filters ...nostr.Filter) ([]*nostr.Event, error) {
	events, err := c.relay.Query(waitContext(c.tb), filters...)
	return unwrap(events), err
}

// QueryUntil repeats a query until it succeeds with a result that satisfies done. Losing the
// connection fails the test.
func (c *Client) QueryUntil(done func([]*nostr.Event) bool, filters ...nostr.Filter) []*nostr.Event {
	c.tb.Helper()
	events, err := poll(c.tb, func() ([]*nostr.Event, error) {
		events, err := c.TryQuery(filters...)
		require.NotErrorIs(c.tb, err, client.ErrClosed)
		if err == nil && !done(events) {
			err = fmt.Errorf("condition not met by the %d events returned", len(events))
		}
		return events, err
	})
	require.NoError(c.tb, err)
	return events
}

// Count returns the number of stored events that match any filter (NIP-45).
func (c *Client) Count(filters ...nostr.Filter) uint64 {
	c.tb.Helper()
	count, _ := c.CountHLL(filters...)
	return count
}

// CountHLL is like Count but also returns the HyperLogLog registers, or nil if there are none.
func (c *Client) CountHLL(filters ...nostr.Filter) (count uint64, hll []byte) {
	c.tb.Helper()
	count, hll, err := c.relay.Count(waitContext(c.tb), filters...)
	require.NoError(c.tb, err, "count")
	return count, hll
}

// Next waits for the next frame, which must be an event.
func (s *Sub) Next() *nostr.Event {
	s.client.tb.Helper()
	defer jobtest.Await(s.client.tb)()
	event, err := s.sub.Next(waitContext(s.client.tb))
	require.NoError(s.client.tb, err, "wait for an event on %s", s.ID)
	return event.Event
}

// NextFrame waits for the next frame of any type.
func (s *Sub) NextFrame() wire.RelayFrame {
	s.client.tb.Helper()
	defer jobtest.Await(s.client.tb)()
	frame, err := s.sub.NextFrame(waitContext(s.client.tb))
	require.NoError(s.client.tb, err, "wait for a frame on %s", s.ID)
	return frame
}

// Drain yields the unread frames without waiting for more.
func (s *Sub) Drain() iter.Seq[wire.RelayFrame] {
	return func(yield func(wire.RelayFrame) bool) {
		for s.sub.Buffered() > 0 {
			if !yield(s.NextFrame()) {
				return
			}
		}
	}
}

// RequireEmpty fails the test if there is an unread frame. It does not wait.
func (s *Sub) RequireEmpty() {
	s.client.tb.Helper()
	for frame := range s.Drain() {
		require.Fail(s.client.tb, "unexpected frame", "%s %s %s", frame.Label, frame.Message, frame.RawEvent)
	}
}

// Close sends CLOSE. Later frames are still buffered, so a test can check that none arrive.
func (s *Sub) Close() {
	s.client.tb.Helper()
	require.NoError(s.client.tb, s.client.conn.Write(waitContext(s.client.tb), wire.AppendClose(nil, s.ID)))
}
