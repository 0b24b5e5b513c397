package server

import (
	"context"
	"errors"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/nostr/blossom"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/inspect"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

// maxUploaders bounds the time for which an import holds the community's lock.
const maxUploaders = 100

// Importer implements importerv1.FileServiceServer. The limits on size, type and community storage
// apply as they do to uploads.
type Importer struct {
	importerv1.UnimplementedFileServiceServer

	server *server
}

// ImportFile implements importerv1.FileServiceServer.
func (im *Importer) ImportFile(
	stream grpc.ClientStreamingServer[importerv1.ImportFileRequest, importerv1.ImportFileResponse],
) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	resp, err := im.server.importFile(stream.Context(), first.GetHeader(), spool.Chunks(stream.Recv))
	switch {
	case fault.ReasonOf(err) == fault.Invalid && fault.From(err).Code != "": // the file, not the request
		resp = &importerv1.ImportFileResponse{Rejection: fault.Message(err)}
	case errors.Is(err, inspect.ErrTooLarge):
		resp = &importerv1.ImportFileResponse{Rejection: err.Error()}
	case catalog.Rejection(err) != "":
		resp = &importerv1.ImportFileResponse{Rejection: catalog.Rejection(err)}
	case err != nil:
		return err
	}
	return stream.SendAndClose(resp)
}

func (s *server) importFile(
	ctx context.Context, h *importerv1.FileHeader, body io.Reader,
) (*importerv1.ImportFileResponse, error) {
	hash, err := nostrpb.Fixed[blossom.Hash](h.GetSha256(), "sha256")
	if err != nil {
		return nil, err
	}
	if n := len(h.GetUploaders()); n == 0 || n > maxUploaders {
		return nil, fault.New(fault.Invalid, fmt.Sprintf("a file needs 1 to %d uploaders", maxUploaders))
	}
	uploaders := make([]nostr.PubKey, len(h.GetUploaders()))
	for i, key := range h.GetUploaders() {
		if uploaders[i], err = nostrpb.Fixed[nostr.PubKey](key, "uploader"); err != nil {
			return nil, err
		}
	}
	operator := catalog.User{Community: tenant.ID(h.GetCommunity())}
	b, err := s.Catalog.FindIntact(ctx, operator, hash)
	created := errors.Is(err, catalog.ErrNotFound)
	if created && h.GetDryRun() {
		return &importerv1.ImportFileResponse{Created: true}, nil
	}
	if created {
		b, err = s.writeImported(ctx, operator, hash, body)
	}
	if err != nil {
		return nil, err
	}
	if !h.GetDryRun() {
		err = s.Catalog.ImportBlob(ctx, operator.Community, uploaders, &b, h.GetUploadedAt())
	}
	if err != nil && created {
		s.Catalog.Discard(ctx, b.ObjectKey)
	}
	return &importerv1.ImportFileResponse{Created: created, Blob: &importerv1.Blob{
		Sha256: b.Hash[:], Size: b.Size, Type: b.Type, Ext: b.Ext,
		Width: int64(b.Width), Height: int64(b.Height), Duration: b.Duration, Blurhash: b.Blurhash,
	}}, err
}

// writeImported receives, validates and writes a file. The bytes stay unchanged, because messages
// refer to them by hash.
func (s *server) writeImported(
	ctx context.Context, operator catalog.User, hash blossom.Hash, body io.Reader,
) (b catalog.Blob, err error) {
	file, err := s.Spool.Receive(io.LimitReader(body, s.cfg.MaxBlobSize+1), func() {})
	if err != nil {
		return b, err
	}
	defer file.Close()
	switch {
	case file.Size > s.cfg.MaxBlobSize:
		return b, s.tooLarge()
	case file.Hash != hash:
		return b, httpapi.Reject(errcode.Conflict, "the file does not match its SHA-256")
	}
	b = catalog.Blob{Hash: hash, Size: file.Size}
	if b.Info, err = inspect.Detect(file.Reader()); err != nil {
		return b, err
	}
	if err := s.checkType(&upload{}, b.Type); err != nil {
		return b, err
	}
	thumbnail, err := s.inspector.Inspect(ctx, file.Reader(), &b.Info)
	if err != nil {
		return b, err
	}
	s.received.Add(ctx, file.Size)
	err = s.Catalog.Write(ctx, operator, &b, file.Reader(), thumbnail)
	return b, err
}
