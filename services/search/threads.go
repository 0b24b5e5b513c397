package search

import (
	"context"
	"fmt"

	"github.com/apiary-relay/apiary/pkg/access"
	"github.com/apiary-relay/apiary/pkg/fault"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/tenant"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/store"
)

// Maximum number of roots in DescribeThreads and replies in QueryThread.
const (
	maxRoots   = 200
	maxReplies = 500
)

// DescribeThreads implements searchv1.SearchServiceServer.
func (s *Service) DescribeThreads(
	ctx context.Context, req *searchv1.DescribeThreadsRequest,
) (resp *searchv1.DescribeThreadsResponse, err error) {
	end, err := s.beginRequest(ctx, callQuery)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	keys, err := parseKeys(req.GetPrincipal().GetPubkeys(), maxPrincipalKeys)
	n := len(req.GetRoots())
	switch {
	case err != nil:
	case req.GetCommunity() <= 0:
		err = errNoCommunity
	case n > maxRoots:
		err = fmt.Errorf("request has %d roots, maximum is %d", n, maxRoots)
	}
	roots := make([]nostr.ID, len(req.GetRoots()))
	for i, root := range req.GetRoots() {
		if err == nil && len(root) != len(nostr.ID{}) {
			err = fmt.Errorf("root ID has %d bytes, want 32", len(root))
		}
		copy(roots[i][:], root)
	}
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	list, err := s.store.Threads(ctx,
		access.Reader{Community: tenant.ID(req.GetCommunity()), Keys: keys, Now: s.now().Unix()}, roots)
	if err != nil {
		return nil, err
	}
	resp = &searchv1.DescribeThreadsResponse{}
	for i := range list {
		t := &list[i]
		thread := &searchv1.Thread{
			Root: t.Root[:], Replies: t.Replies, Descendants: t.Descendants, LastReplyAt: t.LastReplyAt, SummaryAt: t.SummaryAt,
		}
		for k := range t.Participants {
			thread.Participants = append(thread.Participants, t.Participants[k][:])
		}
		resp.Threads = append(resp.Threads, thread)
	}
	return resp, nil
}

// QueryThread implements searchv1.SearchServiceServer.
func (s *Service) QueryThread(
	ctx context.Context, req *searchv1.QueryThreadRequest,
) (resp *searchv1.QueryThreadResponse, err error) {
	end, err := s.beginRequest(ctx, callQuery)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	keys, err := parseKeys(req.GetPrincipal().GetPubkeys(), maxPrincipalKeys)
	page := store.Page{
		Depth: req.GetDepth(), Channel: req.GetChannel(), Limit: int(req.GetLimit()),
		NewestFirst: req.GetNewestFirst(), AfterCreatedAt: req.GetAfterCreatedAt(), AfterID: req.GetAfterId(),
	}
	after := len(req.GetAfterId())
	switch {
	case err != nil:
	case req.GetCommunity() <= 0:
		err = errNoCommunity
	case page.Limit < 1 || page.Limit > maxReplies:
		err = fmt.Errorf("limit must be 1 to %d", maxReplies)
	case len(req.GetKinds()) > maxValues:
		err = fmt.Errorf("request has %d kinds, maximum is %d", len(req.GetKinds()), maxValues)
	case len(req.GetRoot()) != len(page.Root):
		err = fmt.Errorf("root ID has %d bytes, want 32", len(req.GetRoot()))
	case after != 0 && after != len(page.Root):
		err = fmt.Errorf("cursor ID has %d bytes, want 32", after)
	case page.Channel != "" && !nostr.ValidChannelID(page.Channel):
		return &searchv1.QueryThreadResponse{}, nil // an invalid channel ID matches nothing
	}
	if err != nil {
		return nil, fault.Wrap(fault.Invalid, err.Error(), err)
	}
	copy(page.Root[:], req.GetRoot())
	for _, k := range req.GetKinds() {
		page.Kinds = append(page.Kinds, nostr.Kind(k))
	}
	raws, more, err := s.store.Replies(ctx,
		access.Reader{Community: tenant.ID(req.GetCommunity()), Keys: keys, Now: s.now().Unix()}, page)
	if err != nil {
		return nil, err
	}
	return &searchv1.QueryThreadResponse{Events: raws, More: more}, nil
}
