package sdk

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
)

// Inbox is the progress of [Client.Mentions]. Save it as JSON to continue in another process.
type Inbox struct {
	// Since is the Unix time of the earliest message to deliver. Zero is replaced with the current
	// time.
	Since int64 `json:"since"`
	// Channels holds the position in each channel that has had a message.
	Channels map[string]Position `json:"channels,omitempty"`
}

// MentionOptions configures [Client.Mentions]. The zero value is valid.
type MentionOptions struct {
	// Inbox, if set, is where the iteration continues. In the loop body, it includes the current
	// message and no later one.
	Inbox *Inbox
}

// Mentions iterates over other users' messages that mention the user or arrive in a direct message
// conversation. It watches the channels that the user is a member of, including those joined later,
// with one subscription each. Delivery and errors are as for [Client.Subscribe].
//
// It skips a message that was edited before the loop reached it, for example while the program was stopped.
// Nobody sees the original text anymore, and the edit may come from a weaker credential than the message.
//
// Anyone can add the user to channels, so there can be more channels than the relay allows
// subscriptions. The remaining channels then wait for a free subscription.
func (c *Client) Mentions(ctx context.Context, opts MentionOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		m := &mentions{
			client: c, inbox: cmp.Or(opts.Inbox, &Inbox{}), yield: yield,
			steps: make(chan func() error), watched: map[string]context.CancelFunc{},
			waiting: map[string]bool{},
		}
		defer m.running.Wait()
		defer cancel()
		m.inbox.Since = cmp.Or(m.inbox.Since, time.Now().Unix())
		if m.inbox.Channels == nil {
			m.inbox.Channels = map[string]Position{}
		}
		err := m.readCapacity(ctx)
		m.running.Go(func() { m.followMemberships(ctx) })
		for err == nil {
			select {
			case step := <-m.steps:
				err = step()
				m.watchWaiting(ctx)
			case <-ctx.Done():
				return
			}
		}
		if ctx.Err() == nil && !errors.Is(err, errStopped) {
			yield(Event{}, err)
		}
	}
}

// mentions merges subscriptions. Their goroutines send steps to the iterating goroutine, which owns
// all fields except client, steps and running.
type mentions struct {
	client  *Client
	inbox   *Inbox
	yield   func(Event, error) bool
	watched map[string]context.CancelFunc // by channel ID
	steps   chan func() error
	running sync.WaitGroup

	capacity int             // maximum size of watched
	waiting  map[string]bool // joined channels that are not watched
}

// do runs step on the iterating goroutine, unless ctx is done by then.
func (m *mentions) do(ctx context.Context, step func() error) {
	guarded := func() (err error) {
		if ctx.Err() == nil {
			err = step()
		}
		return err
	}
	select {
	case m.steps <- guarded:
	case <-ctx.Done():
	}
}

func (m *mentions) followMemberships(ctx context.Context) {
	opts := SubscribeOptions{OnReady: func(resumed bool) {
		if !resumed {
			m.do(ctx, func() error { return m.watchJoined(ctx) })
		}
	}}
	notices := m.client.addressedToUser(nostr.KindMemberAdded, nostr.KindMemberRemoved)
	for notice, err := range m.client.Subscribe(ctx, notices, opts) {
		m.do(ctx, func() error {
			if err != nil {
				return err
			}
			channel, _ := notice.Channel()
			m.unwatch(channel)
			if notice.Kind == nostr.KindMemberAdded {
				m.watch(ctx, channel)
				return nil
			}
			// Notices can arrive out of order, so the user may have been added again.
			return m.watchJoined(ctx, channel)
		})
	}
}

// watchJoined watches the user's channels, or only the user's channels that are among ids.
func (m *mentions) watchJoined(ctx context.Context, ids ...string) error {
	for channel, err := range m.client.ListChannels(ctx, api.ChannelQuery{Joined: true, IDs: ids}) {
		if err != nil {
			return err
		}
		if m.watched[channel.ID] == nil {
			m.watch(ctx, channel.ID)
		}
	}
	return nil
}

func (m *mentions) unwatch(channel string) {
	delete(m.waiting, channel)
	if cancel := m.watched[channel]; cancel != nil {
		cancel()
		delete(m.watched, channel)
	}
}

func (m *mentions) watch(ctx context.Context, channel string) {
	if len(m.watched) >= m.capacity {
		m.waiting[channel] = true
		return
	}
	delete(m.waiting, channel)
	ctx, m.watched[channel] = context.WithCancel(ctx)
	position := m.inbox.Channels[channel]
	position.Since = cmp.Or(position.Since, m.inbox.Since)
	m.running.Go(func() {
		err := m.followChannel(ctx, channel, &position)
		m.do(ctx, func() error {
			m.unwatch(channel)
			if errors.Is(err, ErrDenied) || errors.Is(err, ErrNotFound) {
				return nil // losing access to the whole community also ends followMemberships
			}
			return err
		})
	})
}

func (m *mentions) followChannel(ctx context.Context, id string, position *Position) error {
	channel, err := m.client.Channel(ctx, id)
	if err != nil {
		return err
	}
	filters := []nostr.Filter{Tagged('h', []string{id}, messageKinds...)}
	if !channel.IsDM() {
		filters[0].Tags = append(filters[0].Tags, m.client.addressedToUser().Tags...)
	}
	for event, err := range m.client.subscribe(ctx, filters, SubscribeOptions{Position: position}) {
		if err != nil {
			return err
		}
		snapshot := *position
		m.do(ctx, func() error {
			skips, err := m.skips(ctx, event)
			if err != nil {
				return err
			}
			m.inbox.Channels[id] = snapshot
			if !skips && !m.yield(event, nil) {
				return errStopped
			}
			return nil
		})
	}
	return nil
}

// skips reports whether a message is the user's own, or has been edited.
func (m *mentions) skips(ctx context.Context, message Event) (bool, error) {
	if message.PubKey == m.client.PubKey() {
		return true, nil
	}
	var edit *Event
	err := m.client.Retry(ctx, IsTemporary, func() (err error) { // as patient as the subscription
		edit, err = m.client.LatestEdit(ctx, message.ID)
		return err
	})
	return edit != nil, err
}
