package company

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/lifecycle"
	"github.com/apiary-relay/apiary/tools/bench/internal/corpus"
	"github.com/apiary-relay/apiary/tools/internal/sim"
	"github.com/apiary-relay/apiary/tools/internal/summary"
)

const (
	// probeInterval is the pause between a colleague's requests of one type.
	probeInterval = 100 * time.Millisecond
	searchers     = 6

	// The erasure starts with the newest events, so the oldest is found at once.
	sqlBotRemains = `
SELECT (SELECT ord FROM ingest.events WHERE community_id = @community AND author_key = ingest.author_key($1)
    ORDER BY ord LIMIT 1) IS DISTINCT FROM (SELECT ord FROM ingest.events WHERE community_id = @community AND id = $2)`
	sqlBotEvents = `
SELECT count(*) FROM ingest.events WHERE community_id = @community AND author_key = ingest.author_key($1)`
)

// probe holds the results of a repeated request.
type probe struct {
	Requests int `json:"requests"`
	// Slow counts timeouts and refusals, and Wrong counts other failures.
	Slow   int     `json:"slow"`
	Wrong  int     `json:"wrong"`
	Median float64 `json:"median_ms"`
	Worst  float64 `json:"worst_ms"`

	latencies []float64
	// err is the first wrong result, or else a timeout.
	err error
}

// repeat makes requests until done is set, and at least one.
func (p *probe) repeat(
	ctx context.Context, done *atomic.Bool, pause time.Duration, request func(context.Context) error,
) {
	for again := true; again; again = !done.Load() && lifecycle.Sleep(ctx, pause) {
		start := time.Now()
		err := request(ctx)
		p.latencies = append(p.latencies, milliseconds(time.Since(start)))
		if err != nil && p.Wrong == 0 {
			p.err = err
		}
		switch {
		case errors.Is(err, errSlow):
			p.Slow++
		case err != nil:
			p.Wrong++
		}
	}
	p.Requests = len(p.latencies)
	p.Median = summary.Quantile(p.latencies, 0.5)
	p.Worst = summary.Quantile(p.latencies, 1)
}

// phase holds a colleague's latencies while something else happens.
type phase struct {
	Name  string `json:"meanwhile"`
	Posts probe  `json:"posts"`
	Pages probe  `json:"pages"`
	// Rate is the number of searches or erased events per second.
	Rate float64 `json:"per_second"`
}

// post returns a request that posts in a channel that no other operation reads.
func (h *ageRun) post(ctx context.Context) func(context.Context) error {
	c := h.as(ctx, corpus.Colleague)
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		_, err := c.Publish(ctx, nostr.KindChat, "see you at the standup in ten minutes",
			nostr.Tag{"h", h.Channels[corpus.Scratch].ID}, sim.Nonce())
		return classify(err)
	}
}

// observe adds a phase that lasts as long as work. The colleague reads the bot's channel.
func (h *ageRun) observe(ctx context.Context, name string, work func()) *phase {
	p := phase{Name: name}
	post := h.post(ctx)
	page := h.page(ctx, name, corpus.Colleague, corpus.Builds, nil, nil)
	var done atomic.Bool
	var colleague sync.WaitGroup
	colleague.Go(func() { p.Posts.repeat(ctx, &done, probeInterval, post) })
	colleague.Go(func() {
		p.Pages.repeat(ctx, &done, probeInterval, func(ctx context.Context) error {
			got, err := page.fetch(ctx, nil)
			if err == nil && got.size() == 0 {
				return errors.New("the page is empty")
			}
			return err
		})
	})
	work()
	done.Store(true)
	colleague.Wait()
	h.phases = append(h.phases, p)
	return &h.phases[len(h.phases)-1]
}

// disturb observes the idle server, and then six people who repeat an expensive search.
func (h *ageRun) disturb(ctx context.Context) {
	h.observe(ctx, "Nothing", func() { lifecycle.Sleep(ctx, h.flags.hold) })
	var searches []read
	for i := range searchers {
		searches = append(searches, h.find(ctx, "", searchOptions{user: corpus.FirstOrdinary + i}, phrase("is in the")))
	}
	var answered atomic.Int64
	start := time.Now()
	p := h.observe(ctx, `Six people repeat the search "is in the"`, func() {
		each(searches, searchers, func(op read) {
			for time.Since(start) < h.flags.hold && ctx.Err() == nil {
				if _, err := op.fetch(ctx, nil); err == nil {
					answered.Add(1)
				} else {
					lifecycle.Sleep(ctx, probeInterval) // the relay may refuse searches to protect the others
				}
			}
		})
	})
	p.Rate = float64(answered.Load()) / time.Since(start).Seconds()
}

// erase observes the first seconds of the bot's request to vanish (NIP-62). It spoils the data.
func (h *ageRun) erase(ctx context.Context) {
	if h.db.name == h.Name {
		h.Finished = false
		h.check(h.db.server.saveProgress(ctx, h.age))
	}
	one[bool](ctx, h.run, `UPDATE ingest.communities SET forbid_vanishing = false RETURNING true`)
	bot := h.as(ctx, corpus.Bot)
	key := bot.Config.PubKey()
	before := one[int64](ctx, h.run, sqlBotEvents, key[:])
	start := time.Now()
	p := h.observe(ctx, fmt.Sprintf("The bot's %d events are erased", before), func() {
		id, _ := nostr.ParseID(bot.publish(ctx, nostr.KindVanish, "", nostr.Tag{"relay", "ALL_RELAYS"}))
		for time.Since(start) < h.flags.hold && one[bool](ctx, h.run, sqlBotRemains, key[:], id[:]) {
			lifecycle.Sleep(ctx, probeInterval)
		}
	})
	took := time.Since(start)
	after := one[int64](ctx, h.run, sqlBotEvents, key[:])
	p.Rate = float64(before-after) / took.Seconds()
}
