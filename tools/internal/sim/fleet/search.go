package fleet

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/tools/internal/sim/prose"
	"github.com/apiary-relay/apiary/tools/internal/sim/scenario"
)

const opSocketSearch = "search_ws_req"

// searchShape is one type of search. Its filters are those of Buzz's load generator.
type searchShape struct {
	op     string
	weight float64
	filter func(searcher) filter
}

// searchShapes returns the shapes with the weights that apply to h.
func (h *human) searchShapes() []searchShape {
	w := h.run.Search.Weights
	if len(h.channels) < h.run.Search.WideScope {
		w.WideScope = 0
	}
	if h.Desktop || h.Web {
		w.Socket = 0
	}
	return []searchShape{
		{"search_single_word", w.SingleWord, func(s searcher) filter { return s.typed(s.word()) }},
		{"search_multi_word", w.MultiWord, func(s searcher) filter { return s.typed(s.words()) }},
		{"search_in_channel", w.InChannel, func(s searcher) filter {
			return s.maybe(s.typed(s.word()).With("#h", s.channel()), "since", s.since())
		}},
		{"search_by_author", w.ByAuthor, func(s searcher) filter {
			if s.IntN(2) == 0 {
				return s.typed(s.word()).With("authors", h.peers(1))
			}
			return s.typed(s.word()).With("search_from", "people")
		}},
		{"search_newest", w.Newest, func(s searcher) filter {
			return s.maybe(s.maybe(fullText(s.word(), 20).With("search_sort", "newest"), "#h", s.channel()), "since", s.since())
		}},
		{"search_entity", w.Entity, func(s searcher) filter { return fullText(prose.EntityQuery(s.Rand), 30) }},
		{"search_zero_hit", w.ZeroHit, func(s searcher) filter { return fullText(pick(s.Rand, prose.Absent), 20) }},
		{"search_wide_scope", w.WideScope, func(s searcher) filter {
			return s.typed(pick(s.Rand, []string{s.word(), s.words()}))
		}},
		{"search_page2", w.Page2, func(s searcher) filter { return fullText(pick(s.Rand, prose.Hot), 20).With("page", 2) }},
		{opSocketSearch, w.Socket, func(s searcher) filter {
			return filter{"kinds": kinds(nostr.KindChat), "search": s.words(), "limit": 30}
		}},
		{"search_filter_only", w.FilterOnly, func(s searcher) filter {
			recent := filter{"kinds": messageKinds, "#h": s.channel(), "since": s.since(), "limit": 20}
			return s.maybe(recent, "authors", h.peers(1))
		}},
	}
}

// startSearching schedules the scenario's mix of searches.
func (h *human) startSearching(ctx context.Context) {
	if h.run.Search.Rate == 0 {
		return
	}
	shapes := h.searchShapes()
	total := 0.0
	for _, shape := range shapes {
		total += shape.weight
	}
	h.whileOnline(ctx, "search mix", h.run.Search.Rate, func(due time.Time, random *rand.Rand) error {
		draw := total * random.Float64()
		for _, shape := range shapes {
			draw -= shape.weight
			if draw < 0 {
				return h.runSearch(ctx, shape.op, due, shape.filter(searcher{random, h.channels, h.run.Corpus}))
			}
		}
		return nil
	})
}

func (h *human) runSearch(ctx context.Context, op string, due time.Time, f filter) error {
	if op != opSocketSearch {
		return h.complete(ctx, op, due, httpTimeout, h.fetch(f))
	}
	stopped := ctx.Done()
	return h.complete(ctx, op, due, requestTimeout, func(ctx context.Context) error {
		s, err := h.acquireSocket(ctx, stopped)
		if err != nil {
			return err
		}
		defer s.inFlight.Done()
		return s.subscribe(ctx, &subscription{filters: []filter{f}, oneShot: true})
	})
}

// searcher makes the random choices of one search.
type searcher struct {
	*rand.Rand
	channels []string
	corpus   scenario.Corpus
}

func fullText(query string, limit int) filter {
	return filter{"kinds": messageKinds, "search": query, "search_mode": "fulltext", "limit": limit}
}

// typed returns the filter of the app's search box, whose last word is a prefix half of the time.
func (s searcher) typed(query string) filter {
	return s.maybe(fullText(query, 60), "search_mode", "prefix")
}

// maybe adds a field to half of the filters.
func (s searcher) maybe(f filter, key string, value any) filter {
	if s.IntN(2) == 0 {
		return f
	}
	return f.With(key, value)
}

func (s searcher) channel() []string { return []string{pick(s.Rand, s.channels)} }

func (s searcher) word() string {
	return pick(s.Rand, pick(s.Rand, [][]string{prose.Hot, prose.Medium}))
}

func (s searcher) words() string {
	if s.IntN(3) == 0 {
		return pick(s.Rand, prose.Pairs)
	}
	query := pick(s.Rand, prose.Hot) + " " + pick(s.Rand, prose.Medium)
	if s.IntN(3) == 0 {
		query += " " + pick(s.Rand, prose.Medium)
	}
	return query
}

// since selects the newer half of the seeded messages if they are spread, and otherwise the last week.
func (s searcher) since() int64 {
	window := 7 * 24 * time.Hour
	if span := s.corpus.SeedSpan; span != nil && *span > 0 {
		window = span.Duration() / 2
	}
	return time.Now().Add(-window).Unix()
}
