package search

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/platform/clusterstatus"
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

// probeIndex is a clusterstatus.Probe that warns of each rebuild in progress.
func (s *Service) probeIndex(ctx context.Context) (found []*clusterstatus.Finding, _ error) {
	hosts, err := s.store.RebuildingHosts(ctx)
	for _, host := range hosts {
		found = append(found, clusterstatus.Warning(
			"the search index of "+host+" is being rebuilt, so searches may miss some messages",
			"Wait. Search rebuilds one community after another, and a million events can take an hour. "+
				`Do not run "apiary reindex", which would start over.`))
	}
	return found, err
}
