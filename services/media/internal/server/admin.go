package server

import (
	"context"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/stepup"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

var errNotModerator = fault.New(fault.Restricted, "only owners and admins can manage media").
	WithCode(errcode.ModeratorRequired)

// moderator returns the caller if they are an owner or admin. It refuses an old session unless e exempts the act.
func (s *server) moderator(ctx context.Context, c httpapi.Caller, e stepup.Exemption) (catalog.User, error) {
	u := catalog.User{Community: c.Community, PubKey: c.PubKey}
	switch access, err := s.Catalog.Access(ctx, u); {
	case err != nil:
		return u, err
	case !access.Moderator:
		return u, errNotModerator
	}
	return u, stepup.Check(ctx, s.Catalog.DB, c.Community, c.Origin, e)
}

func (s *server) usage(ctx context.Context, c httpapi.Caller, _ api.Empty) (blossom.Usage, error) {
	if _, err := s.moderator(ctx, c, stepup.Read); err != nil {
		return blossom.Usage{}, err
	}
	return s.Catalog.Usage(ctx, c.Community)
}

func (s *server) setBlocked(blocked bool) httpapi.Handler[api.BlobRef, api.Blocked] {
	exemption := stepup.None
	if blocked {
		exemption = stepup.Trash
	}
	return func(ctx context.Context, c httpapi.Caller, in api.BlobRef) (api.Blocked, error) {
		out := api.Blocked{Blocked: blocked}
		u, err := s.moderator(ctx, c, exemption)
		if err != nil {
			return out, err
		}
		switch hash, _, err := blossom.ParseName(in.Blob); {
		case err != nil:
			return out, catalog.ErrNotFound
		case blocked:
			return out, s.Catalog.Block(ctx, u, hash)
		default:
			return out, s.Catalog.Unblock(ctx, u, hash)
		}
	}
}

func (s *server) export(ctx context.Context, c httpapi.Caller, in api.FileExportQuery) (api.FileExportChunk, error) {
	return s.Catalog.Export(ctx, c.PubKey, in)
}
