package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/tools/bench/internal/target"
)

// verifyRates holds the events decoded and verified per second on one goroutine.
type verifyRates struct{ single, batched float64 }

// The size and number of authors of a typical ingest batch under load.
const (
	verifyBatch   = 64
	verifyAuthors = 16
)

// measureVerify compares individual and batch verification for four seconds. It alternates between
// the two so that machine noise affects both equally.
func measureVerify(ctx context.Context) (verifyRates, error) {
	secrets := make([]*nostr.SecretKey, verifyAuthors)
	for i := range secrets {
		var err error
		if secrets[i], err = nostr.GenerateSecretKey(); err != nil {
			return verifyRates{}, err
		}
	}
	raws := make([][]byte, verifyBatch)
	for i := range raws {
		event := sampleEvent(i)
		if err := event.Sign(secrets[i%verifyAuthors]); err != nil {
			return verifyRates{}, err
		}
		raws[i] = event.AppendJSON(nil)
	}
	limits := wire.DefaultLimits()
	events := make([]*nostr.Event, len(raws))
	decode := func() error {
		for i, raw := range raws {
			var err error
			if events[i], err = wire.DecodeEvent(raw, limits); err != nil {
				return err
			}
		}
		return nil
	}
	var single, batched time.Duration
	rounds := 0
	for ; single+batched < 4*time.Second; rounds++ {
		if err := ctx.Err(); err != nil {
			return verifyRates{}, err
		}
		started := time.Now()
		if err := decode(); err != nil {
			return verifyRates{}, err
		}
		for _, event := range events {
			if err := event.Verify(); err != nil {
				return verifyRates{}, err
			}
		}
		between := time.Now()
		if err := decode(); err != nil {
			return verifyRates{}, err
		}
		if errs := nostr.VerifyEach(events); errs != nil {
			return verifyRates{}, errors.Join(errs...)
		}
		single += between.Sub(started)
		batched += time.Since(between)
	}
	n := float64(rounds * len(raws))
	return verifyRates{single: n / single.Seconds(), batched: n / batched.Seconds()}, nil
}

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

// ingestResult holds ingest measurements, plus authors and event IDs for later queries.
type ingestResult struct {
	perSecond   float64
	cpuPerEvent float64 // µs, excluding Postgres
	p50, p99    float64 // ms from sending to OK
	authors     []nostr.PubKey
	ids         []nostr.ID
}

