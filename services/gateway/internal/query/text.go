package query

import (
	"context"

	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// SearchText returns a page of full-text matches. It sets the community and principal of req from
// c.
func (e *Executor) SearchText(
	ctx context.Context, c Caller, req *searchv1.SearchTextRequest,
) (resp *searchv1.SearchTextResponse, err error) {
	req.Community = int64(c.Community)
	req.Principal = c.Principal
	err = e.withSlot(ctx, c, func(ctx context.Context) error {
		resp, err = e.Search.SearchText(ctx, req)
		return err
	})
	c.noteAccess(ctx, len(resp.GetHits()) > 0)
	return resp, err
}
