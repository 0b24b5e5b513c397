package sdk

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
)

// SubscribeOptions configures a subscription. The zero value delivers events from now on.
type SubscribeOptions struct {
	// History is the number of stored events that a new subscription delivers first.
	History int
	// Position, if set, is where the subscription continues, and is updated as it runs. In the loop
	// body, it includes the current event, so save it after handling that event.
	Position *Position
	// OnReady, if set, is called from the iterating goroutine each time the relay has accepted the
	// subscription. resumed reports whether it continues from a cursor.
	OnReady func(resumed bool)
}

// errStopped means that the consumer has left its loop.
var errStopped = errors.New("iteration stopped")

// Subscribe iterates over the live events that match filter, reconnecting as needed. The iteration
// stops without an error when ctx is done, and with an error if the relay rejects the subscription
// permanently.
//
// Each event is delivered once, except that a reminder is delivered again when it is due. After a
// reconnect, the relay replays the missed events from a cursor. If the cursor has expired,
// Subscribe loads them by timestamp instead. That misses events dated before the subscription
// began, and kinds that can be backdated by more than 15 minutes. Ephemeral events are never
// replayed.
func (c *Client) Subscribe(ctx context.Context, filter nostr.Filter, opts SubscribeOptions) iter.Seq2[Event, error] {
	return c.subscribe(ctx, []nostr.Filter{filter}, opts)
}

// subscribe is like Subscribe for the events that match any of the filters.
func (c *Client) subscribe(ctx context.Context, filters []nostr.Filter, opts SubscribeOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		s := &subscription{
			client: c, filters: filters, opts: opts, yield: yield,
			position: newTracker(cmp.Or(opts.Position, &Position{})), delays: new(Backoff),
		}
		err := c.retry(ctx, s.delays, s.canRetry, func() error { return s.run(ctx) })
		if ctx.Err() == nil && !errors.Is(err, errStopped) {
			yield(Event{}, err)
		}
	}
}

// subscription holds the state that survives reconnects.
type subscription struct {
	client   *Client
	filters  []nostr.Filter
	opts     SubscribeOptions
	yield    func(Event, error) bool
	position *tracker
	delays   *Backoff
}

func (s *subscription) canRetry(err error) bool {
	// An overflow before the first EOSE would only repeat.
	return IsTemporary(err) || errors.Is(err, client.ErrOverflow) && s.position.Since != 0
}

// run delivers events until the REQ fails. If the relay rejects the cursor, it asks for a new
// cursor, and then tries without the extension. It always returns an error.
func (s *subscription) run(ctx context.Context) error {
	conn, err := s.client.socket(ctx)
	if err != nil {
		return err
	}
	for resumable := true; ; {
		err := s.request(ctx, conn, resumable)
		if !resumable || !errors.Is(err, ErrInvalid) {
			return err
		}
		resumable = s.position.Cursor != ""
		s.position.Cursor = ""
	}
}

func (s *subscription) request(ctx context.Context, conn *client.Client, resumable bool) (err error) {
	filters := slices.Clone(s.filters)
	began := time.Now()
	resumed := s.position.Cursor != ""
	for i := range filters {
		filters[i].Limit = new(0)
		if s.position.Since == 0 {
			filters[i].Limit = &s.opts.History
		}
	}
	var sub *client.Subscription
	if resumable {
		sub, err = conn.Resume(ctx, s.position.Cursor, filters...)
	} else {
		sub, err = conn.Subscribe(ctx, filters...)
	}
	if err != nil {
		return err
	}
	defer sub.Close(ctx)
	if s.opts.OnReady != nil {
		s.opts.OnReady(resumed)
	}
	if !resumed {
		if err := s.catchUp(ctx, sub, began); err != nil {
			return err
		}
	}
	advance := func(cursor string) {
		s.position.advance(cursor)
		s.delays.Reset()
	}
	for sub.OnCursor = advance; ; {
		if s.position.Cursor == "" { // the relay does not send cursors
			advance("")
		}
		event, err := sub.Next(ctx)
		if err != nil {
			return err
		}
		if err := s.deliver(event); err != nil {
			return err
		}
	}
}

// catchUp delivers the stored events that precede sub's live events.
func (s *subscription) catchUp(ctx context.Context, sub *client.Subscription, began time.Time) error {
	stored := sub.Stored
	if s.position.Since == 0 {
		s.position.Since = began.Unix()
	} else {
		stored = nil
		for _, missed := range s.filters {
			missed.Limit = nil
			missed.Since = new(s.position.Since)
			events, err := Collect(s.client.Events(ctx, missed))
			if err != nil {
				return err
			}
			stored = append(stored, events...)
		}
	}
	SortChronologically(stored)
	for _, event := range stored {
		if err := s.deliver(event); err != nil {
			return err
		}
	}
	s.position.advance(sub.Cursor)
	return nil
}

func (s *subscription) deliver(event Event) error {
	wanted := slices.ContainsFunc(s.filters, func(f nostr.Filter) bool { return matches(&f, event.Event) })
	if wanted && s.position.record(event.Event) && !s.yield(event, nil) {
		return errStopped
	}
	return nil
}