// measureIngest publishes pre-signed events over several connections and checks that every
// acknowledged event is stored.
func measureIngest(ctx context.Context, s *target.Server, opts options) (*ingestResult, error) {
	clients := make([]*user, opts.publishers)
	frames := make([][][]byte, opts.publishers)
	ids := make([][]nostr.ID, opts.publishers)
	res := &ingestResult{}
	group, gctx := errgroup.WithContext(ctx)
	for p := range clients {
		group.Go(func() error {
			secret, err := nostr.GenerateSecretKey()
			if err != nil {
				return err
			}
			for i := p; i < opts.events; i += opts.publishers {
				event := sampleEvent(i)
				if err := event.Sign(secret); err != nil {
					return err
				}
				frames[p] = append(frames[p], wire.AppendClientEvent(nil, event.AppendJSON(nil)))
				ids[p] = append(ids[p], event.ID)
			}
			// Connect last. On a slow machine, signing outlasts the gateway's ping timeout.
			clients[p], err = connectAs(gctx, s.URL(), secret)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}

	cpuBefore, err := s.CPU()
	if err != nil {
		return nil, err
	}
	latencies := make([]samples, opts.publishers)
	started := time.Now()
	group, gctx = errgroup.WithContext(ctx)
	for p, c := range clients {
		defer c.Close()
		group.Go(func() error { return publishAll(gctx, c, frames[p], ids[p], opts.window, &latencies[p]) })
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	elapsed := time.Since(started)
	cpuAfter, err := s.CPU()
	if err != nil {
		return nil, err
	}
	var all samples
	for _, l := range latencies {
		all = append(all, l...)
	}
	res.perSecond = float64(opts.events) / elapsed.Seconds()
	res.cpuPerEvent = float64((cpuAfter - cpuBefore).Microseconds()) / float64(opts.events)
	res.p50 = all.quantile(0.50)
	res.p99 = all.quantile(0.99)

	reader, err := connect(ctx, s.URL())
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	for p, c := range clients {
		author := c.secret.PubKey()
		res.authors = append(res.authors, author)
		res.ids = append(res.ids, ids[p][:min(len(ids[p]), 200)]...)
		filter := nostr.Filter{Authors: []nostr.PubKey{author}}
		if err := reader.Write(ctx, wire.AppendCountReq(nil, "count", filter)); err != nil {
			return nil, err
		}
		count, err := reader.Expect(ctx, wire.LabelCount)
		if err != nil {
			return nil, err
		}
		if want := uint64(len(ids[p])); count.Count != want {
			return nil, fmt.Errorf("%d events from %s were acknowledged but %d are stored", want, author, count.Count)
		}
	}
	return res, nil
}

// publishAll sends the frames with at most window in flight and requires each to be accepted.
func publishAll(ctx context.Context, c *user, frames [][]byte, ids []nostr.ID, window int, latencies *samples) error {
	inFlight := make(chan struct{}, window)
	var mu sync.Mutex // guards sent
	sent := make(map[nostr.ID]time.Time, window)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		for i, frame := range frames {
			select {
			case inFlight <- struct{}{}:
			case <-ctx.Done():
				return ctx.Err()
			}
			mu.Lock()
			sent[ids[i]] = time.Now()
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
			at, known := sent[ok.EventID]
			delete(sent, ok.EventID)
			mu.Unlock()
			if !known {
				return fmt.Errorf("duplicate OK for %s", ok.EventID)
			}
			latencies.add(time.Since(at))
			<-inFlight
		}
		return nil
	})
	return group.Wait()
}

// queryCase is one type of filter and its measured latencies.
type queryCase struct {
	name, description string
	latencies         samples
	newFilter         func(i int) nostr.Filter
}

// measureQueries runs queries sequentially and checks that each returns events.
func measureQueries(
	ctx context.Context, s *target.Server, data *ingestResult, opts options,
) ([]*queryCase, samples, error) {
	now := time.Now().Unix()
	cases := []*queryCase{
		{name: "by ids", description: "20 ids", newFilter: func(i int) nostr.Filter {
			from := i * 20 % (len(data.ids) - 20)
			return nostr.Filter{IDs: data.ids[from : from+20]}
		}},
		{name: "by author", description: "1 author, limit 50", newFilter: func(i int) nostr.Filter {
			return nostr.Filter{Authors: []nostr.PubKey{data.authors[i%len(data.authors)]}, Limit: new(50)}
		}},
		{name: "by authors and kind", description: "8 authors, kind 1, limit 100", newFilter: func(i int) nostr.Filter {
			authors := data.authors[:min(8, len(data.authors))]
			return nostr.Filter{Authors: authors, Kinds: []nostr.Kind{nostr.KindText}, Limit: new(100)}
		}},
		{name: "by tag", description: "#t, limit 50", newFilter: func(i int) nostr.Filter {
			tag := nostr.TagCondition{Name: 't', Values: []string{fmt.Sprintf("topic-%d", i%topics)}}
			return nostr.Filter{Tags: []nostr.TagCondition{tag}, Limit: new(50)}
		}},
		{name: "by kind in a window", description: "kind 1, since, until, limit 100", newFilter: func(i int) nostr.Filter {
			since := now - 3600
			until := now - int64(i%300)
			return nostr.Filter{Kinds: []nostr.Kind{nostr.KindText}, Since: &since, Until: &until, Limit: new(100)}
		}},
		{name: "newest", description: "no condition, limit 500", newFilter: func(int) nostr.Filter {
			return nostr.Filter{Limit: new(500)}
		}},
	}
	c, err := connect(ctx, s.URL())
	if err != nil {
		return nil, nil, err
	}
	defer c.Close()
	var all samples
	for _, tc := range cases {
		for i := range opts.queries {
			id := fmt.Sprintf("q%d", i)
			started := time.Now()
			n, err := c.subscribe(ctx, id, tc.newFilter(i))
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", tc.name, err)
			}
			if n == 0 {
				return nil, nil, fmt.Errorf("%s: no events returned", tc.name)
			}
			tc.latencies.add(time.Since(started))
			if err := c.Write(ctx, wire.AppendClose(nil, id)); err != nil {
				return nil, nil, err
			}
		}
		all = append(all, tc.latencies...)
	}
	return cases, all, nil
}
