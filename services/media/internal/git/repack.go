package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/model/tenant"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
)

const (
	// maxRepackRounds limits how often a repack catches up with concurrent pushes.
	maxRepackRounds = 8
	// largePackDivisor defines a large pack, as one that holds more than an eighth of its repository.
	largePackDivisor = 8
	// cacheTTL is how long an unused pack is cached. It bounds how long deleted data stays on disk.
	cacheTTL = 24 * time.Hour
)

// Maintain expires cached packs and repacks one repository that is due. It is a lifecycle.Step. A failed
// repack is logged and retried with exponential backoff.
func (s *Server) Maintain(ctx context.Context) (more bool, err error) {
	if !s.installed {
		return false, nil
	}
	start := time.Now()
	s.Cache.Expire(start.Add(-cacheTTL))
	id, err := s.Catalog.LeaseRepack(ctx, s.cfg.Timeout)
	if errors.Is(err, catalog.ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	ctx = tenant.With(ctx, id.Community)
	s.observe(ctx, "repack", start, classify(ctx, s.repack(ctx, id)))
	return true, nil
}

// repack replaces a repository's packs, or its small ones, with one that omits unreachable objects. It
// never blocks pushes: if the refs change meanwhile, it adds a pack with the difference and tries again.
func (s *Server) repack(ctx context.Context, id catalog.RepositoryID) error {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	kept, err := s.packsToKeep(ctx, id)
	if err != nil {
		return fmt.Errorf("repack %s: %w", id.Name, err)
	}
	var refs gitrepo.Refs
	var packs, added []catalog.Pack
	for range maxRepackRounds {
		if refs, added, err = s.packSince(ctx, id, refs, kept); err != nil {
			break
		}
		packs = append(packs, added...)
		if err = s.Catalog.CommitRepack(ctx, id, refs, kept, packs); !errors.Is(err, catalog.ErrStale) {
			break
		}
	}
	if err != nil {
		s.discard(ctx, packs)
		return fmt.Errorf("repack %s: %w", id.Name, err)
	}
	return nil
}

// packsToKeep returns the keys of the packs that a repack must not replace. Between two rewrites, those
// are the largest pack, the other large ones, and each that outweighs all smaller packs. A merge
// then at least doubles the pack that an object is in, so the object is copied only a few times.
func (s *Server) packsToKeep(ctx context.Context, id catalog.RepositoryID) (kept []string, err error) {
	if may, err := s.Catalog.MayRewrite(ctx, id); may || err != nil {
		return nil, err
	}
	snapshot, err := s.Catalog.Snapshot(ctx, id)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(snapshot.Packs, func(a, b catalog.Pack) int { return cmp.Compare(b.Size, a.Size) })
	total := snapshot.Size()
	smaller := total
	for i, p := range snapshot.Packs {
		smaller -= p.Size
		if i > 0 && p.Size <= min(smaller, total/largePackDivisor) {
			break
		}
		kept = append(kept, p.Key)
	}
	return kept, nil
}

// packSince stores the objects that are reachable from the current refs but not from packed, unless a
// kept pack has them. It returns those refs and the new packs.
func (s *Server) packSince(
	ctx context.Context, id catalog.RepositoryID, packed gitrepo.Refs, kept []string,
) (gitrepo.Refs, []catalog.Pack, error) {
	snapshot, err := s.Catalog.Snapshot(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	dir, err := s.Cache.Open(ctx, snapshot)
	if err != nil {
		return nil, nil, err
	}
	defer dir.Close()
	if err := dir.Pack(ctx, snapshot.Refs, packed, kept...); err != nil {
		return nil, nil, err
	}
	packs, err := dir.StorePacks(ctx)
	return snapshot.Refs, packs, err
}
