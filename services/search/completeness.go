package search

import (
	"context"
	"slices"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// queryWithCompleteness is like query for filters without a search. It also returns the first
// response, which says whether the results are complete (NIP-67).
//
// Each statement reads one row beyond its limit. The statement applies the access rules before the
// limit, so hidden events cannot affect the answer. With an error from store.Incomplete, it also returns what it
// has found.
func (s *Service) queryWithCompleteness(
	ctx context.Context, r access.Reader, filters []*nostr.Filter, pages []plan.Page, channels []string,
) (*searchv1.QueryResponse, [][]store.Event, error) {
	var plans []plan.Plan
	var planned []*nostr.Filter
	finished := true
	for i, f := range filters {
		finished = finished && s.limit(f) > 0
		if p, ok := planRows(f, r, pages, i, s.rowsToRead(f), s.bytesPerFilter(len(filters))); ok {
			plans = append(plans, p)
			planned = append(planned, f)
		}
	}
	start, results, err := s.store.Query(ctx, r, channels, plans, s.metrics.queryObserver(ctx))
	if err != nil && results == nil {
		return nil, nil, err
	}
	var beyond []nostr.ID
	for i, f := range planned {
		finished = finished && len(results[i]) < s.rowsToRead(f)
		if limit := s.limit(f); len(results[i]) > limit {
			beyond = append(beyond, results[i][limit].ID)
			results[i] = results[i][:limit]
		}
	}
	first := firstResponse(start, slices.ContainsFunc(results, s.isTruncated(len(filters))))
	switch {
	case finished && !first.GetTruncated():
		first.Completeness = searchv1.Completeness_COMPLETENESS_FINISHED
	case slices.ContainsFunc(beyond, func(id nostr.ID) bool { return !hasEvent(results, id) }):
		// Another filter can have returned the row that exceeded this filter's limit.
		first.Completeness = searchv1.Completeness_COMPLETENESS_MORE
	}
	return first, results, err
}

// rowsToRead returns f's limit plus one. A request for the latest event is exempt, because there
// often is no second one, and proving that can scan a whole channel.
func (s *Service) rowsToRead(f *nostr.Filter) int {
	limit := s.limit(f)
	if limit == 0 || limit == 1 && len(f.IDs) == 0 {
		return limit
	}
	return limit + 1
}

func hasEvent(results [][]store.Event, id nostr.ID) bool {
	return slices.ContainsFunc(results, func(events []store.Event) bool {
		return slices.ContainsFunc(events, func(e store.Event) bool { return e.ID == id })
	})
}
