package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
)

// topics is the number of distinct t tag values among the sample events.
const topics = 500

// sampleEvent returns the ith unsigned sample, a typical text note.
func sampleEvent(i int) nostr.Event {
	const text = "the quick brown fox jumps over the lazy dog, and the dog does not mind at all"
	return nostr.Event{
		Kind:      nostr.KindText,
		CreatedAt: time.Now().Unix() - int64(i%600),
		Tags:      nostr.Tags{{"t", fmt.Sprintf("topic-%d", i%topics)}, {"client", "bench"}},
		Content:   fmt.Sprintf("message %d: %s", i, text),
	}
}

const (
	ingestPublishers = 16
	// ingestWindow is the maximum number of unacknowledged events per publisher.
	ingestWindow = 64
)

// measureIngest publishes pre-signed events over several connections and returns the events per
// second. It checks that every acknowledged event is stored.
func measureIngest(ctx context.Context, url string, events int) (float64, error) {
	clients := make([]*user, ingestPublishers)
	frames := make([][][]byte, ingestPublishers)
	ids := make([][]nostr.ID, ingestPublishers)
	group, gctx := errgroup.WithContext(ctx)
	for p := range clients {
		group.Go(func() error {
			secret, err := nostr.GenerateSecretKey()
			if err != nil {
				return err
			}
			for i := p; i < events; i += ingestPublishers {
				event := sampleEvent(i)
				if err := event.Sign(secret); err != nil {
					return err
				}
				frames[p] = append(frames[p], wire.AppendClientEvent(nil, event.AppendJSON(nil)))
				ids[p] = append(ids[p], event.ID)
			}
			// Connect last. On a slow machine, signing outlasts the gateway's ping timeout.
			clients[p], err = connectAs(gctx, url, secret)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}

	started := time.Now()
	group, gctx = errgroup.WithContext(ctx)
	for p, c := range clients {
		defer c.Close()
		group.Go(func() error { return publishAll(gctx, c, frames[p], ids[p]) })
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}
	elapsed := time.Since(started)

	reader, err := connect(ctx, url)
	if err != nil {
		return 0, err
	}
	defer reader.Close()
	for p, c := range clients {
		author := c.secret.PubKey()
		filter := nostr.Filter{Authors: []nostr.PubKey{author}}
		if err := reader.Write(ctx, wire.AppendCountReq(nil, "count", filter)); err != nil {
			return 0, err
		}
		count, err := reader.Expect(ctx, wire.LabelCount)
		if err != nil {
			return 0, err
		}
		if want := uint64(len(ids[p])); count.Count != want {
			return 0, fmt.Errorf("%d events from %s were acknowledged but %d are stored", want, author, count.Count)
		}
	}
	return float64(events) / elapsed.Seconds(), nil
}

// publishAll sends the frames with at most ingestWindow in flight and requires each to be accepted.
func publishAll(ctx context.Context, c *user, frames [][]byte, ids []nostr.ID) error {
	inFlight := make(chan struct{}, ingestWindow)
	var mu sync.Mutex // guards sent
	sent := make(map[nostr.ID]bool, ingestWindow)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for i, frame := range frames {
			select {
			case inFlight <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			mu.Lock()
			sent[ids[i]] = true
			mu.Unlock()
			if err := c.Write(ctx, frame); err != nil {
				return err
			}
		}
		return nil
	})
	group.Go(func() error {
		for range frames {
			ok, err := c.Expect(ctx, wire.LabelOK)
			if err != nil {
				return err
			}
			if !ok.OK {
				return fmt.Errorf("event %s rejected: %s", ok.EventID, ok.Message)
			}
			mu.Lock()
			known := sent[ok.EventID]
			delete(sent, ok.EventID)
			mu.Unlock()
			if !known {
				return fmt.Errorf("duplicate OK for %s", ok.EventID)
			}
			<-inFlight
		}
		return nil
	})
	return group.Wait()
}
