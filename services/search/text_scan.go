package search

import (
	"bytes"
	"context"
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// defaultTextBudget limits the work of a full-text search in one request (ADR 191). It takes a few hundred
// milliseconds, and finds a rare word in eight years of messages.
var defaultTextBudget = plan.Step{Cost: 50_000, Segments: 64}

// firstStepCost is the cost after which a search first looks whether it has enough. Each later step may cost as
// much as all earlier ones together.
const firstStepCost = 500

// lastID follows every other ID of its second.
var lastID = nostr.ID(bytes.Repeat([]byte{0xff}, len(nostr.ID{})))

// textScan reads the matches of a search from new to old. Each step has its own snapshot, and gives up its
// connection for other searches afterward.
type textScan struct {
	s      *Service
	reader access.Reader
	filter *nostr.Filter
	page   plan.Page
	spent  plan.Step
	// position is the end of what has been searched, or zero before the first step of a first page.
	position hitKey
	// done is true if nothing follows position.
	done bool
}

func (s *Service) newTextScan(r access.Reader, f *nostr.Filter, page plan.Page, after hitKey) *textScan {
	page.Offset = 0
	return &textScan{s: s, reader: r, filter: f, page: page, position: after}
}

func (t *textScan) canStep() bool {
	return !t.done && t.spent.Cost < t.s.textBudget.Cost && t.spent.Segments < t.s.textBudget.Segments
}

// stoppedAt returns the created_at from which on t has searched if its budget is used up, or else plan.Complete.
func (t *textScan) stoppedAt() int64 {
	if t.done || t.canStep() {
		return plan.Complete
	}
	return t.position.CreatedAt
}

// step returns up to limit further matches, newest first.
func (t *textScan) step(ctx context.Context, limit int) ([]store.Hit, error) {
	f := *t.filter
	if after := t.position; !after.ID.IsZero() && (f.Until == nil || *f.Until >= after.CreatedAt) {
		f.Until = &after.CreatedAt
		t.page.After = after.ID[:]
	}
	p, ok := plan.Hits(&f, t.reader, t.page, limit, plan.Step{
		Cost:     min(max(t.spent.Cost, firstStepCost), t.s.textBudget.Cost-t.spent.Cost),
		Segments: t.s.textBudget.Segments - t.spent.Segments,
	})
	if !ok {
		t.done = true
		return nil, nil
	}
	step, err := t.s.store.Hits(ctx, p, t.s.metrics.queryObserver(ctx))
	t.spent.Cost += step.Spent.Cost
	t.spent.Segments += step.Spent.Segments
	if len(step.Hits) == limit {
		t.position = keyOf(step.Hits[limit-1])
	} else {
		t.position = hitKey{CreatedAt: step.Since, ID: lastID}
		t.done = step.Since == 0
	}
	return step.Hits, err
}

// rankedHits returns the page of matches for a NIP-50 filter, up to the hit that brings their size to maxBytes.
// If the page is short because the budget is used up, since is the argument for store.Incomplete.
//
// Each step is ranked by itself, so the order does not depend on the offset and the limit.
func (s *Service) rankedHits(
	ctx context.Context, r access.Reader, f *nostr.Filter, page plan.Page, maxBytes int64,
) (hits []store.Hit, since int64, err error) {
	if s.limit(f) == 0 {
		return nil, plan.Complete, nil
	}
	wanted := page.Offset + s.limit(f)
	scan := s.newTextScan(r, f, page, hitKey{})
	for len(hits) < wanted && scan.canStep() {
		windows := (wanted - len(hits) + plan.RankWindow - 1) / plan.RankWindow
		found, err := scan.step(ctx, windows*plan.RankWindow)
		if err != nil {
			return nil, 0, err
		}
		if !page.NewestFirst {
			for window := range slices.Chunk(found, plan.RankWindow) {
				sortByScore(window)
			}
		}
		hits = append(hits, found...)
	}
	if len(hits) < wanted {
		since = scan.stoppedAt()
	}
	hits = hits[min(page.Offset, len(hits)):min(wanted, len(hits))]
	for i, h := range hits {
		maxBytes -= h.Size
		if maxBytes <= 0 {
			return hits[:i+1], plan.Complete, nil
		}
	}
	return hits, since, nil
}

// planHits plans a query for the events of hits. It returns false if there are none.
func planHits(hits []store.Hit, r access.Reader) (plan.Plan, bool) {
	return plan.Found(idsOf(hits), r, math.MaxInt64)
}

func idsOf(hits []store.Hit) []nostr.ID {
	ids := make([]nostr.ID, len(hits))
	for i, h := range hits {
		ids[i] = h.ID
	}
	return ids
}

// sortAs puts events in the order of hits.
func sortAs(events []store.Event, hits []store.Hit) {
	rank := make(map[nostr.ID]int, len(hits))
	for i, h := range hits {
		rank[h.ID] = i
	}
	slices.SortFunc(events, func(a, b store.Event) int { return rank[a.ID] - rank[b.ID] })
}

// matchingIDs returns the IDs of up to limit matches of a search. It fails if the budget is used up first.
func (s *Service) matchingIDs(ctx context.Context, r access.Reader, f *nostr.Filter, limit int) ([]nostr.ID, error) {
	var ids []nostr.ID
	scan := s.newTextScan(r, f, plan.Page{}, hitKey{})
	for len(ids) < limit && scan.canStep() {
		found, err := scan.step(ctx, limit-len(ids))
		if err != nil {
			return nil, err
		}
		ids = append(ids, idsOf(found)...)
	}
	return ids, store.Incomplete(scan.stoppedAt())
}
