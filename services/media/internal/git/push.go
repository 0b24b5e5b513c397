package git

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/apiary-relay/apiary/pkg/model/gitrepo"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	ingestv1 "github.com/apiary-relay/apiary/proto/gen/apiary/ingest/v1"
	"github.com/apiary-relay/apiary/services/media/internal/catalog"
	"github.com/apiary-relay/apiary/services/media/internal/gitdir"
)

// publishTimeout is how long a committed push waits for its state event.
const publishTimeout = 2 * time.Second

// pushRequest is a push in progress.
type pushRequest struct {
	*commands
	pack        *gitdir.TempFile
	diagnostics string
}

// push reports failures in the status report, because git does not display the body of a failed
// POST.
func (s *Server) push(w *response, r *http.Request, repo *catalog.Repository) error {
	if err := repo.CheckWrite(); err != nil {
		return err
	}
	body, err := openBody(w, r, "git-receive-pack")
	if err != nil {
		return err
	}
	p := &pushRequest{}
	if p.commands, err = readCommands(body); err != nil || len(p.updates) == 0 {
		return err // git sends an empty list to test its credentials before a large push
	}
	err = classify(r.Context(), s.receive(r.Context(), w, body, repo, p))
	_, _ = io.Copy(io.Discard, r.Body) // git reads the response only after it has sent everything
	_, _ = io.WriteString(w, p.report(p.diagnostics, err))
	return err
}

func (s *Server) receive(
	ctx context.Context, w io.Writer, body io.Reader, repo *catalog.Repository, p *pushRequest,
) (err error) {
	if len(p.updates) > gitrepo.MaxRefs {
		return fault.New(fault.Invalid, gitrepo.ErrTooManyRefs.Error())
	}
	if _, err := repo.CheckPush(p.updates); err != nil {
		return err
	}
	if p.pack, err = s.Cache.NewTempFile(repo.Community); err != nil {
		return err
	}
	defer p.pack.Close()
	if err := s.readPack(p.pack, body); err != nil {
		return err
	}
	if p.sideband {
		defer keepAlive(ctx, s.Log, w)()
	}
	// Repacks are rare, so one retry is almost always enough.
	if err = s.apply(ctx, repo, p); errors.Is(err, catalog.ErrStale) {
		if repo, err = s.Catalog.Repository(ctx, repo.User, repo.Turn, repo.Owner, repo.Name); err == nil {
			err = s.apply(ctx, repo, p)
		}
	}
	if err != nil {
		return err
	}
	s.publishState(ctx, repo)
	return nil
}

// publishState lets clients read the state right after a push. If the call fails, ingest publishes it later.
func (s *Server) publishState(ctx context.Context, repo *catalog.Repository) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	_, _ = s.Relay.PublishRepositoryState(ctx,
		&ingestv1.PublishRepositoryStateRequest{Community: int64(repo.User.Community), Name: repo.Name})
}

func (s *Server) readPack(file io.Writer, body io.Reader) error {
	switch size, err := io.Copy(file, io.LimitReader(body, s.cfg.MaxPackSize+1)); {
	case errors.As(err, new(*fault.Error)), errors.As(err, new(*fs.PathError)):
		return err
	case err != nil:
		return fault.Wrap(fault.Invalid, "the pack could not be read", err)
	case size > s.cfg.MaxPackSize:
		return fault.New(fault.Invalid,
			"the push is larger than "+humanize.IBytes(uint64(s.cfg.MaxPackSize))+"; push fewer commits at a time")
	}
	return nil
}

// apply validates a push against a snapshot, stores its pack and commits its refs.
func (s *Server) apply(ctx context.Context, repo *catalog.Repository, p *pushRequest) error {
	dir, err := s.Cache.Open(ctx, repo.Snapshot)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := p.validate(ctx, dir); err != nil {
		return err
	}
	refs, err := repo.CheckPush(p.updates) // forced updates are known only now
	if err != nil {
		return err
	}
	if err := s.checkBorrowing(ctx, dir, repo, p); err != nil {
		return err
	}
	push := catalog.Push{Updates: p.updates}
	if err = s.commit(ctx, dir, repo, push); !errors.Is(err, catalog.ErrTooLarge) || len(push.Dropped()) == 0 {
		return err
	}
	// Rewritten history repeats most objects, so the push may fit in one pack with the rest.
	switch may, readErr := s.Catalog.MayRewrite(ctx, repo.ID()); {
	case readErr != nil:
		return readErr
	case !may:
		return explainDropped(err)
	}
	contents, readErr := s.Catalog.Contents(ctx, repo.ID())
	if readErr != nil {
		return readErr
	}
	// dir has the contents, unless another push has come in between.
	if !maps.Equal(contents.Refs, repo.Refs) || len(contents.Packs) != len(repo.Packs) {
		return catalog.ErrStale
	}
	roots, packErr := rootsOf(ctx, dir, contents)
	if packErr == nil {
		packErr = dir.Pack(ctx, append(roots, refs.IDs()...), nil)
	}
	if packErr != nil {
		return errors.Join(err, packErr)
	}
	push.Repacked = &contents
	if err = s.commit(ctx, dir, repo, push); errors.Is(err, catalog.ErrTooLarge) {
		return explainDropped(err)
	}
	return err
}

func explainDropped(tooLarge error) error {
	return fault.New(fault.Restricted, fault.Message(tooLarge)+
		"; dropped commits count for 30 days, unless the relay's operator purges them")
}

// commit commits a push with the packs that are new in dir.
func (s *Server) commit(ctx context.Context, dir *gitdir.Dir, repo *catalog.Repository, push catalog.Push) (err error) {
	if push.Packs, err = dir.StorePacks(ctx); err != nil {
		return err
	}
	if err = s.Catalog.CommitPush(ctx, repo, push); err != nil {
		s.discard(ctx, push.Packs)
	}
	return err
}

// validate has git check the pack, its connectivity and the ref names, and marks forced updates.
func (p *pushRequest) validate(ctx context.Context, dir *gitdir.Dir) (err error) {
	var report []byte
	if report, p.diagnostics, err = dir.ReceivePack(ctx, p.encoded.String(), p.pack); err != nil {
		return blameClient(err)
	}
	if err := p.checkReport(bytes.NewReader(report)); err != nil {
		return err
	}
	for i, u := range p.updates {
		if u.Old != "" && u.New != "" {
			fastForward, err := dir.IsAncestor(ctx, u.Old, u.New)
			if err != nil {
				return err
			}
			p.updates[i].Forced = !fastForward
			if fastForward && i < gitrepo.MaxNoticeUpdates {
				p.updates[i].Commits, _ = dir.CountCommits(ctx, u.Old, u.New) // the notice can do without
			}
		}
	}
	return nil
}

func (s *Server) discard(ctx context.Context, packs []catalog.Pack) {
	for _, p := range packs {
		s.Catalog.Discard(ctx, p.Key)
	}
}
