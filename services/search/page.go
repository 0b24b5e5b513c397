package search

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/page"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// The maximum number of rows in a window and in a page of replies.
const (
	maxWindowRows = 200
	maxReplies    = 500
)

// ReadPage implements searchv1.SearchServiceServer.
func (s *Service) ReadPage(
	ctx context.Context, req *searchv1.ReadPageRequest,
) (resp *searchv1.ReadPageResponse, err error) {
	call := callQuery
	if req.GetTimeline() != nil {
		call = callTimeline
	}
	end, err := s.beginRequest(ctx, call)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	wanted, err := s.parsePage(req)
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	if wanted.Channel != "" && !nostr.ValidChannelID(wanted.Channel) {
		return &searchv1.ReadPageResponse{}, nil // an invalid channel ID matches nothing
	}
	err = s.store.InSnapshot(ctx, func(ctx context.Context, snapshot store.Snapshot) (err error) {
		resp, err = page.Read(ctx, snapshot, wanted, s.metrics.queryObserver(ctx))
		return err
	})
	return resp, err
}

func (s *Service) parsePage(req *searchv1.ReadPageRequest) (p page.Request, err error) {
	keys, err := parseKeys(req.GetPrincipal().GetPubkeys(), 1)
	switch {
	case err != nil:
		return p, err
	case req.GetCommunity() <= 0 || len(keys) == 0:
		return p, errors.New("a community and a reader are required")
	case !isOptionalID(req.GetRoot()):
		return p, errors.New("root must have 32 bytes")
	}
	p = page.Request{
		Reader:   access.Reader{Community: tenant.ID(req.GetCommunity()), Keys: keys, Now: s.now().Unix()},
		Timeline: api.Timeline{Channel: req.GetChannel(), Thread: api.IDOf(req.GetRoot())},
		Related:  req.GetRelated(), Summaries: req.GetSummaries(), MaxBytes: min(s.cfg.MaxResponseSize, store.MaxPageBytes),
	}
	switch {
	case req.GetTimeline() != nil:
		p.History, err = parseTimelineRows(req.GetTimeline(), p.Timeline)
	case req.GetWindow() != nil:
		p.Window, err = parseWindowRows(req.GetWindow(), p.Channel)
	case req.GetReplies() != nil && len(req.GetRoot()) == 0:
		err = errors.New("replies require a root")
	case req.GetReplies() != nil:
		p.Replies, err = parseReplyRows(req.GetReplies(), p.Timeline)
	case req.GetThreads() != nil:
		p.ThreadsOf, err = parseThreadRoots(req.GetThreads())
	}
	return p, err
}

func parseTimelineRows(rows *searchv1.TimelineRows, in api.Timeline) (*api.HistoryRequest, error) {
	history := &api.HistoryRequest{
		Timeline: in, Before: api.IDOf(rows.GetBefore()), After: api.IDOf(rows.GetAfter()),
		Around: api.IDOf(rows.GetAround()), Limit: int(rows.GetLimit()), Kinds: parseKinds(rows.GetKinds()),
	}
	return history, history.Validate()
}

func parseWindowRows(rows *searchv1.WindowRows, channel string) (*page.Window, error) {
	if limit := rows.GetFilter().GetLimit(); limit < 1 || limit > maxWindowRows {
		return nil, fmt.Errorf("limit must be 1 to %d", maxWindowRows)
	}
	f, err := nostrpb.FilterFromProto(rows.GetFilter())
	if err != nil {
		return nil, err
	}
	channels, _ := f.Tag('h')
	after := rows.GetAfterId()
	switch {
	case !slices.Equal(channels, []string{channel}) || f.Search != "":
		return nil, errors.New("a window requires one channel and no search")
	case countValues(f) > maxValues:
		return nil, fmt.Errorf("the filter has more than %d values", maxValues)
	case !isOptionalID(after) || len(after) > 0 && f.Until == nil:
		return nil, errors.New("a cursor ID must have 32 bytes, and requires until")
	}
	return &page.Window{Filter: f, After: after}, nil
}

func parseReplyRows(rows *searchv1.ReplyRows, in api.Timeline) (*store.Page, error) {
	switch {
	case rows.GetLimit() < 1 || rows.GetLimit() > maxReplies:
		return nil, fmt.Errorf("limit must be 1 to %d", maxReplies)
	case len(rows.GetKinds()) > maxValues:
		return nil, fmt.Errorf("request has %d kinds, maximum is %d", len(rows.GetKinds()), maxValues)
	case !isOptionalID(rows.GetAfterId()):
		return nil, errors.New("a cursor ID must have 32 bytes")
	}
	return &store.Page{
		Root: in.Thread, Channel: in.Channel, Depth: rows.GetDepth(), Kinds: parseKinds(rows.GetKinds()),
		NewestFirst: rows.GetNewestFirst(), AfterCreatedAt: rows.GetAfterCreatedAt(), AfterID: rows.GetAfterId(),
		Limit: int(rows.GetLimit()),
	}, nil
}

func parseThreadRoots(roots *searchv1.ThreadRoots) ([]nostr.ID, error) {
	if len(roots.GetReplyIds()) > maxReplies {
		return nil, fmt.Errorf("request has more than %d replies", maxReplies)
	}
	ids := make([]nostr.ID, len(roots.GetReplyIds()))
	for i, id := range roots.GetReplyIds() {
		ids[i] = api.IDOf(id)
	}
	return ids, nil
}

func isOptionalID(id []byte) bool { return len(id) == 0 || len(id) == len(nostr.ID{}) }

func parseKinds(numbers []uint32) (kinds []nostr.Kind) {
	for _, k := range numbers {
		kinds = append(kinds, nostr.Kind(min(k, math.MaxUint16)))
	}
	return kinds
}
