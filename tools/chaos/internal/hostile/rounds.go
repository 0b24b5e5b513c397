package hostile

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/chaos/internal/bystander"
	"github.com/apiary-relay/apiary/tools/internal/sim"
)

const (
	bystanderPairs = 4
	roundInterval  = 200 * time.Millisecond
	// lossTimeout is how long a bystander waits before it counts an event or a response as lost.
	lossTimeout = time.Minute
	// storedEvents is the number of events that each query must return.
	storedEvents = 100
)

// chat holds the well-behaved clients. They connect before the attacks and never retry.
type chat struct {
	url       string
	users     []*sim.RawUser
	rounds    []bystander.Operation // one for each pair of a publisher and a subscriber
	stored    nostr.Filter          // matches storedEvents events
	delivered atomic.Int64
}

// prepare stores the events for the queries, and connects the pairs. Call close even after an error.
func (c *chat) prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	writer, err := sim.ConnectRaw(ctx, c.url)
	if err != nil {
		return err
	}
	defer writer.Close()
	c.stored = notesBy(writer)
	for range storedEvents {
		if err := writer.Publish(ctx, newNote(writer)); err != nil {
			return err
		}
	}
	for range 2 * bystanderPairs {
		u, err := sim.ConnectRaw(ctx, c.url)
		if err != nil {
			return err
		}
		c.users = append(c.users, u)
	}
	for pair := range slices.Chunk(c.users, 2) {
		if err := subscribe(ctx, pair[1], "live", notesBy(pair[0]), 0); err != nil {
			return err
		}
		round := func(ctx context.Context) error { return c.round(ctx, pair[0], pair[1]) }
		c.rounds = append(c.rounds, bystander.Operation{Name: "bystander", Do: round})
	}
	return c.warmUp(ctx)
}

// warmUp runs concurrent queries, so that pools that grow on first use are not mistaken for a leak.
func (c *chat) warmUp(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for range sockets {
		group.Go(func() error {
			u, err := sim.ConnectRaw(ctx, c.url)
			if err != nil {
				return err
			}
			defer u.Close()
			return subscribe(ctx, u, "stored", c.stored, storedEvents)
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// The closed connections' goroutines must end before the caller counts goroutines.
	<-time.After(2 * time.Second)
	return nil
}

func (c *chat) close() {
	for _, u := range c.users {
		u.Close()
	}
}

// round publishes an event, waits for its delivery and runs a query. A duplicate delivery fails the
// next round, because it arrives in place of that round's event.
func (c *chat) round(ctx context.Context, publisher, subscriber *sim.RawUser) error {
	note := newNote(publisher)
	if err := publisher.Publish(ctx, note); err != nil {
		return fmt.Errorf("publish: %w", err)
	}
	frame, err := subscriber.Expect(ctx, wire.LabelEvent)
	if err != nil {
		return fmt.Errorf("wait for delivery: %w", err)
	}
	if frame.EventID != note.ID {
		return fmt.Errorf("received event %s instead of %s", frame.EventID, note.ID)
	}
	c.delivered.Add(1)
	subscription := rand.Text()
	if err := subscribe(ctx, publisher, subscription, c.stored, storedEvents); err != nil {
		return fmt.Errorf("query: %w", err)
	}
	return publisher.Write(ctx, wire.AppendClose(nil, subscription))
}

func newNote(u *sim.RawUser) *nostr.Event { return sim.NewEvent(u.Key, nostr.KindText, rand.Text()) }

func notesBy(u *sim.RawUser) nostr.Filter {
	return nostr.Filter{Authors: []nostr.PubKey{u.Key.PubKey()}, Kinds: []nostr.Kind{nostr.KindText}}
}

// subscribe sends a REQ, and fails unless exactly want events precede its EOSE.
func subscribe(ctx context.Context, u *sim.RawUser, id string, filter nostr.Filter, want int) error {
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
