package search

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
)

func (s *Service) startReindex(
	ctx context.Context, _ httpapi.Caller, in api.HostRequest,
) (out api.ReindexStarted, err error) {
	community, err := s.directory.Find(ctx, in.Host)
	if err != nil {
		return out, err
	}
	if err := s.store.RequestRebuild(ctx, community.ID); err != nil {
		return out, err
	}
	out.Events, err = s.store.CountEvents(ctx, community.ID)
	if fault.ReasonOf(err) == fault.Timeout {
		err = nil // the total only scales a progress bar
	}
	return out, err
}

func (s *Service) getReindex(
	ctx context.Context, _ httpapi.Caller, in api.HostQuery,
) (out api.ReindexProgress, err error) {
	community, err := s.directory.Find(ctx, in.Host)
	if err != nil {
		return out, err
	}
	out.Scanned, out.Done, err = s.store.RebuildProgress(ctx, community.ID)
	return out, err
}
