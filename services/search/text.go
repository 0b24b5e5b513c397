package search

import (
	"context"
	"fmt"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/fulltext"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// Limits of a page of hits.
const (
	maxHits     = 100
	maxHitBytes = 3 << 20
)

// SearchText implements searchv1.SearchServiceServer.
func (s *Service) SearchText(
	ctx context.Context, req *searchv1.SearchTextRequest,
) (resp *searchv1.SearchTextResponse, err error) {
	end, err := s.beginRequest(ctx, callText)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	r, filters, err := s.parseRequest(ctx, &searchv1.QueryRequest{
		Community: req.GetCommunity(), Principal: req.GetPrincipal(), Filters: []*commonv1.Filter{req.GetFilter()},
	})
	if err != nil {
		return nil, err
	}
	f := filters[0]
	limit := pageSize(req.GetFilter().GetLimit(), maxHits)
	if f.Search == "" {
		return nil, fault.New(fault.Invalid, "query is required")
	}
	c, err := parseTextCursor(req.GetCursor(), r.Now)
	if err != nil {
		return nil, err
	}
	// This comes before the search, because the rebuild can end while the search runs.
	_, indexed, err := s.store.RebuildProgress(ctx, r.Community)
	if err != nil {
		return nil, err
	}
	resp = &searchv1.SearchTextResponse{Reindexing: !indexed, InvalidFilters: fulltext.Parse(f.Search, false).Invalid}
	anyWord, canRelax := fulltext.AnyWord(f.Search)
	canRelax = canRelax && len(resp.GetInvalidFilters()) == 0 // it would find what the filter was meant to exclude
	if c.AnyWord && canRelax {
		f.Search = anyWord
	}
	w, err := s.readWindow(ctx, r, f, req, c, limit)
	if err == nil && w.isEmpty() && canRelax && req.GetCursor() == "" {
		c.AnyWord = true
		f.Search = anyWord
		w, err = s.readWindow(ctx, r, f, req, c, limit)
	}
	if err != nil || w.isEmpty() {
		return resp, err
	}
	page, events, err := s.loadHits(ctx, r, w.hits[:min(limit, len(w.hits))])
	if err != nil {
		return nil, err
	}
	resp.NextCursor = w.cursorAfter(len(page))
	resp.AnyWord = c.AnyWord
	if len(page) == len(w.hits) {
		resp.SearchedSince = w.stoppedAt
	}
	resp.Hits, err = highlight(fulltext.Parse(f.Search, req.GetPrefix()), page, events)
	return resp, err
}

// readWindow returns the hits that remain in the cursor's window. A new window ends with the first step that
// fills a page, even if it has room for more.
func (s *Service) readWindow(
	ctx context.Context, r access.Reader, f *nostr.Filter, req *searchv1.SearchTextRequest, c textCursor, limit int,
) (window, error) {
	size := plan.RankWindow
	if req.GetRecent() {
		size = limit
	}
	wanted := size + 1 // the extra hit detects another window
	resumed := !c.Oldest.ID.IsZero()
	if resumed {
		size += windowSlack
	}
	scan := s.newTextScan(r, f, plan.Page{Prefix: req.GetPrefix(), RankedAt: c.RankedAt}, c.After)
	var hits []store.Hit
	for enough := false; !enough && scan.canStep(); {
		if len(hits) >= wanted { // the window has grown since its first page
			wanted = size + 1
		}
		found, err := scan.step(ctx, wanted-len(hits))
		if err != nil {
			return window{}, err
		}
		hits = append(hits, found...)
		enough = len(hits) > size || resumed && byTime(scan.position, c.Oldest) >= 0 || !resumed && len(hits) >= limit
	}
	if req.GetRecent() {
		for i := range hits {
			hits[i].Score = 0
		}
	}
	return newWindow(c, hits, size, scan), nil
}

// loadHits returns the JSON of the events and edits in page. It shortens page to fit maxHitBytes.
func (s *Service) loadHits(
	ctx context.Context, r access.Reader, page []store.Hit,
) ([]store.Hit, map[nostr.ID][]byte, error) {
	for ; ; page = page[:len(page)/2] {
		var ids []nostr.ID
		for _, h := range page {
			ids = append(ids, h.ID, h.Edit)
		}
		p, ok := plan.Found(ids, r, maxHitBytes)
		if !ok {
			return page, nil, nil
		}
		events, size, err := s.fetch(ctx, r, p)
		if err != nil {
			return nil, nil, err
		}
		if size < maxHitBytes || len(page) == 1 {
			raw := make(map[nostr.ID][]byte, len(events))
			for _, e := range events {
				raw[e.ID] = e.Raw
			}
			return page, raw, nil
		}
	}
}

// fetch runs one plan from plan.Rows, and returns the events and their total size. It also returns them with an
// error from store.Incomplete.
func (s *Service) fetch(
	ctx context.Context, r access.Reader, p plan.Plan,
) (events []store.Event, size int64, err error) {
	_, results, err := s.store.Query(ctx, r, nil, []plan.Plan{p}, s.metrics.queryObserver(ctx))
	events = slices.Concat(results...)
	for i := range events {
		size += int64(len(events[i].Raw))
	}
	return events, size, err
}

// highlight builds the response for each hit. It omits hits whose text was deleted in the meantime.
func highlight(q *fulltext.Query, page []store.Hit, events map[nostr.ID][]byte) ([]*searchv1.TextHit, error) {
	var hits []*searchv1.TextHit
	for _, h := range page {
		hit := &searchv1.TextHit{Event: events[h.ID], Edit: events[h.Edit]}
		current := hit.GetEvent()
		if current != nil && !h.Edit.IsZero() {
			current = hit.GetEdit()
		}
		if current == nil {
			continue
		}
		e, err := wire.DecodeEvent(current, wire.Limits{})
		if err != nil {
			return nil, fmt.Errorf("decode stored event: %w", err)
		}
		for _, f := range q.Snippet(fulltext.Text(e)) {
			hit.Snippet = append(hit.Snippet, &searchv1.Fragment{Text: f.Text, Match: f.Match})
		}
		hits = append(hits, hit)
	}
	return hits, nil
}

// pageSize clamps a requested page size to limit, which is also the default.
func pageSize(requested uint32, limit int) int {
	if requested == 0 || requested > uint32(limit) {
		return limit
	}
	return int(requested)
}
