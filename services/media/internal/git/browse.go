package git

import (
	"context"
	"errors"
	"time"

	"github.com/apiary-relay/apiary/pkg/api"
	"github.com/apiary-relay/apiary/pkg/api/errcode"
	"github.com/apiary-relay/apiary/pkg/platform/httpapi"
	"github.com/apiary-relay/apiary/services/media/internal/browse"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

// browseTimeout limits the time that git runs for one operation of the HTTP API. It starts once the
// repository is in the cache.
const browseTimeout = 10 * time.Second

// errTooCostly is not retryable, so that clients do not repeat the work.
var errTooCostly = httpapi.Reject(errcode.Unprocessable,
	"this takes too much time or memory to show; clone the repository instead")

func (s *Server) handleBrowsing(m *httpapi.Mux) {
	m.Handle(api.GetRepository,
		func(ctx context.Context, c httpapi.Caller, in api.RepositoryRef) (out api.Repository, err error) {
			err = s.withRepository(ctx, "browse", c, in, func(repo *catalog.Repository) error {
				out = browse.Describe(repo)
				return nil
			})
			return out, err
		})
	m.Handle(api.GetRepositoryContents, reading(s, (*browse.Reader).Contents))
	m.Handle(api.ListCommits, reading(s, (*browse.Reader).Commits))
	m.Handle(api.GetDiff, s.diff)
}

func (s *Server) diff(ctx context.Context, caller httpapi.Caller, in api.DiffQuery) (out api.Diff, err error) {
	err = s.withRepository(ctx, "browse", caller, in.RepositoryRef, func(repo *catalog.Repository) error {
		return s.read(ctx, caller, repo, func(ctx context.Context, r *browse.Reader) (err error) {
			out, err = r.Diff(ctx, in)
			out.Refusal = mergeRefusal(repo, in.Base, out.Head.ID)
			return err
		})
	})
	return out, err
}

// reading returns the handler of an operation that runs git.
func reading[In interface{ Repository() api.RepositoryRef }, Out any](
	s *Server, read func(*browse.Reader, context.Context, In) (Out, error),
) httpapi.Handler[In, Out] {
	return func(ctx context.Context, caller httpapi.Caller, in In) (out Out, err error) {
		err = s.withRepository(ctx, "browse", caller, in.Repository(), func(repo *catalog.Repository) error {
			return s.read(ctx, caller, repo, func(ctx context.Context, r *browse.Reader) (err error) {
				out, err = read(r, ctx, in)
				return err
			})
		})
		return out, err
	}
}

// read calls fn with the caller's view of a repository, within the limits.
func (s *Server) read(
	ctx context.Context, caller httpapi.Caller, repo *catalog.Repository, fn func(context.Context, *browse.Reader) error,
) error {
	reader, err := browse.Open(ctx, s.Cache, repo.Snapshot)
	if err != nil {
		return err
	}
	defer reader.Close()
	if checkRecovery(caller, repo) != nil {
		reader.Tips = func(ctx context.Context) ([]string, error) { return s.Catalog.ServedTips(ctx, repo) }
	}
	return s.withinLimits(ctx, errTooCostly, func(ctx context.Context) error { return fn(ctx, reader) })
}

// withinLimits calls fn, which runs git. It returns tooCostly if git exceeds browseTimeout or its memory limit.
func (s *Server) withinLimits(ctx context.Context, tooCostly error, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, min(browseTimeout, s.cfg.Timeout), tooCostly)
	defer cancel()
	err := fn(ctx)
	if errors.Is(err, gitdir.ErrOutOfMemory) || err != nil && errors.Is(context.Cause(ctx), tooCostly) {
		return tooCostly
	}
	return err
}

// withRepository calls fn with the slot and the access check of a fetch.
func (s *Server) withRepository(
	ctx context.Context, operation string, caller httpapi.Caller, ref api.RepositoryRef,
	fn func(*catalog.Repository) error,
) (err error) {
	defer func(start time.Time) {
		err = classify(ctx, err)
		s.observe(ctx, operation, start, err)
	}(time.Now())
	if !s.installed {
		return errNotInstalled
	}
	slot, err := s.slots.acquire(ctx, caller.QuotaOwner())
	if err != nil {
		return err
	}
	defer slot.Release()
	repo, err := s.readable(ctx, caller, ref.Owner, ref.Name)
	if err != nil {
		return err
	}
	return fn(repo)
}
