package search

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/platform/commitlog"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// maxHeads is the maximum number of communities in a ReadHeads request.
const maxHeads = 10_000

// ReadHeads implements searchv1.LogServiceServer.
func (s *Service) ReadHeads(
	ctx context.Context, req *searchv1.ReadHeadsRequest,
) (resp *searchv1.ReadHeadsResponse, err error) {
	end, err := s.beginRequest(ctx, callHeads)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	if n := len(req.GetCommunities()); n > maxHeads {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("request has %d communities, maximum is %d", n, maxHeads))
	}
	heads, err := s.store.Heads(ctx, req.GetCommunities())
	if err != nil {
		return nil, err
	}
	return &searchv1.ReadHeadsResponse{Heads: heads}, nil
}

// ReadLog implements searchv1.LogServiceServer.
func (s *Service) ReadLog(
	ctx context.Context, req *searchv1.ReadLogRequest,
) (resp *searchv1.ReadLogResponse, err error) {
	end, err := s.beginRequest(ctx, callLog)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	batch, more, err := s.store.Log(ctx, tenant.ID(req.GetCommunity()), commitlog.PositionOf(req.GetAfter()))
	if err != nil {
		return nil, err
	}
	return &searchv1.ReadLogResponse{Batch: batch, More: more}, nil
}
