package search

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// maxListedIDs keeps a ListIDs response within rpc.MaxMessageBytes.
const maxListedIDs = 100_000

// ListIDs implements searchv1.SearchServiceServer.
func (s *Service) ListIDs(
	ctx context.Context, req *searchv1.ListIDsRequest,
) (resp *searchv1.ListIDsResponse, err error) {
	end, err := s.beginRequest(ctx, callIDs)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()

	reader, filters, err := s.parseRequest(ctx, req)
	if err != nil {
		return nil, err
	}
	f := filters[0]
	limit := maxListedIDs + 1
	if len(filters) > 1 || f.Search != "" {
		return nil, fault.New(fault.Invalid, "need one filter without a search query")
	}
	if f.Limit != nil {
		limit = min(limit, *f.Limit)
	}
	resp = &searchv1.ListIDsResponse{}
	if p, ok := plan.Keys(f, reader, limit); ok {
		resp.CreatedAt, resp.Ids, err = s.store.Keys(ctx, p, s.metrics.countObserver(ctx))
	}
	if store.IsIncomplete(err) || err == nil && len(resp.GetCreatedAt()) > maxListedIDs {
		return nil, fault.New(fault.Blocked,
			fmt.Sprintf("too many events to sync (maximum %d); narrow the filter with since and until", maxListedIDs))
	}
	return resp, err
}
