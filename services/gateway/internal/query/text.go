package query

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/platform/limit"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// SearchText returns a page of full-text matches. It sets the community and principal of req from
// c.
func (e *Executor) SearchText(
	ctx context.Context, c Caller, req *searchv1.SearchTextRequest,
) (resp *searchv1.SearchTextResponse, err error) {
	share, err := e.acquireSearch(ctx, c, req.GetFilter())
	if err != nil {
		return nil, err
	}
	defer share.Release()
	req.Community = int64(c.Community)
	req.Principal = c.Principal
	err = e.withSlot(ctx, c, func(ctx context.Context) error {
		resp, err = e.Search.SearchText(ctx, req)
		return err
	})
	c.noteAccess(ctx, len(resp.GetHits()) > 0)
	return resp, err
}

// acquireSearch waits for the right to take a query slot if filters are full-text searches, and otherwise
// returns nil. Searches queue for their database connections, and must not fill all slots meanwhile.
func (e *Executor) acquireSearch(ctx context.Context, c Caller, filters ...*commonv1.Filter) (*limit.Permit, error) {
	if len(filters) == 0 || filters[0].GetSearch() == "" {
		return nil, nil //nolint:nilnil // a nil Permit can be released
	}
	return e.searches.Acquire(ctx, c.QuotaOwner(), 1)
}
