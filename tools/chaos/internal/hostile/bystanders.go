package hostile

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/client"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

const (
	bystanderPairs = 4
	roundInterval  = 200 * time.Millisecond
	// lossTimeout is how long a bystander waits before it counts an event or a response as lost.
	lossTimeout = time.Minute
	// storedEvents is the number of events that each query must return.
	storedEvents = 100
)

// bystanders are the well-behaved clients. They connect before the attacks and never retry.
type bystanders struct {
	url       string
	pairs     []*pair
	stored    nostr.Filter // matches storedEvents events
	delivered atomic.Int64
}

// pair is a publisher and a subscriber that receives only that publisher's events.
type pair struct {
	publisher, subscriber *user
}

// prepare stores the events for the queries, and connects the pairs. Call close even after an error.
func (b *bystanders) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	writer, err := connect(ctx, b.url)
	if err != nil {
		return err
	}
	defer writer.Close()
	b.stored = writer.ownEvents()
	for range storedEvents {
		if _, err := writer.publish(ctx); err != nil {
			return err
		}
	}
	for range bystanderPairs {
		p := &pair{}
		if p.publisher, err = connect(ctx, b.url); err != nil {
			return err
		}
		if p.subscriber, err = connect(ctx, b.url); err != nil {
			p.publisher.Close()
			return err
		}
		b.pairs = append(b.pairs, p)
		if err := p.subscriber.subscribe(ctx, "live", p.publisher.ownEvents(), 0); err != nil {
			return err
		}
	}
	return b.warmUp(ctx)
}

// warmUp runs concurrent queries, so that pools that grow on first use are not mistaken for a leak.
func (b *bystanders) warmUp(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for range sockets {
		group.Go(func() error {
			u, err := connect(ctx, b.url)
			if err != nil {
				return err
			}
			defer u.Close()
			return u.subscribe(ctx, "stored", b.stored, storedEvents)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// The closed connections' goroutines must end before the caller counts goroutines.
	<-time.After(2 * time.Second)
	return nil
}

func (b *bystanders) close() {
	for _, p := range b.pairs {
		p.publisher.Close()
		p.subscriber.Close()
	}
}

// repeat runs rounds until stop is closed.
func (b *bystanders) repeat(ctx context.Context, p *pair, stop <-chan struct{}) error {
	for {
		if err := b.round(ctx, p); err != nil {
			return fmt.Errorf("bystander: %w", err)
		}
		select {
		case <-stop:
			return nil
		case <-time.After(roundInterval):
		}
	}
}

// round publishes an event, waits for its delivery and runs a query. A duplicate delivery fails the
// next round, because it arrives in place of that round's event.
func (b *bystanders) round(ctx context.Context, p *pair) error {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	id, err := p.publisher.publish(ctx)
	if err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	frame, err := p.subscriber.Expect(ctx, wire.LabelEvent)
	if err != nil {
		return fmt.Errorf("wait for delivery: %w", err)
	}
	if frame.EventID != id {
		return fmt.Errorf("received event %s instead of %s", frame.EventID, id)
	}
	b.delivered.Add(1)
	subscription := rand.Text()
	if err := p.publisher.subscribe(ctx, subscription, b.stored, storedEvents); err != nil {
		return fmt.Errorf("query: %w", err)
	}
	return p.publisher.Write(ctx, wire.AppendClose(nil, subscription))
}

// user is an authenticated connection with its own key. It reads raw frames, so it sees duplicates.
type user struct {
	*client.Conn
	key *nostr.SecretKey
}

func connect(ctx context.Context, url string) (*user, error) {
	key, err := nostr.GenerateSecretKey()
	if err != nil {
		return nil, err
	}
	conn, err := client.Dial(ctx, client.Config{URL: url, Key: key})
	if err != nil {
		return nil, err
	}
	if err := conn.Authenticate(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return &user{Conn: conn, key: key}, nil
}

func (u *user) ownEvents() nostr.Filter {
	return nostr.Filter{Authors: []nostr.PubKey{u.key.PubKey()}, Kinds: []nostr.Kind{nostr.KindText}}
}

// publish sends a new note and waits until the relay accepts it.
func (u *user) publish(ctx context.Context) (nostr.ID, error) {
	event := nostr.Event{Kind: nostr.KindText, CreatedAt: time.Now().Unix(), Content: rand.Text()}
	if err := event.Sign(u.key); err != nil {
		return event.ID, err
	}
	if err := u.Write(ctx, wire.AppendClientEvent(nil, event.AppendJSON(nil))); err != nil {
		return event.ID, err
	}
	verdict, err := u.Expect(ctx, wire.LabelOK)
	if err == nil && !verdict.OK {
		err = fmt.Errorf("event rejected: %s", verdict.Message)
	}
	return event.ID, err
}

// subscribe sends a REQ, and fails unless exactly want events precede its EOSE.
func (u *user) subscribe(ctx context.Context, id string, filter nostr.Filter, want int) error {
	if err := u.Write(ctx, wire.AppendReq(nil, id, filter)); err != nil {
		return err
	}
	for range want {
		if _, err := u.Expect(ctx, wire.LabelEvent); err != nil {
			return err
		}
	}
	_, err := u.Expect(ctx, wire.LabelEOSE)
	return err
}
