package search

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/wire"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	commonv1 "github.com/apiary-relay/apiary/proto/gen/apiary/common/v1"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/graph"
	"github.com/apiary-relay/apiary/services/search/internal/plan"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// maxGraphEvents is the maximum number of events that one query of a traversal reads.
const maxGraphEvents = 2 * graph.MaxNodes

// QueryGraph implements searchv1.SearchServiceServer.
func (s *Service) QueryGraph(
	ctx context.Context, req *searchv1.QueryGraphRequest,
) (resp *searchv1.QueryGraphResponse, err error) {
	end, err := s.beginRequest(ctx, callGraph)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	r, filters, err := s.parseRequest(ctx, &searchv1.QueryRequest{
		Community: req.GetCommunity(), Principal: req.GetPrincipal(),
		Filters: []*commonv1.Filter{{Authors: [][]byte{req.GetSeed()}}},
	})
	if err != nil {
		return nil, err
	}
	q := &nostr.Graph{
		Seed: filters[0].Authors[0], Depth: int(req.GetDepth()), Edge: req.GetEdge(), Direction: req.GetDirection(),
	}
	if err := q.Validate(); err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.QueryTimeout)
	defer cancel()
	result, err := graph.Traverse(q, int(min(req.GetLimit(), graph.MaxNodes)), s.graphFetch(ctx, r))
	if err != nil {
		return nil, err
	}
	resp = &searchv1.QueryGraphResponse{Truncated: result.Truncated}
	for _, nodes := range result.Levels {
		resp.Levels = append(resp.Levels, &searchv1.GraphLevel{Nodes: nostr.ByteSlices(nodes)})
	}
	return resp, nil
}

// graphFetch returns a graph.Fetch whose calls together read as many bytes as one ordinary query.
func (s *Service) graphFetch(ctx context.Context, r access.Reader) graph.Fetch {
	budget := s.cfg.MaxResponseSize
	return func(f *nostr.Filter) ([]*nostr.Event, bool, error) {
		if budget <= 0 {
			return nil, true, nil
		}
		p, ok := plan.Rows(f, r, maxGraphEvents, budget)
		if !ok {
			return nil, false, nil
		}
		stored, size, err := s.fetch(ctx, r, p)
		incomplete := store.IsIncomplete(err)
		if err != nil && !incomplete {
			return nil, false, err
		}
		budget -= size
		events := make([]*nostr.Event, len(stored))
		for i := range stored {
			if events[i], err = wire.DecodeEvent(stored[i].Raw, wire.Limits{}); err != nil {
				return nil, false, fmt.Errorf("decode stored event: %w", err)
			}
		}
		return events, incomplete || budget <= 0 || len(events) == maxGraphEvents, nil
	}
}
