package query

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/negentropy"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// IDs returns the stored events that match f and that the caller can read, for NIP-77. The default
// and maximum limits of a REQ do not apply.
func (e *Executor) IDs(ctx context.Context, c Caller, f nostr.Filter) (negentropy.Set, error) {
	if f.Search != "" || f.BeforeID != nil || f.Graph != nil {
		return nil, fault.New(fault.Unsupported, "a sync accepts only NIP-01 filter fields")
	}
	plan, err := e.Plan(c.Principal, []nostr.Filter{f})
	if err != nil || len(plan.filters) == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, e.cfg.QueryTimeout)
	defer cancel()
	var set negentropy.Set
	err = e.withSlot(ctx, c, func(ctx context.Context) error {
		resp, err := e.Search.ListIDs(ctx, &searchv1.ListIDsRequest{
			Community: int64(c.Community), Principal: c.Principal, Filters: []*commonv1.Filter{nostrpb.FilterToProto(&f)},
		})
		items := make([]negentropy.Item, len(resp.GetCreatedAt()))
		ids := resp.GetIds()
		for i, at := range resp.GetCreatedAt() {
			items[i].CreatedAt = at
			ids = ids[copy(items[i].ID[:], ids):]
		}
		set = negentropy.NewSet(items)
		return err
	})
	return set, err
}
