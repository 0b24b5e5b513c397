package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/lifecycle"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/internal/local"
)

// Probes are well-behaved clients that measure latency during an attack. Their load is kept low so
// that the results reflect the relay rather than CPU contention.
const (
	probePairs      = 4
	probeReaders    = 4
	publishInterval = 200 * time.Millisecond
	queryInterval   = 200 * time.Millisecond
	// lossTimeout is how long a probe waits before it counts an event as lost.
	lossTimeout = time.Minute
)

// probeLatencies collects the samples of one phase.
type probeLatencies struct {
	mu                 sync.Mutex // guards the samples while probes run
	deliver, ok, query samples
}

func (o *probeLatencies) record(list *samples, d time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	list.add(d)
}

// probes holds one relay's probe clients. Their connections persist across rounds.
type probes struct {
	pairs      []*pair
	readers    []*user
	stored     nostr.Filter  // the readers' query
	offset     time.Duration // start delay that staggers the two relays' probes
	lost       int
	duplicates int
}

// pair is a publisher and a subscriber that receives only that publisher's events.
type pair struct {
	publisher, subscriber *user
	delivered             map[nostr.ID]bool // events delivered in any round
	published             int
}

// storedEvents is the number of events that each reader query must return.
const storedEvents = 100

func connectProbes(ctx context.Context, s *local.Server) (_ *probes, err error) {
	g := &probes{}
	defer func() {
		if err != nil {
			g.close()
		}
	}()
	for range probePairs {
		p := &pair{delivered: map[nostr.ID]bool{}}
		g.pairs = append(g.pairs, p)
		if p.publisher, err = connect(ctx, s.URL()); err != nil {
			return nil, err
		}
		if p.subscriber, err = connect(ctx, s.URL()); err != nil {
			return nil, err
		}
		since := time.Now().Unix() - 3600
		filter := nostr.Filter{
			Authors: []nostr.PubKey{p.publisher.secret.PubKey()},
			Kinds:   []nostr.Kind{nostr.KindText},
			Since:   &since,
		}
		if _, err := p.subscriber.subscribe(ctx, "live", filter); err != nil {
			return nil, err
		}
	}
	writer, err := connect(ctx, s.URL())
	if err != nil {
		return nil, err
	}
	defer writer.Close()
	for i := range storedEvents {
		event := sampleEvent(i)
		if err := event.Sign(writer.secret); err != nil {
			return nil, err
		}
		if err := writer.Write(ctx, wire.AppendClientEvent(nil, event.AppendJSON(nil))); err != nil {
			return nil, err
		}
		if ok, err := writer.Expect(ctx, wire.LabelOK); err != nil || !ok.OK {
			return nil, errors.Join(err, fmt.Errorf("event rejected: %s", ok.Message))
		}
	}
	g.stored = nostr.Filter{Authors: []nostr.PubKey{writer.secret.PubKey()}}
	for range probeReaders {
		reader, err := connect(ctx, s.URL())
		if err != nil {
			return nil, err
		}
		g.readers = append(g.readers, reader)
	}
	return g, nil
}

func (g *probes) close() {
	for _, p := range g.pairs {
		for _, c := range []*user{p.publisher, p.subscriber} {
			if c != nil {
				c.Close()
			}
		}
	}
	for _, r := range g.readers {
		r.Close()
	}
}

// warmUp runs one query on each of the given number of concurrent, short-lived connections.
func (g *probes) warmUp(ctx context.Context, url string, clients int) error {
	group, ctx := errgroup.WithContext(ctx)
	for range clients {
		group.Go(func() error {
			c, err := connect(ctx, url)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.subscribe(ctx, "stored", g.stored)
			return err
		})
	}
	return group.Wait()
}

