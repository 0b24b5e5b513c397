package search

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/model/access"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	searchv1 "github.com/apiary-relay/apiary/proto/gen/apiary/search/v1"
	"github.com/apiary-relay/apiary/services/search/internal/timeline"
)

// CountUnread implements searchv1.TimelineServiceServer.
func (s *Service) CountUnread(
	ctx context.Context, req *searchv1.CountUnreadRequest,
) (resp *searchv1.CountUnreadResponse, err error) {
	end, err := s.beginRequest(ctx, callUnread)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	r, err := s.singleReader(tenant.ID(req.GetCommunity()), req.GetReader())
	channels := req.GetChannels()
	switch {
	case err != nil:
		return nil, err
	case len(channels) > api.MaxMarks:
		return nil, fault.New(fault.Invalid, fmt.Sprintf("a request can name at most %d channels", api.MaxMarks))
	case slices.ContainsFunc(channels, func(h string) bool { return !nostr.ValidChannelID(h) }):
		return nil, fault.New(fault.Invalid, "channel must be a channel ID")
	}
	err = s.store.Read(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		resp, err = timeline.Unread(ctx, conn, r, channels)
		return err
	})
	return resp, err
}

// minIDPrefix is the number of hex digits at which few events share a prefix.
const minIDPrefix = 8

// CompleteID implements searchv1.TimelineServiceServer.
func (s *Service) CompleteID(
	ctx context.Context, req *searchv1.CompleteIDRequest,
) (resp *searchv1.CompleteIDResponse, err error) {
	end, err := s.beginRequest(ctx, callIDs)
	if err != nil {
		return nil, err
	}
	defer func() { end(err) }()
	r, err := s.singleReader(tenant.ID(req.GetCommunity()), req.GetReader())
	if err != nil {
		return nil, err
	}
	prefix := req.GetPrefix()
	missing := max(2*len(nostr.ID{})-len(prefix), 0)
	low, err := nostr.ParseID(prefix + strings.Repeat("0", missing))
	if err != nil || len(prefix) < minIDPrefix {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("prefix must have %d to 64 lowercase hex digits", minIDPrefix))
	}
	high, _ := nostr.ParseID(prefix + strings.Repeat("f", missing)) // valid, because low is
	resp = &searchv1.CompleteIDResponse{}
	err = s.store.Read(ctx, func(ctx context.Context, conn *pgx.Conn) (err error) {
		resp.Ids, err = timeline.IDsBetween(ctx, conn, r, low, high)
		return err
	})
	return resp, err
}

// singleReader returns the reader for a request that has one key.
func (s *Service) singleReader(community tenant.ID, key []byte) (access.Reader, error) {
	if community <= 0 || len(key) != len(nostr.PubKey{}) {
		return access.Reader{}, fault.New(fault.Invalid, "a community and a 32-byte reader are required")
	}
	keys := []nostr.PubKey{nostr.PubKey(key)}
	return access.Reader{Community: community, Keys: keys, Now: s.now().Unix()}, nil
}
