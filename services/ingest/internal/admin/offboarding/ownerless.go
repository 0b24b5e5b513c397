package offboarding

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/ingest/internal/chat/channel"
	"github.com/apiary-relay/apiary/services/ingest/internal/write/txn"
)

// channelsPerPage is the default and maximum size of a page.
const channelsPerPage = 1000

func (s *Server) listOwnerless(
	ctx context.Context, c httpapi.Caller, in api.OwnerlessQuery,
) (page api.OwnerlessPage, err error) {
	if in.Cursor != "" && !nostr.ValidChannelID(in.Cursor) {
		return page, fault.New(fault.Invalid, "cursor must be the next value of an earlier response")
	}
	community, err := s.Communities.Resolve(ctx, api.CommunityRef{Host: in.Host})
	if err != nil {
		return page, err
	}
	size := channelsPerPage
	if in.Limit > 0 {
		size = min(in.Limit, size)
	}
	err = s.DB.Precheck(ctx, community, c.PubKey, func(r txn.Reader) (err error) {
		page.Channels, err = channel.ListOwnerless(ctx, r, in.Cursor, size+1)
		return err
	})
	if len(page.Channels) > size {
		page.Channels = page.Channels[:size]
		page.Next = page.Channels[size-1].ID
	}
	return page, err
}

func (s *Server) appointOwner(ctx context.Context, c httpapi.Caller, in api.Appointment) (api.Empty, error) {
	return api.Empty{}, s.operate(ctx, c, in.CommunityRef, func(tx *txn.Tx) error {
		return channel.AppointOwner(ctx, tx, in.Channel, in.Owner)
	})
}

func (s *Server) deleteOwnerless(ctx context.Context, c httpapi.Caller, in api.OwnerlessRef) (api.Empty, error) {
	return api.Empty{}, s.operate(ctx, c, in.CommunityRef, func(tx *txn.Tx) error {
		return channel.DeleteOwnerless(ctx, tx, in.Channel)
	})
}
