package git

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/pkg/nostr"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/rpc/nostrpb"
	importerv1 "github.com/apiary-relay/apiary/proto/gen/apiary/importer/v1"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
	"github.com/apiary-relay/apiary/services/media/internal/spool"
)

// defaultHead is the head of a repository that has no branches.
const defaultHead = gitrepo.BranchPrefix + "main"

// Importer implements importerv1.RepositoryServiceServer. An import is validated like a push to an
// empty repository, so only reachable objects are stored.
type Importer struct {
	importerv1.UnimplementedRepositoryServiceServer

	Server *Server
}

// ImportRepository implements importerv1.RepositoryServiceServer.
func (im *Importer) ImportRepository(
	stream grpc.ClientStreamingServer[importerv1.ImportRepositoryRequest, importerv1.ImportRepositoryResponse],
) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	s := im.Server
	ctx, cancel := context.WithTimeout(stream.Context(), s.cfg.Timeout)
	defer cancel()
	start := time.Now()
	err = classify(ctx, s.importRepository(ctx, first.GetHeader(), spool.Chunks(stream.Recv)))
	s.observe(ctx, "import", start, err)
	rejection := catalog.Rejection(err)
	if err != nil && rejection == "" {
		return err
	}
	return stream.SendAndClose(&importerv1.ImportRepositoryResponse{Rejection: rejection})
}

func (s *Server) importRepository(ctx context.Context, h *importerv1.RepositoryHeader, packs io.Reader) error {
	source, err := nostrpb.Fixed[nostr.PubKey](h.GetSourceKey(), "source_key")
	if err != nil {
		return err
	}
	if !s.installed {
		return fault.New(fault.Restricted, "git is not installed on the media service")
	}
	p := &pushRequest{}
	if p.commands, err = creationCommands(h.GetRefs()); err != nil {
		return err
	}
	empty := catalog.Snapshot{Community: tenant.ID(h.GetCommunity()), Head: defaultHead}
	result := empty
	if result.Refs, err = (gitrepo.Refs{}).Apply(p.updates); err != nil {
		return fault.New(fault.Invalid, err.Error())
	}
	if strings.HasPrefix(h.GetHead(), gitrepo.BranchPrefix) && result.Refs[h.GetHead()] != "" {
		result.Head = h.GetHead()
	}
	result.Head = result.Refs.Head(result.Head)
	if len(p.updates) > 0 {
		if p.pack, err = s.Cache.NewTempFile(empty.Community); err != nil {
			return err
		}
		defer p.pack.Close()
		if err := s.combinePacks(ctx, p.pack, empty, result.Refs, h.GetPackSizes(), packs); err != nil {
			return err
		}
		if result.Packs, err = s.storePush(ctx, empty, p); err != nil {
			return err
		}
	}
	if err := s.Catalog.ImportRepository(ctx, h.GetName(), source, result); err != nil {
		s.discard(ctx, result.Packs)
		return err
	}
	// If this call fails, ingest publishes the state later.
	_, _ = s.Relay.PublishRepositoryState(ctx,
		&ingestv1.PublishRepositoryStateRequest{Community: h.GetCommunity(), Name: h.GetName()})
	return nil
}

// creationCommands returns the commands of a push that creates refs.
func creationCommands(refs gitrepo.Refs) (*commands, error) {
	var list strings.Builder
	for _, name := range slices.Sorted(maps.Keys(refs)) {
		list.WriteString(packet(zeroID + " " + refs[name] + " " + name))
	}
	return readCommands(strings.NewReader(list.String() + flushPacket))
}

// combinePacks reads packs of the given sizes, and writes one with the objects that refs need to w.
func (s *Server) combinePacks(
	ctx context.Context, w *gitdir.TempFile, empty catalog.Snapshot, refs gitrepo.Refs, sizes []int64, packs io.Reader,
) error {
	dir, err := s.Cache.Open(ctx, empty)
	if err != nil {
		return err
	}
	defer dir.Close()
	var total int64
	for _, size := range sizes {
		total += size
		if size < 0 || total > s.cfg.MaxRepoSize {
			return fault.New(fault.Restricted,
				"the repository exceeds the size limit of "+humanize.IBytes(uint64(s.cfg.MaxRepoSize)))
		}
		pack := io.LimitReader(packs, size)
		err := dir.AddPack(ctx, pack, size)
		_, readErr := io.Copy(io.Discard, pack)
		if err != nil || readErr != nil {
			return cmp.Or(readErr, blameClient(err))
		}
	}
	if err := dir.WritePack(ctx, w, refs); err != nil {
		return blameClient(err)
	}
	return nil
}

// storePush validates p against base and stores its pack.
func (s *Server) storePush(ctx context.Context, base catalog.Snapshot, p *pushRequest) ([]catalog.Pack, error) {
	dir, err := s.Cache.Open(ctx, base)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if err := p.validate(ctx, dir); err != nil {
		return nil, err
	}
	return dir.StorePacks(ctx)
}
