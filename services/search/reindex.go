package search

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
)

// StartReindex implements searchv1.IndexServiceServer.
func (s *Service) StartReindex(
	ctx context.Context, req *searchv1.StartReindexRequest,
) (*searchv1.StartReindexResponse, error) {
	community, err := s.directory.Find(ctx, req.GetHost())
	if err != nil {
		return nil, err
	}
	if err := s.store.RequestRebuild(ctx, community.ID); err != nil {
		return nil, err
	}
	events, err := s.store.CountEvents(ctx, community.ID)
	if fault.ReasonOf(err) == fault.Timeout {
		err = nil // the total only scales a progress bar
	}
	return &searchv1.StartReindexResponse{Events: events}, err
}

// GetReindex implements searchv1.IndexServiceServer.
func (s *Service) GetReindex(
	ctx context.Context, req *searchv1.GetReindexRequest,
) (*searchv1.GetReindexResponse, error) {
	community, err := s.directory.Find(ctx, req.GetHost())
	if err != nil {
		return nil, err
	}
	scanned, done, err := s.store.RebuildProgress(ctx, community.ID)
	return &searchv1.GetReindexResponse{Scanned: scanned, Done: done}, err
}