// run generates load for the given duration and waits for outstanding responses. It records
// latencies unless they are nil. It fails if a probe is rejected or disconnected.
func (g *probes) run(ctx context.Context, duration time.Duration, latencies *probeLatencies) error {
	end := time.Now().Add(duration)
	ctx, cancel := context.WithDeadline(ctx, end.Add(lossTimeout))
	defer cancel()
	if latencies == nil {
		latencies = &probeLatencies{}
	}
	var mu sync.Mutex // guards g.lost and g.duplicates
	group, gctx := errgroup.WithContext(ctx)
	// Stagger the probes so that they do not act in lockstep.
	at := func(i, count int, interval time.Duration) time.Duration {
		return g.offset + interval*time.Duration(i)/time.Duration(count)
	}
	for i, p := range g.pairs {
		group.Go(func() error {
			if !lifecycle.Sleep(gctx, at(2*i, 2*len(g.pairs), publishInterval)) {
				return gctx.Err()
			}
			lost, duplicates, err := p.run(gctx, int(duration/publishInterval), latencies)
			mu.Lock()
			defer mu.Unlock()
			g.lost += lost
			g.duplicates += duplicates
			return err
		})
	}
	for i, r := range g.readers {
		group.Go(func() error {
			if !lifecycle.Sleep(gctx, at(2*i+1, 2*len(g.readers), queryInterval)) {
				return gctx.Err()
			}
			return query(gctx, r, i, g.stored, end, latencies)
		})
	}
	return group.Wait()
}

// run publishes events at a fixed rate and checks their delivery.
func (p *pair) run(ctx context.Context, events int, latencies *probeLatencies) (lost, duplicates int, err error) {
	var mu sync.Mutex // guards sent
	sent := make(map[nostr.ID]time.Time, events)
	at := func(id nostr.ID) time.Time {
		mu.Lock()
		defer mu.Unlock()
		return sent[id]
	}
	group, gctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		tick := time.NewTicker(publishInterval)
		defer tick.Stop()
		for range events {
			event := sampleEvent(p.published)
			p.published++
			event.CreatedAt = time.Now().Unix()
			if err := event.Sign(p.publisher.secret); err != nil {
				return err
			}
			select {
			case <-tick.C:
			case <-gctx.Done():
				return gctx.Err()
			}
			mu.Lock()
			sent[event.ID] = time.Now()
			mu.Unlock()
			if err := p.publisher.Write(gctx, wire.AppendClientEvent(nil, event.AppendJSON(nil))); err != nil {
				return fmt.Errorf("publish: %w", err)
			}
		}
		return nil
	})
	group.Go(func() error {
		for range events {
			ok, err := p.publisher.Expect(gctx, wire.LabelOK)
			if err != nil {
				return fmt.Errorf("wait for OK: %w", err)
			}
			if !ok.OK {
				return fmt.Errorf("probe event rejected: %s", ok.Message)
			}
			latencies.record(&latencies.ok, time.Since(at(ok.EventID)))
		}
		return nil
	})
	delivered := 0
	group.Go(func() error {
		for delivered < events {
			frame, err := p.subscriber.Expect(gctx, wire.LabelEvent)
			if err != nil {
				return fmt.Errorf("wait for delivery: %w", err)
			}
			if p.delivered[frame.EventID] {
				duplicates++
				continue
			}
			p.delivered[frame.EventID] = true
			delivered++
			latencies.record(&latencies.deliver, time.Since(at(frame.EventID)))
		}
		return nil
	})
	err = group.Wait()
	return events - delivered, duplicates, err
}

// query repeats a query at a fixed rate until end.
func query(
	ctx context.Context, c *user, reader int, filter nostr.Filter, end time.Time, latencies *probeLatencies,
) error {
	tick := time.NewTicker(queryInterval)
	defer tick.Stop()
	for i := 0; time.Now().Before(end); i++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		id := fmt.Sprintf("%d-%d", reader, i)
		start := time.Now()
		n, err := c.subscribe(ctx, id, filter)
		if err != nil {
			return fmt.Errorf("query: %w", err)
		}
		if n != storedEvents {
			return fmt.Errorf("query returned %d of %d stored events", n, storedEvents)
		}
		latencies.record(&latencies.query, time.Since(start))
		if err := c.Write(ctx, wire.AppendClose(nil, id)); err != nil {
			return err
		}
	}
	return nil
}
